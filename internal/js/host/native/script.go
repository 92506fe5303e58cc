package native

import (
	"sync"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// Script is a part of a host module that is written in JavaScript. Its source is a function expression. Each VM calls
// the function once, when the result is first needed.
type Script struct {
	name    string
	program func() *goja.Program // compiled once per process
	args    func(*js.VM) []goja.Value
}

// NewScript returns a Script for source, a JavaScript function expression. args supplies the function's arguments on
// each VM, and may be nil if there are none.
func NewScript(name, source string, args func(*js.VM) []goja.Value) *Script {
	program := sync.OnceValue(func() *goja.Program { return goja.MustCompile(name, source, true) })
	return &Script{name: name, program: program, args: args}
}

// PassAsObject returns an args function for [NewScript] that passes a single argument to the script: an object with one
// property for each of the given exports.
func PassAsObject(exports ...js.Export) func(*js.VM) []goja.Value {
	return func(vm *js.VM) []goja.Value { return []goja.Value{vm.NewLazyObject(exports)} }
}

// scriptResult caches the object that a Script's function returned on one VM. Object is nil until the function has run.
type scriptResult struct{ *goja.Object }

func (s *Script) result(vm *js.VM) *scriptResult {
	return vm.CachedValue(s, func(*js.VM) any { return new(scriptResult) }).(*scriptResult)
}

// Object returns the object that the script's function returns. It calls the function on first use on each VM.
func (s *Script) Object(vm *js.VM) *goja.Object {
	cached := s.result(vm)
	if cached.Object == nil {
		var args []goja.Value
		if s.args != nil {
			args = s.args(vm)
		}
		fn, err := vm.Runtime().RunProgram(s.program())
		vm.Must(err)
		cached.Object = Invoke(RequireFunction(vm, s.name, fn), goja.Undefined(), args...).ToObject(vm.Runtime())
	}
	return cached.Object
}

// Exports returns an export for each of the named properties of [Script.Object].
func (s *Script) Exports(names ...string) []js.Export {
	exports := make([]js.Export, len(names))
	for i, name := range names {
		exports[i] = js.Export{Name: name, New: func(vm *js.VM) goja.Value { return s.Object(vm).Get(name) }}
	}
	return exports
}

// Call calls the function in the named property of [Script.Object].
func (s *Script) Call(vm *js.VM, name string, args ...goja.Value) goja.Value {
	return Invoke(RequireFunction(vm, name, s.Object(vm).Get(name)), goja.Undefined(), args...)
}

// Is calls one of the script's type predicates on v. test is the name of the predicate. If the script has not run yet,
// no instance of its classes can exist, so Is returns false without running it.
func (s *Script) Is(vm *js.VM, test string, v goja.Value) bool {
	_, ok := v.(*goja.Object)
	return ok && s.result(vm).Object != nil && s.Call(vm, test, v).ToBoolean()
}

// DefineMember defines a non-enumerable property, like a class member.
func DefineMember(vm *js.VM, obj *goja.Object, name string, v goja.Value) {
	vm.Must(obj.DefineDataProperty(name, v, goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_FALSE))
}

// Truthy reports whether v is non-nil and truthy.
func Truthy(v goja.Value) bool { return v != nil && v.ToBoolean() }

// Set assigns a property, and throws on failure.
func Set(vm *js.VM, obj *goja.Object, name string, v goja.Value) {
	vm.Must(obj.Set(name, v))
}
