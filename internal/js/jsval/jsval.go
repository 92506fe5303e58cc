// Package jsval has the operations on values that goja's Go API lacks, for the packages of the script engine.
package jsval

import (
	"math/big"
	"reflect"

	"github.com/dop251/goja"
)

// The results of ExportType by which built-in classes are recognized.
var (
	ArrayBufferType = reflect.TypeFor[goja.ArrayBuffer]()
	BigIntType      = reflect.TypeFor[*big.Int]()
	MapType         = reflect.TypeFor[[][2]any]()
	SetType         = reflect.TypeFor[[]any]() // arrays export as this type too
	PromiseType     = reflect.TypeFor[*goja.Promise]()
	ProxyType       = reflect.TypeFor[goja.Proxy]()
)

// Func is a native function. It throws by panicking.
type Func func(goja.FunctionCall) goja.Value

// Call calls f without a this value.
func (f Func) Call(args ...goja.Value) goja.Value {
	return f(goja.FunctionCall{This: goja.Undefined(), Arguments: args})
}

// NativeFunc returns the Go function behind a goja built-in.
func NativeFunc(v goja.Value) Func {
	return v.Export().(func(goja.FunctionCall) goja.Value)
}

// NewFunction returns a native function with the name and length that a built-in would have.
func NewFunction(rt *goja.Runtime, name string, arity int, fn func(goja.FunctionCall) goja.Value) *goja.Object {
	f := rt.ToValue(fn).(*goja.Object)
	// As for built-ins, name and length are configurable, but neither writable nor enumerable.
	_ = f.DefineDataProperty("name", rt.ToValue(name), goja.FLAG_FALSE, goja.FLAG_TRUE, goja.FLAG_FALSE)
	if arity > 0 {
		_ = f.DefineDataProperty("length", rt.ToValue(arity), goja.FLAG_FALSE, goja.FLAG_TRUE, goja.FLAG_FALSE)
	}
	return f
}

// Must returns the result of a call, or throws its exception again.
func Must(v goja.Value, err error) goja.Value {
	if err != nil {
		panic(err)
	}
	return v
}

// OrUndefined replaces nil, which goja returns for a missing property, with undefined.
func OrUndefined(v goja.Value) goja.Value {
	if v == nil {
		return goja.Undefined()
	}
	return v
}

// Text converts v to a string. Value.ToString alone returns some primitives unchanged.
func Text(rt *goja.Runtime, v goja.Value) goja.String {
	v = v.ToString()
	if s, ok := v.(goja.String); ok {
		return s
	}
	return rt.ToValue(v.String()).(goja.String)
}

// IsObject reports whether v is not a primitive.
func IsObject(v goja.Value) bool {
	_, ok := v.(*goja.Object)
	return ok
}

// IsArray implements Array.isArray.
func IsArray(rt *goja.Runtime, obj *goja.Object) bool {
	for {
		p, ok := ProxyOf(obj)
		if !ok {
			return obj.ClassName() == "Array"
		}
		obj = p.Target()
		if obj == nil {
			panic(rt.NewTypeError("Cannot perform 'IsArray' on a proxy that has been revoked"))
		}
	}
}

// ProxyOf returns obj as a proxy, if it is one.
func ProxyOf(obj *goja.Object) (p goja.Proxy, ok bool) {
	if obj.ExportType() != ProxyType {
		return p, false
	}
	p, ok = obj.Export().(goja.Proxy)
	return p, ok
}

// PromiseOf returns obj as a promise, or nil. It runs no JavaScript.
func PromiseOf(obj *goja.Object) *goja.Promise {
	if obj.ExportType() != PromiseType {
		return nil
	}
	p, _ := obj.Export().(*goja.Promise)
	return p
}

// Integer converts the value of a property such as length to an integer. It returns -1 if the property is missing.
func Integer(v goja.Value) int64 {
	if v == nil {
		return -1
	}
	return v.ToInteger()
}

var utf16Type = reflect.TypeOf(goja.StringFromUTF16([]uint16{'é'})) //nolint:gochecknoglobals // it never changes

// IsUTF16 reports whether goja stores s as UTF-16 code units.
func IsUTF16(s goja.String) bool { return reflect.TypeOf(s) == utf16Type }
