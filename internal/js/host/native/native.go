// Package native helps host packages expose Go data to scripts without reflection. It provides method tables whose
// functions are created on first use, once per VM, and small conversions. It depends on no host module and has no state
// of its own.
//
//   - native.go: method tables; class.go: classes; instance.go: their instances, also of a script's subclass
//   - script.go: parts of host modules that are written in JavaScript
//   - coded.go: errors with a code property, such as not_found
//   - bytes.go: keeping buffers and typed arrays outside a VM
//   - utf8.go: decoding UTF-8 and form values
package native

import (
	"math"
	"reflect"
	"slices"
	"time"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/jsjson"
	"github.com/dgate-io/caddy-dgate/internal/lib/duration"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Method describes a JavaScript method that is implemented in Go. C is the type of the per-VM state that is passed to
// Call.
type Method[C any] struct {
	// Arity is the function's length property.
	Arity int
	// Call implements the method. Like goja's native functions, it throws by panicking.
	Call func(c C, call goja.FunctionCall) goja.Value
	// AllowsNew lets scripts also call the method with new, like a function that is declared in JavaScript. Call must
	// then return an object.
	AllowsNew bool
}

// newFunction creates the method's JavaScript function.
func (m Method[C]) newFunction(vm *js.VM, c C, name string) *goja.Object {
	if !m.AllowsNew {
		return vm.NewFunction(name, m.Arity, func(call goja.FunctionCall) goja.Value { return m.Call(c, call) })
	}

	rt := vm.Runtime()
	fn := rt.ToValue(func(call goja.ConstructorCall) *goja.Object {
		return m.Call(c, goja.FunctionCall{This: call.This, Arguments: call.Arguments}).ToObject(rt)
	}).(*goja.Object)
	DefineMember(vm, fn, "name", rt.ToValue(name))
	DefineMember(vm, fn, "length", rt.ToValue(m.Arity))
	return fn
}

// Members creates the JavaScript functions for a table of methods on first use, and caches them for one VM.
type Members[C any] struct {
	// Table holds the methods by name. All VMs share it.
	Table   map[string]Method[C]
	created map[string]*goja.Object
}

// Has reports whether there is a method called name.
func (m *Members[C]) Has(name string) bool {
	_, ok := m.Table[name]
	return ok
}

// Get returns the function called name, or nil if there is none.
func (m *Members[C]) Get(vm *js.VM, c C, name string) goja.Value {
	if fn, ok := m.created[name]; ok {
		return fn
	}

	def, ok := m.Table[name]
	if !ok {
		return nil
	}

	fn := def.newFunction(vm, c, name)
	if m.created == nil {
		m.created = make(map[string]*goja.Object, 4)
	}
	m.created[name] = fn
	return fn
}

// Function returns a module export or global whose value is a JavaScript function implemented by fn.
func Function(name string, arity int, fn func(*js.VM, goja.FunctionCall) goja.Value) js.Export {
	return js.Export{Name: name, New: func(vm *js.VM) goja.Value {
		return vm.NewFunction(name, arity, func(call goja.FunctionCall) goja.Value { return fn(vm, call) })
	}}
}

// RequireFunction returns v as a function, or throws a TypeError.
func RequireFunction(vm *js.VM, funcName string, v goja.Value) goja.Callable {
	fn, ok := goja.AssertFunction(v)
	if !ok {
		vm.ThrowType("%s: expected a function, got %s", funcName, TypeName(v))
	}
	return fn
}

// Invoke calls a JavaScript function and propagates its exception.
func Invoke(fn goja.Callable, this goja.Value, args ...goja.Value) goja.Value {
	return Rethrow(fn(this, args...))
}

// Rethrow returns v if err is nil. Otherwise it panics with err, to propagate a JavaScript exception or interrupt.
func Rethrow[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// Construct calls the named global constructor.
func Construct(vm *js.VM, name string, args ...goja.Value) goja.Value {
	return Rethrow(vm.Runtime().New(vm.Runtime().GlobalObject().Get(name), args...))
}

// Uint8Array returns a JavaScript Uint8Array backed by data. The caller must not use data afterwards.
func Uint8Array(vm *js.VM, data []byte) goja.Value {
	return Construct(vm, "Uint8Array", vm.ArrayBuffer(data))
}

// ParseJSON is like [js.VM.ParseJSON], but throws its error.
func ParseJSON(vm *js.VM, data []byte) goja.Value {
	v, err := vm.ParseJSON(data)
	vm.Must(err)
	return v
}

// ResultAsPromise calls fn and returns a promise of its result or exception. If fn returns a promise, that promise is
// returned unchanged.
func ResultAsPromise(vm *js.VM, fn func() goja.Value) goja.Value {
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

// ForEachEntry calls fn for each own enumerable property of obj. It uses JavaScript's Object.entries instead of
// obj.Keys and obj.Get. obj.Keys converts names to Go strings, which corrupts lone surrogates, so obj.Get would not
// find those properties.
func ForEachEntry(vm *js.VM, obj *goja.Object, fn func(name, v goja.Value)) {
	class, _ := vm.Runtime().GlobalObject().Get("Object").(*goja.Object)
	list := Invoke(RequireFunction(vm, "Object.entries", class.Get("entries")), class, obj)
	vm.Runtime().ForOf(list, func(item goja.Value) bool {
		pair, _ := item.(*goja.Object)
		fn(pair.Get("0"), pair.Get("1"))
		return true
	})
}

// Iterable returns a prototype with a Symbol.iterator method. The method calls the entries function and iterates over
// the resulting array.
func Iterable(vm *js.VM, entries func(goja.FunctionCall) goja.Value) *goja.Object {
	proto := vm.Runtime().NewObject()
	iterator := vm.NewFunction("[Symbol.iterator]", 0, func(call goja.FunctionCall) goja.Value {
		return Iterate(vm, entries(call).ToObject(vm.Runtime()))
	})
	vm.Must(proto.SetSymbol(goja.SymIterator, iterator))
	return proto
}

// Iterate returns an iterator over an array.
func Iterate(vm *js.VM, list *goja.Object) goja.Value {
	return Invoke(RequireFunction(vm, "Array.prototype.values", list.Get("values")), list)
}

// Strings converts list to a JavaScript array.
func Strings(vm *js.VM, list []string) goja.Value {
	items := make([]any, len(list))
	for i, s := range list {
		items[i] = s
	}
	return vm.Runtime().NewArray(items...)
}

// IsNullish reports whether v is undefined, null or nil.
func IsNullish(v goja.Value) bool {
	return v == nil || goja.IsUndefined(v) || goja.IsNull(v)
}

// StringOrEmpty converts v to a string. It returns "" for undefined and null.
func StringOrEmpty(v goja.Value) string {
	if IsNullish(v) {
		return ""
	}
	return v.String()
}

// IsPromise reports whether v is a native promise.
func IsPromise(v goja.Value) bool {
	obj, ok := v.(*goja.Object)
	return ok && obj.ExportType() == reflect.TypeFor[*goja.Promise]()
}

// Catch registers fn as a rejection handler of a native promise.
func Catch(vm *js.VM, promise goja.Value, fn func(reason goja.Value)) {
	obj, _ := promise.(*goja.Object)
	catch := RequireFunction(vm, "Promise.prototype.catch", obj.Get("catch"))
	Invoke(catch, obj, vm.NewFunction("catch", 1, func(call goja.FunctionCall) goja.Value {
		fn(call.Argument(0))
		return goja.Undefined()
	}))
}

// RefuseUnknownOptions throws if options has a property other than the given ones, unless its value is undefined.
func RefuseUnknownOptions(vm *js.VM, funcName string, options *goja.Object, names ...string) {
	for _, key := range options.Keys() {
		if !slices.Contains(names, key) && !goja.IsUndefined(options.Get(key)) {
			suggestion := resource.SuggestionSuffix(key, "available:", names)
			vm.ThrowType("%s: unknown option %.100s%s", funcName, key, suggestion)
		}
	}
}

// className returns the class name of obj.
func className(obj *goja.Object) string {
	name := jsjson.ClassName(obj)
	if name == "Object" { // goja also reports "Object" for every class newer than ES5
		if tag := obj.GetSymbol(goja.SymToStringTag); goja.IsString(tag) {
			return tag.String()
		}
	}
	return name
}

// TypeName returns the type of v for error messages: an object's class, or else the result of typeof.
func TypeName(v goja.Value) string {
	switch x := v.(type) {
	case nil:
		return "undefined"
	case *goja.Object:
		return className(x)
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
	case goja.IsBigInt(v):
		return "bigint"
	}
	return "boolean"
}

// NamespacedScope is the scope of a script that may belong to a namespace. Package hook implements it, and so do the
// scopes of tests. Other scopes have no namespace.
type NamespacedScope interface {
	// Namespace returns "" if the script belongs to none.
	Namespace() string
}

// RequireNamespace returns the namespace of the running script. It throws outside a hook, where there is no namespace.
// funcName names the calling function in the error message.
func RequireNamespace(vm *js.VM, funcName string) string {
	scope := vm.Scope()
	switch {
	case scope == nil && vm.CallNumber() != 0: // a call without a scope is the top-level code
		vm.ThrowType("%s is not available while a module is being loaded: call it in a hook", funcName)
	case scope == nil:
		vm.ThrowType("request is finished")
	}

	if namespaced, ok := scope.(NamespacedScope); ok && namespaced.Namespace() != "" {
		return namespaced.Namespace()
	}
	vm.ThrowType("%s is not available: this script belongs to no namespace", funcName)
	return ""
}

// DurationArg parses a number of seconds or a duration string, and throws for anything else. A negative number counts
// as 0.
func DurationArg(vm *js.VM, funcName string, v goja.Value) time.Duration {
	switch {
	case goja.IsNumber(v):
		seconds := v.ToFloat()
		if math.IsNaN(seconds) {
			vm.ThrowType("%s() requires a number of seconds or a duration like \"200ms\", got NaN", funcName)
		}
		return time.Duration(min(max(seconds, 0), math.MaxInt32) * float64(time.Second))
	case goja.IsString(v):
		d, err := duration.Parse(v.String())
		if err != nil {
			vm.ThrowType(
				"%s(): %q is not a duration, expected one like \"200ms\" or a number of seconds", funcName, v.String(),
			)
		}
		return d
	}
	vm.ThrowType("%s() requires a number or string as a first argument, got %s", funcName, TypeName(v))
	return 0
}
