// Package clone implements structuredClone for ECMAScript's own types. Host objects, such as requests and keys, cannot
// be cloned.
package clone

import (
	_ "embed"
	"reflect"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/domexception"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/jsjson"
	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// Global returns the global structuredClone.
func Global() js.Global {
	return js.Global{Name: "structuredClone", New: func(vm *js.VM) goja.Value { return script.Object(vm) }}
}

//go:embed clone.js
var source string

var script = native.NewScript("structuredClone", source, func(vm *js.VM) []goja.Value {
	export := func(name string, fn func(*js.VM, goja.Value) goja.Value) goja.Value {
		return vm.NewFunction(name, 1, func(call goja.FunctionCall) goja.Value { return fn(vm, call.Argument(0)) })
	}
	return []goja.Value{
		export("classify", classify),
		export("share", shareMemory),
		export("detach", detach),
		export("refuse", throwDataCloneError),
		export("lazyCloner", newLazyCloner),
	}
})

// classify is like kindOf, but throws a DataCloneError if v cannot be cloned.
func classify(vm *js.VM, v goja.Value) goja.Value {
	if kind := kindOf(v); kind != "" {
		return vm.Runtime().ToValue(kind)
	}
	domexception.Throw(vm, "DataCloneError", "structuredClone: a %s cannot be cloned", native.TypeName(v))
	return nil
}

// kindOf returns the type name that determines how v is cloned, or "" if v cannot be cloned.
func kindOf(v goja.Value) string {
	obj, ok := v.(*goja.Object)
	if !ok {
		return ""
	}
	if _, ok := goja.AssertFunction(obj); ok {
		return ""
	}
	// The result of JSON.parse may be a lazy object, which decodes its members on first use.
	if jsjson.IsLazy(obj) {
		return "Lazy"
	}

	// goja reports the class "Object" for many built-in types, so the Go type that it would export tells them apart.
	class := obj.ClassName()
	tag := native.StringOrEmpty(obj.GetSymbol(goja.SymToStringTag))
	switch t := obj.ExportType(); t {
	case reflect.TypeFor[goja.ArrayBuffer]():
		return "ArrayBuffer"
	case reflect.TypeFor[goja.Proxy]():
		return ""
	case reflect.TypeFor[[][2]any](): // the pairs of a Map
		return "Map"
	case reflect.TypeFor[[]any]():
		if class != "Array" {
			return "Set"
		}
	case reflect.TypeFor[map[string]any]():
		return kindOfMapLike(obj, class, tag)
	default:
		if t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Interface {
			return tag // typed arrays
		}
	}

	switch class {
	case "Array", "Date", "RegExp", "Error", "Boolean", "Number", "String":
		return class
	}
	return ""
}

// kindOfMapLike is [kindOf] for an object that goja would export as a map. tag is its Symbol.toStringTag.
func kindOfMapLike(obj *goja.Object, class, tag string) string {
	switch {
	case tag == "WeakMap", tag == "WeakSet":
		return ""
	case tag == "DataView" && obj.Get("buffer") != nil:
		return tag
	case class == "Error", class == "RegExp", class == "String":
		return class
	}
	return "Object"
}

// newLazyCloner returns the functions begin and finish of a [jsjson.Cloner] that copies nested values with visit.
func newLazyCloner(vm *js.VM, visit goja.Value) goja.Value {
	cloneValue := jsval.NativeFunc(visit)
	cloner := vm.NewJSONCloner(func(v goja.Value) goja.Value { return cloneValue.Call(v) })

	functions := vm.Runtime().CreateObject(nil)
	_ = functions.Set("begin", func(call goja.FunctionCall) goja.Value {
		return jsval.OrUndefined(cloner.Begin(call.Argument(0).(*goja.Object)))
	})
	_ = functions.Set("finish", func(call goja.FunctionCall) goja.Value {
		cloner.Finish(call.Argument(0).(*goja.Object))
		return goja.Undefined()
	})
	return functions
}

// shareMemory returns a new ArrayBuffer that uses the memory of the ArrayBuffer v, so that v can be transferred without
// copying.
func shareMemory(vm *js.VM, v goja.Value) goja.Value {
	b, ok := vm.BytesOf(v)
	if !ok {
		throwDataCloneError(vm, vm.Runtime().ToValue("an ArrayBuffer is detached"))
	}
	return vm.ArrayBuffer(b)
}

func detach(_ *js.VM, v goja.Value) goja.Value {
	if b, ok := v.Export().(goja.ArrayBuffer); ok {
		b.Detach()
	}
	return goja.Undefined()
}

func throwDataCloneError(vm *js.VM, why goja.Value) goja.Value {
	domexception.Throw(vm, "DataCloneError", "structuredClone: %s", why)
	return nil
}
