package js

import "github.com/dop251/goja"

// unproxied returns limits for array methods that take no callback. On a lazy array, they run on the proxy's target,
// where goja handles all elements at once instead of through several traps each. If fill is true, the methods first
// populate the target. Otherwise they use the target only if it is already populated.
func unproxied(fill bool, names ...string) []builtinLimit {
	install := func(vm *VM, o *goja.Object, name string) error {
		fn := o.Get(name).(*goja.Object)
		original := native(fn)
		return vm.method(o, name, int(fn.Get("length").ToInteger()), func(call goja.FunctionCall) goja.Value {
			obj, ok := call.This.(*goja.Object)
			if !ok || obj.ClassName() == "Array" { // a real array is interruptible at its holes
				return original(call)
			}
			vm.capLength(name, obj)
			n := vm.lazyOf(obj)
			if n == nil || !n.array || !n.filled && !fill {
				return original(call)
			}
			if !n.filled {
				n.fill()
			}
			call.This = n.target
			if result := original(call); result != goja.Value(n.target) {
				return result
			}
			return obj
		})
	}
	limits := make([]builtinLimit, len(names))
	for i, name := range names {
		limits[i] = builtinLimit{name, install}
	}
	return limits
}
