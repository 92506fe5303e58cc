package js

import (
	"strconv"

	"github.com/dop251/goja"
)

// newJSONParse returns a JSON.parse that builds objects directly.
func (vm *VM) newJSONParse() goja.Value {
	return vm.Func("parse", 2, func(call goja.FunctionCall) goja.Value {
		v, err := vm.parseJSON(jsonText(vm.toString(call.Argument(0))))
		if err != nil {
			vm.Throw(err)
		}
		if reviver, ok := goja.AssertFunction(call.Argument(1)); ok {
			defer vm.deeper(0)()
			holder := vm.rt.NewObject()
			vm.defineWide(holder, "", v)
			return vm.revive(reviver, holder, "")
		}
		return v
	})
}

// revive passes a property to the reviver of JSON.parse, after its descendants.
func (vm *VM) revive(reviver goja.Callable, holder *goja.Object, key string) goja.Value {
	vm.checkpoint()
	v := orUndefined(vm.getWide(holder, key))
	if obj, ok := v.(*goja.Object); ok {
		vm.nest("JSON.parse")
		each := func(key string) {
			if v := vm.revive(reviver, obj, key); goja.IsUndefined(v) {
				vm.deleteWide(obj, key)
			} else {
				vm.defineWide(obj, key, v)
			}
		}
		if isArray(vm.rt, obj) {
			for i := range obj.Get("length").ToInteger() {
				each(strconv.FormatInt(i, 10))
			}
		} else {
			for _, key := range vm.wideKeys(obj) {
				each(key)
			}
		}
		vm.jsonDepth--
	}
	return orUndefined(must(reviver(holder, vm.fromWide(key), v)))
}

// deeper adds by to jsonDepth and returns a function, to be deferred, that restores it.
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
