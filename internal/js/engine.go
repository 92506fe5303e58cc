package js

import (
	"cmp"
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dop251/goja"
	"github.com/maypok86/otter/v2"
	"golang.org/x/sync/semaphore"

	"github.com/dgate-io/caddy-dgate/internal/js/compiler"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Module is a host module: one that is implemented in Go and that scripts import by name, such as "dgate/http".
type Module struct {
	Name    string
	Exports []Export
	// UnavailableReason, if not empty, is the reason that scripts cannot import the module in this engine.
	UnavailableReason string
	// HasSecret is set by the module that provides secrets. It reports whether the running call can read a secret of
	// that name, so that the engine can fail the call if top-level code has looked for it in process.env. The VM must
	// not be reused once the result changes.
	HasSecret func(vm *VM, name string) bool
}

// Export is one export of a host module. New creates its value; it runs once per VM, on the VM's goroutine, the first
// time a script refers to it.
type Export struct {
	Name string
	New  func(*VM) goja.Value
}

// Global is a name in the global scope, created on first use like an Export.
type Global = Export

// Options configure an Engine. They must not be changed afterwards.
type Options struct {
	// Hooks are the names of the functions to look up in the entry module. A hook is identified by its index. There may
	// be at most 32.
	Hooks []string
	// Aliases map names in Hooks to alternative names. An alias is used only if the hook itself is absent.
	Aliases map[string]string
	// DefaultExportMethods maps a hook name to a method of the default export that can serve as that hook, such as
	// fetch in "export default { fetch }". The method is used only if the module defines neither the hook nor its
	// alias. See [VM.IsMemberHook].
	DefaultExportMethods map[string]string
	// WorkerMethods lists the methods that make a module a Cloudflare Worker, if its default export has one. The local
	// time of a Worker is UTC.
	WorkerMethods []string
	// LenientHooks lists the hooks that are ignored if their value is not a function. For other hooks, such a value is
	// an error.
	LenientHooks []string
	// ExplicitHooks lists the hooks that count only as a named export that is a function. They have no effect on how
	// other hooks are found, so modules that use such a name for something else work as if it were not a hook.
	ExplicitHooks []string
	// MessageHooks lists the ExplicitHooks for WebSocket messages. Their spelling is checked in modules that have one.
	MessageHooks []string
	// DataExports names the exports of the entry module that hold data instead of a hook; see Program.DataExportJSON.
	DataExports []string
	// CheckData returns warnings about those exports. It may be nil.
	CheckData func(*Program) lint.Findings
	// Modules are the host modules.
	Modules []Module
	// Globals are created when a script first uses them.
	Globals []Global
	// Env returns process.env; if nil, process.env is empty. It is called once per VM, with the context of the call
	// that first uses process.
	Env func(context.Context) map[string]string
	// OnFailure, if not nil, is called once for each failed call, load or compilation. hook is empty unless a hook call
	// failed. It must not block.
	OnFailure func(hook string, kind Kind)
	// IsForReplay is true if the engine replays requests for a rehearsal. Scripts then get a fixed clock and repeatable
	// random numbers; see [VM.Now] and [VM.RandomReader].
	IsForReplay bool
	// Memory is the signal that makes VMs and large bodies wait, and stops calls. If it is nil, nothing does.
	Memory *memory.Signal
}

// Engine compiles modules and runs them. There is one per process. An Engine needs no closing: its watchdog ends by
// itself when no script is running.
type Engine struct {
	hooks           []hookName
	dataExportNames []string
	checkData       func(*Program) lint.Findings
	modules         map[string]*Module
	globals         map[string]*Export
	env             func(context.Context) map[string]string
	countFailure    func(hook string, kind Kind)
	hasSecret       func(*VM, string) bool // see Module.HasSecret
	isForReplay     bool
	memory          *memory.Signal

	compilerOptions compiler.Options
	workerMethods   []string

	watchdog     *watchdog
	compilations programCache // the compilations in progress, keyed by contentHash
	garbage      collector

	programs *weakCache[Program]
	scripts  *weakCache[compiler.Script]

	liveVMs atomic.Int64 // number of live VMs
	maxVMs  atomic.Int64 // limit on liveVMs: four times the largest Limits.VMs of any pool
	lentVMs atomic.Int64 // sum of routeLoans.lent over all pools: VMs that callers hold or are about to get
	parked  parkedCalls

	evictables evictables

	budgets     sync.Map            // maps a capacity and a body limit to their *budget
	bodyPermits *semaphore.Weighted // permits to process a large body, one per processor
	messageTurn *semaphore.Weighted // held by the one message that may wait for a permit

	poolsMu sync.Mutex
	pools   []*Pool // pools that may have VMs
}

// programCache is an [otter.Cache]. With that generic type in a field of Engine, every package that uses this one would
// compile its 900 methods and helpers again, which takes seconds for each package and each test binary.
type programCache interface {
	Get(ctx context.Context, key [32]byte, loader otter.Loader[[32]byte, *Program]) (*Program, error)
	Invalidate(key [32]byte) (*Program, bool)
}

// maxPrograms is the number of recently compiled programs that the cache keeps in memory even if they are unused. A
// program that a pool uses stays cached regardless of this limit.
const maxPrograms = 256

// hookName is a hook's name and its alternatives.
type hookName struct {
	name                string
	aliases             []string
	defaultExportMethod string
	lenient             bool
	explicit            bool // see Options.ExplicitHooks
	handlesMessages     bool // see Options.MessageHooks
}

// NewEngine returns an engine. It panics if there are more than 32 hooks.
func NewEngine(options Options) *Engine {
	if len(options.Hooks) > 32 {
		panic("js: more than 32 hooks")
	}

	e := &Engine{
		dataExportNames: options.DataExports,
		workerMethods:   options.WorkerMethods,
		checkData:       options.CheckData,
		modules:         make(map[string]*Module, len(options.Modules)),
		globals:         make(map[string]*Export, len(options.Globals)+len(builtinGlobals)),
		env:             options.Env,
		countFailure:    options.OnFailure,
		isForReplay:     options.IsForReplay,
		memory:          cmp.Or(options.Memory, new(memory.Signal)),
		bodyPermits:     semaphore.NewWeighted(int64(runtime.GOMAXPROCS(0))),
		messageTurn:     semaphore.NewWeighted(1),
		compilations:    otter.Must(&otter.Options[[32]byte, *Program]{}),
		programs:        newWeakCache[Program](),
		scripts:         newWeakCache[compiler.Script](),
	}

	hasGlobal := func(name string) bool { return e.globals[name] != nil || slices.Contains(gojaGlobalNames(), name) }
	e.compilerOptions = compiler.Options{
		DataExports: options.DataExports,
		HostModules: map[string]compiler.HostModule{},
		HasGlobal:   hasGlobal,
	}

	if e.countFailure == nil {
		e.countFailure = func(string, Kind) {}
	}

	for _, name := range options.Hooks {
		e.addHook(name, &options)
	}
	for i := range options.Modules {
		e.addModule(&options.Modules[i])
	}

	for i := range builtinGlobals {
		e.globals[builtinGlobals[i].Name] = &builtinGlobals[i]
	}
	for i := range options.Globals {
		e.globals[options.Globals[i].Name] = &options.Globals[i]
	}

	e.watchdog = newWatchdog(e.memory)
	return e
}

// addHook makes the named hook of options known to the engine and its compiler.
func (e *Engine) addHook(name string, options *Options) {
	h := hookName{
		name:                name,
		defaultExportMethod: options.DefaultExportMethods[name],
		lenient:             slices.Contains(options.LenientHooks, name),
		explicit:            slices.Contains(options.ExplicitHooks, name),
		handlesMessages:     slices.Contains(options.MessageHooks, name),
	}
	if alias, ok := options.Aliases[name]; ok {
		h.aliases = []string{alias}
	}
	e.hooks = append(e.hooks, h)

	if h.handlesMessages {
		e.compilerOptions.SpellCheckedHooks = append(e.compilerOptions.SpellCheckedHooks, name)
	}
	if h.explicit {
		// The compiler only has to keep the export, as it does for data.
		e.compilerOptions.DataExports = append(slices.Clip(e.compilerOptions.DataExports), name)
		return
	}
	e.compilerOptions.Hooks = append(e.compilerOptions.Hooks, name)
	e.compilerOptions.Hooks = append(e.compilerOptions.Hooks, h.aliases...)

	// Lenient hooks are named by ordinary words, and so are helpers, such as schedule beside scheduled.
	if !h.lenient {
		e.compilerOptions.SpellCheckedHooks = append(e.compilerOptions.SpellCheckedHooks, name)
		e.compilerOptions.SpellCheckedHooks = append(e.compilerOptions.SpellCheckedHooks, h.aliases...)
	}
}

// addModule makes a host module known to the engine and its compiler.
func (e *Engine) addModule(m *Module) {
	host := compiler.HostModule{UnavailableReason: m.UnavailableReason}
	for _, export := range m.Exports {
		host.Exports = append(host.Exports, export.Name)
	}
	e.modules[m.Name] = m
	e.compilerOptions.HostModules[m.Name] = host
	if m.HasSecret != nil {
		e.hasSecret = m.HasSecret
	}
}
