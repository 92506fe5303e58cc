package js

import (
	"os"
	"slices"
	"sync"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/builtin"
	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// builtinGlobals are the engine's own globals. Options.Globals override them by name.
var builtinGlobals []Export

func init() {
	builtinGlobals = []Export{
		{"globalThis", newGlobalThis},
		{"self", newGlobalThis},
		{"global", newGlobalThis},
		{"console", newConsole},
		{"process", newProcess},
		{"JSON", newJSON},
		{"queueMicrotask", newQueueMicrotask},
		{"setTimeout", newTimer("setTimeout", true /* hasDelay */, false /* repeat */)},
		{"setInterval", newTimer("setInterval", true /* hasDelay */, true /* repeat */)},
		{"setImmediate", newTimer("setImmediate", false /* hasDelay */, false /* repeat */)},
		{"clearTimeout", newClearTimer("clearTimeout")},
		{"clearInterval", newClearTimer("clearInterval")},
		{"clearImmediate", newClearTimer("clearImmediate")},
	}

	for _, global := range builtin.Globals() {
		builtinGlobals = append(builtinGlobals, exportOfBuiltin(global))
	}
}

// lazyGlobals creates globals on demand, so that unused globals cost nothing. It is the prototype of the global object
// that scripts see. On the first access to a name, it creates the value or takes it from goja's original global object.
// It then stores the value on the script's global object, where later lookups find it. Scripts cannot reach goja's
// original global object.
type lazyGlobals struct {
	vm       *VM
	original *goja.Object
	created  []string // globals created so far; they are not created again if the script deletes them
}

// Get creates the named global, and moves it to the script's global object. It returns nil if there is no such global,
// or if the script has deleted it.
func (g *lazyGlobals) Get(key string) goja.Value {
	if slices.Contains(g.created, key) {
		return nil
	}

	var v goja.Value
	if export := g.vm.engine.globals[key]; export != nil {
		v = export.New(g.vm)
	} else {
		v = g.original.Get(key)
	}
	if v == nil {
		return nil
	}

	g.created = append(g.created, key)
	// Like the standard globals, it is writable and configurable, but not enumerable.
	_ = g.vm.rt.GlobalObject().DefineDataProperty(key, v, goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_FALSE)
	return v
}

// Set is called when a script assigns to a global that has not been created yet. Like any assigned global, it becomes
// writable, configurable and enumerable.
func (g *lazyGlobals) Set(key string, v goja.Value) bool {
	return g.vm.rt.GlobalObject().DefineDataProperty(key, v, goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_TRUE) == nil
}

func (g *lazyGlobals) Has(key string) bool {
	return g.vm.isGlobal(key) && !slices.Contains(g.created, key)
}

// isGlobal reports whether name is a built-in global. It does not query goja's global object, which would instantiate
// all its properties.
func (vm *VM) isGlobal(name string) bool {
	return vm.engine.globals[name] != nil || slices.Contains(gojaGlobalNames(), name)
}

// gojaGlobalNames returns the names of goja's built-in globals.
var gojaGlobalNames = sync.OnceValue(func() []string { return goja.New().GlobalObject().GetOwnPropertyNames() })

func (g *lazyGlobals) Delete(string) bool { return true }
func (g *lazyGlobals) Keys() []string     { return nil }

// installGlobals replaces goja's global object with one that creates globals on demand, and limits the built-ins.
func (vm *VM) installGlobals() error {
	original := vm.rt.GlobalObject()
	lazy := vm.rt.NewDynamicObject(&lazyGlobals{vm: vm, original: original})
	global := vm.rt.CreateObject(lazy)
	// These are neither writable, configurable nor enumerable.
	for _, name := range [...]string{"undefined", "NaN", "Infinity"} {
		_ = global.DefineDataProperty(name, original.Get(name), goja.FLAG_FALSE, goja.FLAG_FALSE, goja.FLAG_FALSE)
	}
	vm.rt.SetGlobalObject(global)
	return vm.installBuiltins(original)
}

func newGlobalThis(vm *VM) goja.Value { return vm.rt.GlobalObject() }

// newJSON creates the global JSON object, using this package's implementations of JSON.parse and JSON.stringify.
func newJSON(vm *VM) goja.Value {
	obj := vm.realm.Original("JSON")
	_ = obj.DefineDataProperty("parse", vm.newJSONParse(), goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_FALSE)
	_ = obj.DefineDataProperty("stringify", vm.newJSONStringify(), goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_FALSE)
	return obj
}

// newProcess creates the global "process" object. Its only properties are process.env (the environment variables) and
// process.host (the host name).
func newProcess(vm *VM) goja.Value {
	p := vm.rt.NewObject()
	env := vm.rt.NewObject()

	if vm.engine.env != nil {
		for name, value := range vm.engine.env(vm.ctx) {
			_ = env.Set(name, value)
		}
	}
	if vm.isRunningTopLevel() {
		vm.recordUnsetEnvReads(env)
	}

	_ = p.Set("env", env)
	if name, err := os.Hostname(); err == nil {
		_ = p.Set("host", name)
	}
	return p
}

func newQueueMicrotask(vm *VM) goja.Value {
	return vm.NewFunction("queueMicrotask", 1, func(call goja.FunctionCall) goja.Value {
		fn, ok := goja.AssertFunction(call.Argument(0))
		if !ok {
			vm.ThrowType("queueMicrotask: the callback must be a function")
		}

		// The reaction to a resolved promise runs as a microtask.
		p, resolve, _ := vm.NewPromise()
		then, _ := goja.AssertFunction(p.(*goja.Object).Get("then"))
		jsval.Must(then(p, vm.rt.ToValue(func(goja.FunctionCall) goja.Value {
			jsval.Must(fn(goja.Undefined()))
			return goja.Undefined()
		})))
		resolve(goja.Undefined())
		return goja.Undefined()
	})
}
