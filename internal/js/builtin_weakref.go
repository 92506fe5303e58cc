package js

import (
	"weak"

	"github.com/dop251/goja"
)

// weakRef is the Go state of a JavaScript WeakRef. It implements goja.DynamicObject with no properties.
type weakRef struct {
	target weak.Pointer[goja.Object]
	held   *goja.Object // keeps the target alive until the call ends, as ECMA-262 requires
}

func (*weakRef) Get(string) goja.Value       { return nil }
func (*weakRef) Set(string, goja.Value) bool { return false }
func (*weakRef) Has(string) bool             { return false }
func (*weakRef) Delete(string) bool          { return true }
func (*weakRef) Keys() []string              { return nil }

// keepAlive keeps target from being garbage collected until the running call ends.
func (vm *VM) keepAlive(ref *weakRef, target *goja.Object) {
	if ref.held == nil {
		ref.held = target
		vm.heldWeakRefs = append(vm.heldWeakRefs, ref)
	}
}

// releaseWeakRefs drops the strong references to WeakRef targets when a call ends.
func (vm *VM) releaseWeakRefs() {
	for _, ref := range vm.heldWeakRefs {
		ref.held = nil
	}
	vm.heldWeakRefs = nil
}

// newWeakRef creates the global WeakRef.
func newWeakRef(vm *VM) goja.Value {
	class := vm.rt.ToValue(func(call goja.ConstructorCall) *goja.Object {
		target, ok := call.Argument(0).(*goja.Object)
		if !ok {
			vm.ThrowType("WeakRef: target must be an object")
		}

		ref := &weakRef{target: weak.Make(target)}
		vm.keepAlive(ref, target)
		obj := vm.rt.NewDynamicObject(ref)
		_ = obj.SetPrototype(call.This.Prototype())
		return obj
	}).(*goja.Object)

	// The class and its prototype are new, ordinary objects, so the calls below cannot fail.
	const writable, configurable, enumerable = goja.FLAG_FALSE, goja.FLAG_TRUE, goja.FLAG_FALSE
	name := vm.rt.ToValue("WeakRef")
	_ = class.DefineDataProperty("name", name, writable, configurable, enumerable)
	proto := class.Get("prototype").(*goja.Object)
	_ = proto.DefineDataPropertySymbol(goja.SymToStringTag, name, writable, configurable, enumerable)
	_ = vm.defineMethod(proto, "deref", 0, vm.derefWeakRef)
	return class
}

// derefWeakRef implements WeakRef.prototype.deref.
func (vm *VM) derefWeakRef(call goja.FunctionCall) goja.Value {
	obj, _ := call.This.(*goja.Object)
	if obj == nil {
		vm.ThrowType("WeakRef.prototype.deref called on an incompatible receiver")
	}
	ref, ok := obj.Export().(*weakRef)
	if !ok {
		vm.ThrowType("WeakRef.prototype.deref called on an incompatible receiver")
	}

	target := ref.target.Value()
	if target == nil {
		return goja.Undefined()
	}
	vm.keepAlive(ref, target)
	return target
}

func newFinalizationRegistry(vm *VM) goja.Value {
	return vm.runPolyfill("finalization.js", goja.Undefined())
}
