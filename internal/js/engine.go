package js

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dop251/goja"
	"github.com/maypok86/otter/v2"
	"golang.org/x/sync/semaphore"

	"github.com/dgate-io/caddy-dgate/internal/js/compiler"
)

// Module is a host module: what scripts import under a name that is not a
// module of their own, such as "dgate/http".
type Module struct {
	Name    string
	Exports []Export
	// Refused is why scripts cannot import the module here. Default: they can.
	Refused string
}

// Export is one export of a host module. New makes its value; it runs once
// per VM, on the VM's goroutine, the first time a script refers to it.
type Export struct {
	Name string
	New  func(*VM) goja.Value
}

// Global is a name in the global scope, made on first use like an Export.
type Global = Export

// Options configure an Engine. They must not be changed afterwards.
type Options struct {
	// Hooks are the names of the functions looked for in the entry module, in
	// bit order. At most 32.
	Hooks []string
	// Aliases map names in Hooks to another name of that hook. An alias counts
	// only where the hook itself is absent.
	Aliases map[string]string
	// Members map names in Hooks to the name of a method that stands for that hook. They
	// are only looked for in the default export, and count only where the hook and
	// its alias are absent; see VM.Member.
	Members map[string]string
	// Lenient are hooks that are absent where something else than a function has their name.
	Lenient []string
	// Data is the name of an export of the entry module that is no hook; see Program.Data.
	Data string
	// Modules are the host modules.
	Modules []Module
	// Globals are made when a script first uses them.
	Globals []Global
	// Env returns process.env; nil means that it is empty. It is called once
	// per VM that reads it, with the context of the call that does.
	Env func(context.Context) map[string]string
	// Failed is told of each call, load or compilation of a script that has
	// failed, once. hook is empty for what is not a call of one. It must not
	// block. Default: nobody is.
	Failed func(hook string, kind Kind)
	// Replays is set for the engine of a rehearsal: see [VM.Now] and [VM.Random].
	Replays bool
}

// Engine compiles modules and runs them. There is one per process. An Engine
// needs no closing: its watchdog ends by itself when no script is running.
type Engine struct {
	hooks   []hookName
	data    string
	modules map[string]*Module
	globals map[string]*Export
	env     func(context.Context) map[string]string
	failed  func(hook string, kind Kind)
	replays bool

	compilerOptions compiler.Options

	dog     *watchdog
	cache   *otter.Cache[[32]byte, *Program] // by contentHash
	garbage collector

	recent   [maxPrograms]atomic.Pointer[[32]byte] // the keys of cache, as a ring
	compiled atomic.Uint64                         // the position in recent

	vms   atomic.Int64 // how many there are
	vmMax atomic.Int64 // how many there may be: four times the largest Limits.VMs of a pool
	lent  atomic.Int64 // how many are lent out or promised

	budgets sync.Map            // of *budget, by capacity and body limit
	turns   *semaphore.Weighted // for processing large bodies: one per processor

	poolsMu sync.Mutex
	pools   []*Pool // those that may have VMs
}

// maxPrograms bounds the cache of compiled programs. Pools keep those in use alive regardless.
const maxPrograms = 256

// hookName is a hook and the other names it is found under.
type hookName struct {
	name    string
	aliases []string
	member  string
	lenient bool
}

// NewEngine returns an engine. It panics if there are more than 32 hooks.
func NewEngine(o Options) *Engine {
	if len(o.Hooks) > 32 {
		panic("js: more than 32 hooks")
	}
	e := &Engine{
		data:    o.Data,
		modules: make(map[string]*Module, len(o.Modules)),
		globals: make(map[string]*Export, len(o.Globals)+len(builtinGlobals)),
		env:     o.Env,
		failed:  o.Failed,
		replays: o.Replays,
		turns:   semaphore.NewWeighted(int64(runtime.GOMAXPROCS(0))),
		cache:   otter.Must(&otter.Options[[32]byte, *Program]{}),
	}
	e.compilerOptions = compiler.Options{Data: o.Data, Host: map[string]compiler.HostModule{}}
	if e.failed == nil {
		e.failed = func(string, Kind) {}
	}
	for _, name := range o.Hooks {
		h := hookName{name: name, member: o.Members[name], lenient: slices.Contains(o.Lenient, name)}
		if alias, ok := o.Aliases[name]; ok {
			h.aliases = []string{alias}
		}
		e.hooks = append(e.hooks, h)
		e.compilerOptions.Hooks = append(append(e.compilerOptions.Hooks, name), h.aliases...)
	}
	for i, m := range o.Modules {
		host := compiler.HostModule{Unavailable: m.Refused}
		for _, x := range m.Exports {
			host.Exports = append(host.Exports, x.Name)
		}
		e.modules[m.Name], e.compilerOptions.Host[m.Name] = &o.Modules[i], host
	}
	for i := range builtinGlobals {
		e.globals[builtinGlobals[i].Name] = &builtinGlobals[i]
	}
	for i := range o.Globals {
		e.globals[o.Globals[i].Name] = &o.Globals[i]
	}
	e.dog = newWatchdog()
	return e
}
