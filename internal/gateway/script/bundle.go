package script

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/wsfilter"
)

// bundleKey identifies a bundle by the names, languages, editions (sets of defaults), sources and limits of its
// modules, in order.
type bundleKey [sha256.Size]byte

// keyOf returns the key of a list of modules.
func keyOf(modules []*resource.Module) bundleKey {
	h := sha256.New()
	writePart := func(b []byte) {
		h.Write(binary.AppendUvarint(nil, uint64(len(b))))
		h.Write(b)
	}
	for _, m := range modules {
		writePart([]byte(m.Namespace))
		writePart([]byte(m.Name))
		writePart([]byte(m.Type))
		writePart(strconv.AppendBool(nil, m.StandardObjects()))
		writePart(m.Payload)
		writePart(m.Limits)
	}
	return bundleKey(h.Sum(nil))
}

// Bundle is an entry module with the modules that it can import, and their VMs. It is compiled by [Bundle.Precompile]
// or for its first request, and shared by all routes that list the same modules in the same order.
type Bundle struct {
	runtime      *Runtime
	Modules      []*resource.Module
	siteLimits   *js.Limits            // nil if the gateway's limits apply
	moduleLimits resource.ModuleLimits // those that the entry module asks for
	stats        *moduleStats
	mayRefuse    func() bool // see [Step.MayRefuse]

	current     atomic.Pointer[program]
	lastFailure atomic.Pointer[loadFailure]
	mu          sync.Mutex // held while current changes
	closed      bool

	closedSockets, delayedMessages, endedWatches overloadLog
}

// newBundle returns the bundle of modules, whose first is the entry module. siteLimits is nil unless the bundle belongs
// to a site of the Caddyfile. The caller must call close.
func (rt *Runtime) newBundle(modules []*resource.Module, siteLimits *js.Limits) *Bundle {
	b := &Bundle{runtime: rt, Modules: modules, siteLimits: siteLimits, moduleLimits: resource.LimitsOf(modules[0])}
	b.stats = rt.modules.use(b.name())
	b.mayRefuse = sync.OnceValue(func() bool { return namesRefusal(modules) })
	return b
}

// name returns the name of the entry module.
func (b *Bundle) name() telemetry.Names {
	return telemetry.Names{Namespace: b.Modules[0].Namespace, Module: b.Modules[0].Name}
}

// program is a compiled bundle under certain settings.
type program struct {
	prog          *js.Program
	pools         *pools
	limits        js.Limits
	env           string
	stats         *moduleStats
	bodies        hook.BodyTypes
	messageBudget *wsfilter.Budget
	openGuard     error // the response to every request if a guard of the program admits everyone, or else nil
	usesWaitUntil bool  // there may be work left after the hooks

	warnedOfRefusal, warnedOfTarget atomic.Bool // see [Runner.warnOnce]
	warnedOfAddress                 atomic.Bool // likewise
	warnedOfCSP, warnedOfCaching    atomic.Bool // see [Runner.warnIfRestrictionReplaced]
}

// maxBody is how much of a body a script may buffer.
func (p *program) maxBody() int64 { return cmp.Or(p.limits.Body, js.DefaultBody) }

// hasSettings reports whether the program, which may be nil, was compiled with these settings.
func (p *program) hasSettings(limits js.Limits, env string) bool {
	return p != nil && p.limits == limits && p.env == env
}

// limits returns the limits of the bundle under the given settings.
func (b *Bundle) limits(opts *Options) js.Limits {
	if b.siteLimits != nil {
		return *b.siteLimits
	}
	return opts.MaxLimits.ApplyModuleLimits(opts.Limits, b.moduleLimits)
}

// ensureCompiled returns the program for the current settings. If there is none, it compiles one, which replaces the
// previous program.
func (b *Bundle) ensureCompiled(ctx context.Context) (*program, error) {
	opts := b.runtime.options.Load()
	limits := b.limits(opts)
	env := opts.Env
	if current := b.current.Load(); current.hasSettings(limits, env) {
		return current, nil
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	previous := b.current.Load()
	if previous.hasSettings(limits, env) {
		return previous, nil
	}

	if err := opts.MaxLimits.Check(b.moduleLimits); err != nil {
		b.runtime.logger(b.name()).Warn("the module's limits are lowered to this node's maximum", zap.Error(err))
	}
	prog, err := b.runtime.Engine.Compile(context.WithoutCancel(ctx), Sources(b.Modules), limits)
	if err != nil {
		b.lastFailure.Store(&loadFailure{options: opts, err: err})
		return nil, err
	}

	// Log the warnings at the first load, because a module that an earlier release has stored was never checked for
	// them.
	if previous == nil {
		defects, warnings := prog.Warnings().SplitDefects()
		for _, defect := range defects {
			b.runtime.logger(b.name()).Error(defect.Message)
		}
		for _, warning := range warnings {
			b.runtime.logger(b.name()).Warn(warning.Message, zap.String("rule", string(warning.Rule)))
		}
	}

	compiled := b.newProgram(prog, limits, env)
	if previous == nil && compiled.openGuard != nil {
		b.runtime.logger(b.name()).Error(
			"the module's requests get 503 until it is corrected", zap.Error(compiled.openGuard),
		)
	}

	b.current.Store(compiled)
	b.lastFailure.Store(nil)
	if previous != nil {
		previous.pools.close() // requests that already use the old program finish on it
	}
	if b.closed {
		compiled.pools.close() // a closed bundle keeps no idle VMs
	}
	return compiled, nil
}

// newProgram returns the program for the bundle's code, which was compiled under the given settings.
func (b *Bundle) newProgram(prog *js.Program, limits js.Limits, env string) *program {
	newPool := func() *js.Pool {
		pool := b.runtime.Engine.NewPool(prog, limits, b.runtime.logger(b.name()))
		pool.Owner = memory.Owner{Namespace: b.name().Namespace, Module: b.name().Module}
		pool.OnUnawaitedWork = b.reportUnawaitedWork
		pool.OnBackgroundDelay = b.logBackgroundDelay
		pool.OnEviction = b.logEndedWatch
		return pool
	}
	return &program{
		prog:          prog,
		limits:        limits,
		env:           env,
		stats:         b.stats,
		bodies:        bodyTypes(prog, b.Modules),
		messageBudget: b.runtime.messageBudget(limits),
		openGuard:     openGuardError(prog),
		usesWaitUntil: mentionsWaitUntil(b.Modules),
		pools:         newPools(newPool),
	}
}

// loadFailure is why a bundle did not load under some settings.
type loadFailure struct {
	options *Options
	err     error
}

// LoadStatus reports whether compiling the bundle with the current settings has been tried, and the error of the last
// attempt. It does not wait.
func (b *Bundle) LoadStatus() (tried bool, err error) {
	opts := b.runtime.options.Load()
	if b.current.Load().hasSettings(b.limits(opts), opts.Env) {
		return true, nil
	}
	if f := b.lastFailure.Load(); f != nil {
		return f.options == opts, f.err
	}
	return false, nil
}

// Precompile compiles the bundle unless it is closed, and logs the first failure.
func (b *Bundle) Precompile(ctx context.Context) {
	b.mu.Lock()
	closed := b.closed
	b.mu.Unlock()
	if closed {
		return
	}

	tried, _ := b.LoadStatus()
	if _, err := b.ensureCompiled(ctx); err != nil && !tried {
		_ = b.runtime.reportLoadFailure(ctx, nil, b.name(), err) // there is no request to fail
	}
}

// close releases the idle VMs. Requests in flight finish on the bundle.
func (b *Bundle) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return
	}

	b.closed = true
	b.runtime.modules.drop(b.name())
	if current := b.current.Load(); current != nil {
		current.pools.close()
	}
}

// Sources converts modules to the engine's form. The entry stays first.
func Sources(modules []*resource.Module) []js.Source {
	out := make([]js.Source, len(modules))
	for i, m := range modules {
		out[i] = Source(m)
	}
	return out
}

// Source converts a module to the engine's form.
func Source(m *resource.Module) js.Source {
	lang := js.TypeScript
	if m.Type == resource.JavaScript {
		lang = js.JavaScript
	}
	return js.Source{Name: m.Name, Lang: lang, Code: m.Payload, StandardObjects: m.StandardObjects()}
}

// Hooks names the hooks of the bundle, which it compiles if necessary.
func (b *Bundle) Hooks(ctx context.Context) (names []string, _ error) {
	compiled, err := b.ensureCompiled(ctx)
	if err != nil {
		return nil, err
	}

	for i, name := range hook.Names() {
		if compiled.prog.HasHook(i) {
			names = append(names, name)
		}
	}
	return names, nil
}

// HasHook reports whether the bundle, which it compiles if necessary, has a hook of [hook.Hooks].
func (b *Bundle) HasHook(ctx context.Context, index int) bool {
	compiled, err := b.ensureCompiled(ctx)
	return err == nil && compiled.prog.HasHook(index)
}

// Bundles shares one bundle among all users of the same modules. It is not safe for concurrent use.
type Bundles struct {
	runtime *Runtime
	byKey   map[bundleKey]*Bundle
}

// NewBundles returns an empty set.
func (rt *Runtime) NewBundles() Bundles { return Bundles{runtime: rt, byKey: map[bundleKey]*Bundle{}} }

// Get returns the bundle of a list of modules, the entry first.
func (b Bundles) Get(modules []*resource.Module) *Bundle {
	key := keyOf(modules)
	if b.byKey[key] == nil {
		b.byKey[key] = b.runtime.newBundle(modules, nil)
	}
	return b.byKey[key]
}

// CloseAllExcept closes all bundles but the used ones.
func (b Bundles) CloseAllExcept(used map[*Bundle]bool) {
	for key, bundle := range b.byKey {
		if !used[bundle] {
			delete(b.byKey, key)
			bundle.close()
		}
	}
}

// Imports reports whether the entry module compiles, and imports the named one, directly or indirectly.
func (b *Bundle) Imports(ctx context.Context, module string) bool {
	compiled, err := b.ensureCompiled(ctx)
	return err == nil && compiled.prog.Imports(module)
}

// WithOtherModules returns m followed by all other modules of its namespace, in order of name.
func WithOtherModules(m *resource.Module, all map[string]*resource.Module) []*resource.Module {
	modules := []*resource.Module{m}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if all[name] != m {
			modules = append(modules, all[name])
		}
	}
	return modules
}
