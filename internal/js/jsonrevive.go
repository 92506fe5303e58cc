package js

import (
	"strconv"

	"github.com/dop251/goja"
)

// newJSONParse creates JSON.parse. It uses jsonParser, which builds goja's objects directly from the text.
func (vm *VM) newJSONParse() goja.Value {
	return vm.Func("parse", 2, func(call goja.FunctionCall) goja.Value {
		v, err := vm.parseJSON(jsonText(vm.toString(call.Argument(0))))
		if err != nil {
			vm.Throw(err)
		}
		if reviver, ok := goja.AssertFunction(call.Argument(1)); ok {
			defer vm.deeper(0)()
			holder := vm.rt.NewObject()
			vm.defineWTF8(holder, "", v)
			return vm.revive(reviver, holder, "")
		}
		return v
	})
}

// revive applies the reviver function of JSON.parse to a property. Nested values are processed first.
func (vm *VM) revive(reviver goja.Callable, holder *goja.Object, key string) goja.Value {
	vm.checkpoint()
	v := orUndefined(vm.getWTF8(holder, key))
	if obj, ok := v.(*goja.Object); ok {
		vm.nest("JSON.parse")
		each := func(key string) {
			if v := vm.revive(reviver, obj, key); goja.IsUndefined(v) {
				vm.deleteWTF8(obj, key)
			} else {
				vm.defineWTF8(obj, key, v)
			}
		}
		if isArray(vm.rt, obj) {
			for i := range obj.Get("length").ToInteger() {
				each(strconv.FormatInt(i, 10))
			}
		} else {
			for _, key := range vm.keysWTF8(obj) {
				each(key)
			}
		}
		vm.jsonDepth--
	}
	return orUndefined(must(reviver(holder, vm.fromWTF8(key), v)))
}

// deeper increases vm.jsonDepth by the given amount. The caller must defer the returned function, which restores the
// depth.
func (vm *VM) deeper(by int) func() {
	before := vm.jsonDepth
	vm.jsonDepth += by
	return func() { vm.jsonDepth = before }
}

// nest increments jsonDepth, and throws at the limit.
func (vm *VM) nest(what string) {
	if vm.jsonDepth >= maxJSONDepth {
		vm.Throw(&RangeError{what + ": nested too deep"})
	}
	vm.jsonDepth++
}
