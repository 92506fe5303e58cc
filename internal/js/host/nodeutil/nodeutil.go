// Package nodeutil implements the most commonly used functions of Node's "util" module. It omits the functions for
// streams and the command line.
package nodeutil

import (
	_ "embed"
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/jsjson"
)

// maxText is the maximum size of the result of format, in bytes.
const maxText = 32 << 20

// Module returns the module "util". extra lists additional exports, such as TextEncoder.
func Module(extra ...js.Export) js.Module {
	return js.Module{Name: "util", Exports: slices.Concat([]js.Export{
		native.Function("format", 1, func(vm *js.VM, call goja.FunctionCall) goja.Value {
			return vm.Runtime().ToValue(vm.FormatUpTo(call.Arguments, maxText))
		}),
		{Name: "inspect", New: newInspect},
		{Name: "types", New: func(vm *js.VM) goja.Value { return vm.NewLazyObject(types()) }},
	}, script.Exports("promisify", "inherits", "callbackify", "debuglog", "deprecate", "isDeepStrictEqual"), extra)}
}

// AssertDependencies returns the two functions that the "assert" module depends on: inspect(value) and same(a, b,
// strict).
func AssertDependencies() []js.Export {
	return append([]js.Export{{Name: "inspect", New: newInspect}}, script.Exports("same")...)
}

//go:embed nodeutil.js
var source string

var script = native.NewScript("util", source, nil)

// newInspect creates util.inspect, which accepts (value, options) or (value, showHidden, depth). All options except
// depth are ignored.
func newInspect(vm *js.VM) goja.Value {
	fn := vm.NewFunction("inspect", 2, func(call goja.FunctionCall) goja.Value {
		depth := call.Argument(2)
		if options, ok := call.Argument(1).(*goja.Object); ok {
			depth = options.Get("depth")
		}
		return vm.Runtime().ToValue(inspect(vm, call.Argument(0), depth))
	})
	native.DefineMember(vm, fn, "custom", script.Object(vm).Get("custom"))
	return fn
}

func inspect(vm *js.VM, v, depth goja.Value) string {
	switch {
	case goja.IsString(v): // Inspect quotes only nested strings, so wrap the string in an array
		return strings.TrimSuffix(strings.TrimPrefix(vm.Inspect(vm.Runtime().NewArray(v)), "[ "), " ]")
	case depth == nil || goja.IsUndefined(depth):
		return vm.Inspect(v)
	case goja.IsNull(depth):
		return vm.InspectDepth(v, math.MaxInt)
	}
	return vm.InspectDepth(v, int(min(depth.ToFloat(), math.MaxInt32)))
}

// types returns the predicates of util.types.
func types() []js.Export {
	// goja's class names do not tell newer built-ins apart, so most tests use t, the Go type that obj would be exported
	// as. For example, goja exports a Map as [][2]any, and both a Set and an Array as []any.
	tests := []struct {
		name string
		is   func(obj *goja.Object, t reflect.Type) bool
	}{
		{
			"isArrayBuffer",
			func(_ *goja.Object, t reflect.Type) bool { return t == reflect.TypeFor[goja.ArrayBuffer]() },
		},
		{"isDate", func(obj *goja.Object, _ reflect.Type) bool { return obj.ClassName() == "Date" }},
		{"isMap", func(_ *goja.Object, t reflect.Type) bool { return t == reflect.TypeFor[[][2]any]() }},
		{"isNativeError", func(obj *goja.Object, _ reflect.Type) bool { return obj.ClassName() == "Error" }},
		{"isPromise", func(_ *goja.Object, t reflect.Type) bool { return t == reflect.TypeFor[*goja.Promise]() }},
		{"isProxy", func(obj *goja.Object, t reflect.Type) bool {
			// Instances of native classes and lazily parsed JSON are implemented as proxies, but must not look like
			// them.
			return t == reflect.TypeFor[goja.Proxy]() && js.InstanceData(obj) == nil && !jsjson.IsLazy(obj)
		}},
		{"isRegExp", func(obj *goja.Object, _ reflect.Type) bool { return obj.ClassName() == "RegExp" }},
		{"isSet", func(obj *goja.Object, t reflect.Type) bool {
			return t == reflect.TypeFor[[]any]() && obj.ClassName() != "Array"
		}},
		{"isTypedArray", func(_ *goja.Object, t reflect.Type) bool { return isTypedArray(t) }},
		{"isUint8Array", func(obj *goja.Object, t reflect.Type) bool {
			return isTypedArray(t) && native.StringOrEmpty(obj.GetSymbol(goja.SymToStringTag)) == "Uint8Array"
		}},
	}

	exports := make([]js.Export, len(tests))
	for i, test := range tests {
		exports[i] = native.Function(test.name, 1, func(vm *js.VM, call goja.FunctionCall) goja.Value {
			obj, ok := call.Argument(0).(*goja.Object)
			return vm.Runtime().ToValue(ok && test.is(obj, obj.ExportType()))
		})
	}
	return exports
}

// isTypedArray reports whether t, the export type of an object, is that of a typed array: a slice of numbers.
func isTypedArray(t reflect.Type) bool {
	return t != nil && t.Kind() == reflect.Slice && t.Elem().Kind() >= reflect.Int8 &&
		t.Elem().Kind() <= reflect.Float64
}
