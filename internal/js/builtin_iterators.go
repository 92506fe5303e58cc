package js

import (
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// A built-in that consumes an iterator can be interrupted only if the iterator's next method calls
// VM.stopIfInterrupted. Wrapping that method slows down iteration, because goja then allocates a result object per
// element.
//
// Most iterators need no wrapper: a dense array ends quickly, and reading a hole in a sparse array already calls
// VM.stopIfInterrupted. The wrapper is therefore installed only after a script creates an iterator that yields many
// elements from little memory.

// maxUninterruptedElements is the maximum number of elements that a built-in may read from an iterator without checking
// for an interrupt.
const maxUninterruptedElements = 1 << 16

// makeIteratorInterruptible makes the iterator's next method check for interrupts. It changes the prototype, so it
// affects all iterators of the same class.
func (vm *VM) makeIteratorInterruptible(iterator goja.Value) {
	obj, ok := iterator.(*goja.Object)
	if !ok || obj.Prototype() == nil {
		return
	}

	proto := obj.Prototype()
	vm.CachedValue(interruptibleIteratorKey{proto}, func(*VM) any {
		if !isFunction(proto.Get("next")) {
			return nil
		}
		return vm.addCheckToMethod(proto, "next", func(string, *goja.FunctionCall) { vm.stopIfInterrupted() })
	})
}

// interruptibleIteratorKey is the [VM.CachedValue] key that records that makeIteratorInterruptible has changed a
// prototype.
type interruptibleIteratorKey struct{ proto *goja.Object }

// makeArrayIteratorsInterruptible makes iteration over arrays, array-like objects and typed arrays interruptible.
func (vm *VM) makeArrayIteratorsInterruptible() {
	list := vm.rt.NewArray()
	if values, ok := goja.AssertFunction(jsval.OrUndefined(list.GetSymbol(goja.SymIterator))); ok {
		vm.makeIteratorInterruptible(jsval.Must(values(list)))
	}
}

// checkKeys runs before Array.prototype.keys, and makes array iterators interruptible if the receiver may be long.
// Other loops over a sparse array check for an interrupt when they read a missing element, but the keys iterator never
// reads elements.
func (vm *VM) checkKeys(_ string, call *goja.FunctionCall) {
	obj, ok := call.This.(*goja.Object)
	if !ok || !isPlainArray(obj) || obj.Get("length").ToInteger() > maxUninterruptedElements {
		vm.makeArrayIteratorsInterruptible()
	}
}

// isPlainArray reports whether obj is an array and not a proxy, so that reading its length runs no user code.
func isPlainArray(obj *goja.Object) bool {
	_, proxy := jsval.ProxyOf(obj)
	return !proxy && obj.ClassName() == "Array"
}

// interruptLongStringIteration makes string iterators interruptible once a script iterates over a long string.
func (vm *VM) interruptLongStringIteration(proto *goja.Object) error {
	original := jsval.NativeFunc(proto.GetSymbol(goja.SymIterator))
	fn := vm.NewFunction("[Symbol.iterator]", 0, func(call goja.FunctionCall) goja.Value {
		s := vm.coerceThis(&call)
		iterator := original(call)
		if s.Length() > maxUninterruptedElements {
			vm.makeIteratorInterruptible(iterator)
		}
		return iterator
	})
	return proto.DefineDataPropertySymbol(goja.SymIterator, fn, goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_FALSE)
}

// newIterator creates the global Iterator. Iterator.concat and Iterator.zip loop without running JavaScript, so they
// need explicit interrupt checks.
func newIterator(vm *VM) goja.Value {
	class := vm.builtin("Iterator")
	for _, name := range [...]string{"concat", "zip", "zipKeyed"} {
		fn := class.Get(name).(*goja.Object)
		original := jsval.NativeFunc(fn)
		_ = vm.defineMethod(class, name, int(fn.Get("length").ToInteger()), func(call goja.FunctionCall) goja.Value {
			helper := original(call)
			vm.makeIteratorInterruptible(helper)
			return helper
		})
	}
	return class
}

func isFunction(v goja.Value) bool {
	_, ok := goja.AssertFunction(jsval.OrUndefined(v))
	return ok
}
