package builtin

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
func (r *Realm) keepAlive(ref *weakRef, target *goja.Object) {
	if ref.held == nil {
		ref.held = target
		r.heldWeakRefs = append(r.heldWeakRefs, ref)
	}
}

// ReleaseWeakRefs drops the strong references to WeakRef targets when a call ends.
func (r *Realm) ReleaseWeakRefs() {
	if r.heldWeakRefs == nil {
		return
	}

	for _, ref := range r.heldWeakRefs {
		ref.held = nil
	}
	r.heldWeakRefs = nil
}

// newWeakRef creates the global WeakRef.
func newWeakRef(r *Realm) goja.Value {
	class := r.rt.ToValue(func(call goja.ConstructorCall) *goja.Object {
		target, ok := call.Argument(0).(*goja.Object)
		if !ok {
			r.host.ThrowType("WeakRef: target must be an object")
		}

		ref := &weakRef{target: weak.Make(target)}
		r.keepAlive(ref, target)
		obj := r.rt.NewDynamicObject(ref)
		_ = obj.SetPrototype(call.This.Prototype())
		return obj
	}).(*goja.Object)

	// The class and its prototype are new, ordinary objects, so the calls below cannot fail.
	const writable, configurable, enumerable = goja.FLAG_FALSE, goja.FLAG_TRUE, goja.FLAG_FALSE
	name := r.rt.ToValue("WeakRef")
	_ = class.DefineDataProperty("name", name, writable, configurable, enumerable)
	proto := class.Get("prototype").(*goja.Object)
	_ = proto.DefineDataPropertySymbol(goja.SymToStringTag, name, writable, configurable, enumerable)
	_ = r.defineMethod(proto, "deref", 0, r.derefWeakRef)
	return class
}

// derefWeakRef implements WeakRef.prototype.deref.
func (r *Realm) derefWeakRef(call goja.FunctionCall) goja.Value {
	obj, _ := call.This.(*goja.Object)
	if obj == nil {
		r.host.ThrowType("WeakRef.prototype.deref called on an incompatible receiver")
	}
	ref, ok := obj.Export().(*weakRef)
	if !ok {
		r.host.ThrowType("WeakRef.prototype.deref called on an incompatible receiver")
	}

	target := ref.target.Value()
	if target == nil {
		return goja.Undefined()
	}
	r.keepAlive(ref, target)
	return target
}

func newFinalizationRegistry(r *Realm) goja.Value {
	return r.runPolyfill("finalization.js", goja.Undefined())
}
