package js

import "github.com/dop251/goja"

// Wrapping an iterator's next method with a checkpoint makes iteration interruptible, but also slower, because goja
// then allocates a result per element. Most iterators need no wrapper: a dense array ends quickly, and the holes of a
// sparse array already trigger a checkpoint. So next is wrapped only after a script creates an iterator that is very
// long relative to its memory use.

// shortIteration is the most elements that a built-in may read from an iterator without a checkpoint.
const shortIteration = 1 << 16

// watchIterator adds a checkpoint to every step of an iterator, and of all others of its class.
func (vm *VM) watchIterator(iterator goja.Value) {
	obj, ok := iterator.(*goja.Object)
	if !ok || obj.Prototype() == nil {
		return
	}
	proto := obj.Prototype()
	vm.Value(watchedIterators{proto}, func(*VM) any {
		if !isFunction(proto.Get("next")) {
			return nil
		}
		return vm.limit(proto, "next", func(string, *goja.FunctionCall) { vm.checkpoint() })
	})
}

// watchedIterators is the key in VM.Value that marks a prototype of iterators as watched.
type watchedIterators struct{ proto *goja.Object }

// watchArrayIterators adds checkpoints to the iterators of arrays, array-like objects and typed arrays.
func (vm *VM) watchArrayIterators() {
	list := vm.rt.NewArray()
	if values, ok := goja.AssertFunction(orUndefined(list.GetSymbol(goja.SymIterator))); ok {
		vm.watchIterator(must(values(list)))
	}
}

// checkKeys adds checkpoints to array iterators if Array.prototype.keys may yield many keys. That iterator reads no
// elements, so array holes do not trigger a checkpoint.
func (vm *VM) checkKeys(_ string, call *goja.FunctionCall) {
	if obj, ok := call.This.(*goja.Object); !ok || !isPlainArray(obj) || obj.Get("length").ToInteger() > shortIteration {
		vm.watchArrayIterators()
	}
}

// isPlainArray reports whether obj is an array and not a proxy, so that reading its length runs no user code.
func isPlainArray(obj *goja.Object) bool {
	_, proxy := proxyOf(obj)
	return !proxy && obj.ClassName() == "Array"
}

// capStringIterator adds checkpoints to string iterators once a script iterates over a long string.
func (vm *VM) capStringIterator(proto *goja.Object) error {
	original := native(proto.GetSymbol(goja.SymIterator))
	fn := vm.Func("[Symbol.iterator]", 0, func(call goja.FunctionCall) goja.Value {
		s := vm.subject(&call)
		iterator := original(call)
		if s.Length() > shortIteration {
			vm.watchIterator(iterator)
		}
		return iterator
	})
	return proto.DefineDataPropertySymbol(goja.SymIterator, fn, goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_FALSE)
}

// newIterator creates Iterator. Its concat and zip helpers iterate without running JavaScript, so they need
// checkpoints.
func newIterator(vm *VM) goja.Value {
	class := vm.builtin("Iterator")
	for _, name := range [...]string{"concat", "zip", "zipKeyed"} {
		fn := class.Get(name).(*goja.Object)
		original := native(fn)
		_ = vm.method(class, name, int(fn.Get("length").ToInteger()), func(call goja.FunctionCall) goja.Value {
			helper := original(call)
			vm.watchIterator(helper)
			return helper
		})
	}
	return class
}

func isFunction(v goja.Value) bool {
	_, ok := goja.AssertFunction(orUndefined(v))
	return ok
}
