package builtin

import (
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// A built-in that consumes an iterator can be interrupted only if the iterator's next method calls
// Realm.stopIfInterrupted. Wrapping that method slows down iteration, because goja then allocates a result object per
// element.
//
// Most iterators need no wrapper: a dense array ends quickly, and reading a hole in a sparse array already calls
// Realm.stopIfInterrupted. The wrapper is therefore installed only after a script creates an iterator that yields many
// elements from little memory.

// maxUninterruptedElements is the maximum number of elements that a built-in may read from an iterator without checking
// for an interrupt.
const maxUninterruptedElements = 1 << 16

// makeIteratorInterruptible makes the iterator's next method check for interrupts. It changes the prototype, so it
// affects all iterators of the same class.
func (r *Realm) makeIteratorInterruptible(iterator goja.Value) {
	obj, ok := iterator.(*goja.Object)
	if !ok || obj.Prototype() == nil {
		return
	}

	proto := obj.Prototype()
	if r.interruptibleIterators[proto] {
		return
	}
	if isFunction(proto.Get("next")) {
		_ = r.addCheckToMethod(proto, "next", func(string, *goja.FunctionCall) { r.stopIfInterrupted() })
	}

	if r.interruptibleIterators == nil {
		r.interruptibleIterators = map[*goja.Object]bool{}
	}
	r.interruptibleIterators[proto] = true
}

// makeArrayIteratorsInterruptible makes iteration over arrays, array-like objects and typed arrays interruptible.
func (r *Realm) makeArrayIteratorsInterruptible() {
	list := r.rt.NewArray()
	if values, ok := goja.AssertFunction(jsval.OrUndefined(list.GetSymbol(goja.SymIterator))); ok {
		r.makeIteratorInterruptible(jsval.Must(values(list)))
	}
}

// checkKeys runs before Array.prototype.keys, and makes array iterators interruptible if the receiver may be long.
// Other loops over a sparse array check for an interrupt when they read a missing element, but the keys iterator never
// reads elements.
func (r *Realm) checkKeys(_ string, call *goja.FunctionCall) {
	obj, ok := call.This.(*goja.Object)
	if !ok || !isPlainArray(obj) || obj.Get("length").ToInteger() > maxUninterruptedElements {
		r.makeArrayIteratorsInterruptible()
	}
}

// isPlainArray reports whether obj is an array and not a proxy, so that reading its length runs no user code.
func isPlainArray(obj *goja.Object) bool {
	_, proxy := jsval.ProxyOf(obj)
	return !proxy && obj.ClassName() == "Array"
}

// interruptLongStringIteration makes string iterators interruptible once a script iterates over a long string.
func (r *Realm) interruptLongStringIteration(proto *goja.Object) error {
	original := jsval.NativeFunc(proto.GetSymbol(goja.SymIterator))
	fn := r.newFunction("[Symbol.iterator]", 0, func(call goja.FunctionCall) goja.Value {
		s := r.coerceThis(&call)
		iterator := original(call)
		if s.Length() > maxUninterruptedElements {
			r.makeIteratorInterruptible(iterator)
		}
		return iterator
	})
	return proto.DefineDataPropertySymbol(goja.SymIterator, fn, goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_FALSE)
}

// newIterator creates the global Iterator. Iterator.concat and Iterator.zip loop without running JavaScript, so they
// need explicit interrupt checks.
func newIterator(r *Realm) goja.Value {
	class := r.Original("Iterator")
	for _, name := range [...]string{"concat", "zip", "zipKeyed"} {
		fn := class.Get(name).(*goja.Object)
		original := jsval.NativeFunc(fn)
		_ = r.defineMethod(class, name, int(fn.Get("length").ToInteger()), func(call goja.FunctionCall) goja.Value {
			helper := original(call)
			r.makeIteratorInterruptible(helper)
			return helper
		})
	}
	return class
}

func isFunction(v goja.Value) bool {
	_, ok := goja.AssertFunction(jsval.OrUndefined(v))
	return ok
}
