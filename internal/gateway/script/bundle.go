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
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// bundleKey identifies a bundle by the names, languages, editions, sources and limits of its modules, in order.
type bundleKey [sha256.Size]byte

// keyOf is the key of a list of modules.
func keyOf(modules []*resource.Module) bundleKey {
	h := sha256.New()
	part := func(b []byte) {
		h.Write(binary.AppendUvarint(nil, uint64(len(b))))
		h.Write(b)
	}
	for _, m := range modules {
		part([]byte(m.Namespace))
		part([]byte(m.Name))
		part([]byte(m.Type))
		part(strconv.AppendBool(nil, m.StandardObjects()))
		part(m.Payload)
		part(m.Limits)
	}
	return bundleKey(h.Sum(nil))
}

// Bundle is a bundle of modules and its VMs. It is compiled by [Bundle.Precompile] or for its first request, and
// shared by all routes that list the same modules in the same order.
type Bundle struct {
	runtime *Runtime
	Modules []*resource.Module
	own     *js.Limits            // of a site; nil: those of the gateway
	wanted  resource.ModuleLimits // of the entry
	stats   *moduleStats

	current atomic.Pointer[program]
	failed  atomic.Pointer[loadFailure]
	mu      sync.Mutex // held while current changes
	closed  bool
}

// newBundle returns the bundle of modules. own are the limits of a site, or nil. The caller must call close.
func (rt *Runtime) newBundle(modules []*resource.Module, own *js.Limits) *Bundle {
	c := &Bundle{runtime: rt, Modules: modules, own: own, wanted: resource.LimitsOf(modules[0])}
	c.stats = rt.modules.use(c.name())
	return c
}

// name is that of the entry.
func (c *Bundle) name() telemetry.Names {
	return telemetry.Names{Namespace: c.Modules[0].Namespace, Module: c.Modules[0].Name}
}

// program is a compiled bundle under certain settings.
type program struct {
	prog   *js.Program
	pools  *pools
	limits js.Limits
	env    string
	stats  *moduleStats
	bodies hook.BodyTypes
	late   bool // there may be something to do after the hooks

	warnedOfRefusal, warnedOfTarget atomic.Bool // see [Runner.warnOnce]
	warnedOfAddress                 atomic.Bool // likewise
	warnedOfCSP, warnedOfCaching    atomic.Bool // see [Runner.watchRestriction]
}

// maxBody is how much of a body a script may buffer.
func (u *program) maxBody() int64 { return cmp.Or(u.limits.Body, js.DefaultBody) }

// fits reports whether the program, which may be nil, was compiled with these settings.
func (u *program) fits(limits js.Limits, env string) bool {
	return u != nil && u.limits == limits && u.env == env
}

// limits returns the limits of the bundle under the given settings.
func (c *Bundle) limits(opts *Options) js.Limits {
	if c.own != nil {
		return *c.own
	}
	return opts.MaxLimits.Apply(opts.Limits, c.wanted)
}

// load returns the program for the current settings.
func (c *Bundle) load(ctx context.Context) (*program, error) {
	opts := c.runtime.options.Load()
	limits := c.limits(opts)
	env := opts.Env
	if u := c.current.Load(); u.fits(limits, env) {
		return u, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.current.Load()
	if before.fits(limits, env) {
		return before, nil
	}
	if err := opts.MaxLimits.Check(c.wanted); err != nil {
		c.runtime.logger(c.name()).Warn("the module's limits are lowered to this node's maximum", zap.Error(err))
	}
	prog, err := c.runtime.Engine.Compile(context.WithoutCancel(ctx), Sources(c.Modules), limits)
	if err != nil {
		c.failed.Store(&loadFailure{opts, err})
		return nil, err
	}
	if before == nil { // a module that an earlier release has stored was never checked for these
		for _, warning := range prog.Warnings() {
			c.runtime.logger(c.name()).Warn(warning.Message, zap.String("rule", string(warning.Rule)))
		}
	}
	u := &program{
		prog: prog, limits: limits, env: env, stats: c.stats, bodies: bodyTypes(prog, c.Modules),
		late: waitsUntil(c.Modules),
		pools: newPools(func() *js.Pool {
			pool := c.runtime.Engine.NewPool(prog, limits, c.runtime.logger(c.name()))
			pool.Lost = c.reportLost
			return pool
		}),
	}
	c.current.Store(u)
	c.failed.Store(nil)
	if before != nil {
		before.pools.close() // requests that have it already finish on it
	}
	if c.closed {
		u.pools.close()
	}
	return u, nil
}

// loadFailure is why a bundle did not load under some settings.
type loadFailure struct {
	options *Options
	err     error
}

// Loaded reports whether a bundle of the routing table was compiled with the current settings, and the error of that.
// It does not wait.
func (c *Bundle) Loaded() (tried bool, err error) {
	opts := c.runtime.options.Load()
	if c.current.Load().fits(c.limits(opts), opts.Env) {
		return true, nil
	}
	if f := c.failed.Load(); f != nil {
		return f.options == opts, f.err
	}
	return false, nil
}

// Precompile compiles the bundle unless it is closed, and logs the first failure.
func (c *Bundle) Precompile(ctx context.Context) {
	c.mu.Lock()
	closed := c.closed
	c.mu.Unlock()
	if closed {
		return
	}
	tried, _ := c.Loaded()
	if _, err := c.load(ctx); err != nil && !tried {
		_ = c.runtime.unloaded(ctx, c.name(), err) // there is no request to fail
	}
}

// close releases the idle VMs. Requests in flight finish on the bundle.
func (c *Bundle) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return
	}
	c.closed = true
	c.runtime.modules.drop(c.name())
	if u := c.current.Load(); u != nil {
		u.pools.close()
	}
}

// Sources are modules as the engine wants them, the entry first.
func Sources(modules []*resource.Module) []js.Source {
	out := make([]js.Source, len(modules))
	for i, m := range modules {
		out[i] = Source(m)
	}
	return out
}

func Source(m *resource.Module) js.Source {
	lang := js.TypeScript
	if m.Type == resource.JavaScript {
		lang = js.JavaScript
	}
	return js.Source{Name: m.Name, Lang: lang, Code: m.Payload, StandardObjects: m.StandardObjects()}
}

// Hooks names the hooks of the bundle, which it compiles if necessary.
func (c *Bundle) Hooks(ctx context.Context) (names []string, _ error) {
	u, err := c.load(ctx)
	if err != nil {
		return nil, err
	}
	for i, name := range hook.Names() {
		if u.prog.Has(i) {
			names = append(names, name)
		}
	}
	return names, nil
}

// Has reports whether the bundle, which it compiles if necessary, has a hook of [hook.Hooks].
func (c *Bundle) Has(ctx context.Context, index int) bool {
	u, err := c.load(ctx)
	return err == nil && u.prog.Has(index)
}

// Bundles shares one bundle among all users of the same modules. It is not safe for concurrent use.
type Bundles struct {
	runtime *Runtime
	byKey   map[bundleKey]*Bundle
}

// NewBundles returns an empty set.
func (rt *Runtime) NewBundles() Bundles { return Bundles{rt, map[bundleKey]*Bundle{}} }

// Get returns the bundle of a list of modules, the entry first.
func (b Bundles) Get(modules []*resource.Module) *Bundle {
	key := keyOf(modules)
	if b.byKey[key] == nil {
		b.byKey[key] = b.runtime.newBundle(modules, nil)
	}
	return b.byKey[key]
}

// Keep closes all bundles but the used ones.
func (b Bundles) Keep(used map[*Bundle]bool) {
	for key, c := range b.byKey {
		if !used[c] {
			delete(b.byKey, key)
			c.close()
		}
	}
}

// Imports reports whether the entry module compiles, and imports the named one, directly or indirectly.
func (c *Bundle) Imports(ctx context.Context, module string) bool {
	u, err := c.load(ctx)
	return err == nil && u.prog.Imports(module)
}

// WithOthers is a module with all others of its namespace behind it.
func WithOthers(m *resource.Module, all map[string]*resource.Module) []*resource.Module {
	modules := []*resource.Module{m}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if all[name] != m {
			modules = append(modules, all[name])
		}
	}
	return modules
}
