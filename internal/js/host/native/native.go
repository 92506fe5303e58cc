// Package native has what host packages share to show Go data to scripts without
// reflection: tables of methods whose functions are made on first use, once per
// VM, and small conversions. It knows no module and keeps no state of its own.
package native

import (
	"bytes"
	"io"
	"math"
	"reflect"
	"slices"
	"time"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/duration"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

// Method is a function that objects of one kind have. C is what the package keeps per VM.
type Method[C any] struct {
	// Arity is the length that the function shows.
	Arity int
	// Call is the function. It throws by panicking, as goja's natives do.
	Call func(c C, call goja.FunctionCall) goja.Value
}

// Members are the methods of one kind of object on one VM.
type Members[C any] struct {
	// Table are the methods by name, the same on all VMs.
	Table map[string]Method[C]
	made  map[string]*goja.Object
}

// Has tells whether there is a method called name.
func (m *Members[C]) Has(name string) bool {
	_, ok := m.Table[name]
	return ok
}

// Get returns the function called name, or nil if there is none.
func (m *Members[C]) Get(vm *js.VM, c C, name string) goja.Value {
	if fn, ok := m.made[name]; ok {
		return fn
	}
	def, ok := m.Table[name]
	if !ok {
		return nil
	}
	fn := vm.Func(name, def.Arity, func(call goja.FunctionCall) goja.Value { return def.Call(c, call) })
	if m.made == nil {
		m.made = make(map[string]*goja.Object, 4)
	}
	m.made[name] = fn
	return fn
}

// Function is an export of a module, or a global, that is a function.
func Function(name string, arity int, fn func(*js.VM, goja.FunctionCall) goja.Value) js.Export {
	return js.Export{Name: name, New: func(vm *js.VM) goja.Value {
		return vm.Func(name, arity, func(call goja.FunctionCall) goja.Value { return fn(vm, call) })
	}}
}

// Callback is the function that a script gave; anything else throws.
func Callback(vm *js.VM, what string, v goja.Value) goja.Callable {
	fn, ok := goja.AssertFunction(v)
	if !ok {
		vm.ThrowType("%s: expected a function, got %s", what, TypeName(v))
	}
	return fn
}

// Invoke calls back into the script. What the script throws passes through.
func Invoke(fn goja.Callable, this goja.Value, args ...goja.Value) goja.Value {
	return Rethrow(fn(this, args...))
}

// Rethrow returns v, or passes on the exception or interrupt that a call into the VM returned.
func Rethrow[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// Construct calls one of the constructors of the global scope.
func Construct(vm *js.VM, name string, args ...goja.Value) goja.Value {
	return Rethrow(vm.Runtime().New(vm.Runtime().GlobalObject().Get(name), args...))
}

// Uint8Array returns an array over data, which the caller must no longer use.
func Uint8Array(vm *js.VM, data []byte) goja.Value {
	return Construct(vm, "Uint8Array", vm.ArrayBuffer(data))
}

// ParseJSON is [js.VM.ParseJSON], but throws its error.
func ParseJSON(vm *js.VM, data []byte) goja.Value {
	v, err := vm.ParseJSON(data)
	vm.Must(err)
	return v
}

// Promise calls fn and returns a promise of its result or exception. If fn returns a promise, that is the result.
func Promise(vm *js.VM, fn func() goja.Value) goja.Value {
	var v goja.Value
	thrown := vm.Runtime().Try(func() { v = fn() })
	if thrown == nil && IsPromise(v) {
		return v
	}
	promise, resolve, reject := vm.NewPromise()
	if thrown != nil {
		reject(thrown.Value())
	} else {
		resolve(v)
	}
	return promise
}

// Entries calls fn with the own enumerable properties of obj. Unlike with Keys and Get, a name may end in the
// middle of a character, as slice leaves it.
func Entries(vm *js.VM, obj *goja.Object, fn func(name, v goja.Value)) {
	class, _ := vm.Runtime().GlobalObject().Get("Object").(*goja.Object)
	list := Invoke(Callback(vm, "Object.entries", class.Get("entries")), class, obj)
	vm.Runtime().ForOf(list, func(item goja.Value) bool {
		pair, _ := item.(*goja.Object)
		fn(pair.Get("0"), pair.Get("1"))
		return true
	})
}

// Iterable returns a prototype whose Symbol.iterator iterates over the array that entries returns.
func Iterable(vm *js.VM, entries func(goja.FunctionCall) goja.Value) *goja.Object {
	proto := vm.Runtime().NewObject()
	vm.Must(proto.SetSymbol(goja.SymIterator, vm.Func("[Symbol.iterator]", 0, func(call goja.FunctionCall) goja.Value {
		return Iterate(vm, entries(call).ToObject(vm.Runtime()))
	})))
	return proto
}

// Iterate returns an iterator over an array.
func Iterate(vm *js.VM, list *goja.Object) goja.Value {
	return Invoke(Callback(vm, "Array.prototype.values", list.Get("values")), list)
}

// Strings is an array of strings.
func Strings(vm *js.VM, list []string) goja.Value {
	items := make([]any, len(list))
	for i, s := range list {
		items[i] = s
	}
	return vm.Runtime().NewArray(items...)
}

// Missing tells whether v is undefined, null or absent.
func Missing(v goja.Value) bool {
	return v == nil || goja.IsUndefined(v) || goja.IsNull(v)
}

// Text is v as a string, empty for undefined and null.
func Text(v goja.Value) string {
	if Missing(v) {
		return ""
	}
	return v.String()
}

// IsPromise tells whether v is a promise of the language.
func IsPromise(v goja.Value) bool {
	obj, ok := v.(*goja.Object)
	return ok && obj.ExportType() == reflect.TypeFor[*goja.Promise]()
}

// Catch has fn called with what a promise of the language is rejected with.
func Catch(vm *js.VM, promise goja.Value, fn func(reason goja.Value)) {
	obj, _ := promise.(*goja.Object)
	Invoke(Callback(vm, "Promise.prototype.catch", obj.Get("catch")), obj, vm.Func("catch", 1, func(call goja.FunctionCall) goja.Value {
		fn(call.Argument(0))
		return goja.Undefined()
	}))
}

// class names what kind of object obj is.
func class(obj *goja.Object) string {
	name := js.ClassName(obj)
	if name == "Object" { // which goja also says of everything newer than ES5
		if tag := obj.GetSymbol(goja.SymToStringTag); goja.IsString(tag) {
			return tag.String()
		}
	}
	return name
}

// TypeName names the type of v for messages: the class of an object, else what
// typeof says.
func TypeName(v goja.Value) string {
	switch x := v.(type) {
	case nil:
		return "undefined"
	case *goja.Object:
		return class(x)
	case *goja.Symbol:
		return "symbol"
	}
	switch {
	case goja.IsUndefined(v):
		return "undefined"
	case goja.IsNull(v):
		return "null"
	case goja.IsString(v):
		return "string"
	case goja.IsNumber(v):
		return "number"
	}
	return "boolean"
}

// Namespace names the namespace that the running script belongs to, for the
// function called what, which keeps data per namespace. Outside of a hook there is
// none: then it throws.
func Namespace(vm *js.VM, what string) string {
	scope := vm.Scope()
	switch {
	case scope == nil && vm.Call() != 0:
		vm.ThrowType("%s is not available while a module is being loaded: call it in a hook", what)
	case scope == nil:
		vm.ThrowType("request is finished")
	}
	if of, ok := scope.(interface{ Namespace() string }); ok && of.Namespace() != "" {
		return of.Namespace()
	}
	vm.ThrowType("%s is not available: this script belongs to no namespace", what)
	return ""
}

// Duration reads a time: a number of seconds or the text of a duration.
func Duration(vm *js.VM, what string, v goja.Value) time.Duration {
	switch {
	case goja.IsNumber(v):
		seconds := v.ToFloat()
		if math.IsNaN(seconds) {
			vm.ThrowType("%s() requires a number of seconds or a duration like \"200ms\", got NaN", what)
		}
		return time.Duration(min(max(seconds, 0), math.MaxInt32) * float64(time.Second))
	case goja.IsString(v):
		d, err := duration.Parse(v.String())
		if err != nil {
			vm.ThrowType("%s(): %q is not a duration, expected one like \"200ms\" or a number of seconds", what, v.String())
		}
		return d
	}
	vm.ThrowType("%s() requires a number or string as a first argument, got %s", what, TypeName(v))
	return 0
}

// maxTrusted is up to which announced size a buffer is allocated before the body has arrived.
const maxTrusted = 1 << 20

// ReadAll is [io.ReadAll] for a body whose announced size is known, or -1. The result has little spare capacity, which
// the memory budget would not count.
func ReadAll(r io.Reader, size int64) ([]byte, error) {
	if size < 0 || size > maxTrusted {
		return io.ReadAll(r)
	}
	buf := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead))
	_, err := buf.ReadFrom(r)
	return slices.Clip(buf.Bytes()), err
}
