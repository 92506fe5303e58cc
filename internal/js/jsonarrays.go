package js

import "github.com/dop251/goja"

// unproxied wraps the named array methods to make them faster on arrays that are parsed on demand (see lazyJSON). Such
// an array is a proxy, so a wrapped method runs directly on the proxy's target, which avoids several trap calls per
// element. If fill is true, all elements are first parsed into the target. Otherwise the shortcut applies only if that
// has already happened. The methods must not take a callback, which would receive the target.
func unproxied(fill bool, names ...string) []builtinLimit {
	install := func(vm *VM, o *goja.Object, name string) error {
		fn := o.Get(name).(*goja.Object)
		original := native(fn)
		return vm.method(o, name, int(fn.Get("length").ToInteger()), func(call goja.FunctionCall) goja.Value {
			obj, ok := call.This.(*goja.Object)
			if !ok || obj.ClassName() == "Array" { // a real array needs no length check; see arrayMethods
				return original(call)
			}
			vm.capLength(name, obj)
			n := vm.lazyOf(obj)
			isLazyArray := n != nil && n.array
			if !isLazyArray || !n.filled && !fill {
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
