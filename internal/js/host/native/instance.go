package native

import (
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// inner is the symbol of a hidden property. On an instance of a subclass, the property holds the object with the Go
// data. On a prototype, it marks that [inherit] has already defined the accessors.
var inner = goja.NewSymbol("data") //nolint:gochecknoglobals // symbols are compared by identity, and never change

// Instance returns the object for a JavaScript "new" expression. class is the constructor, data is the Go state behind
// the object, and properties names the properties that data provides.
//
// If a script extends the class, the instance is an ordinary object, so that assignments to the subclass's fields do
// not reach data. The object keeps data in a hidden property, and inherits accessors for the listed properties from the
// class's prototype.
func Instance(
	vm *js.VM, class *goja.Object, call goja.ConstructorCall, data goja.DynamicObject, properties []string,
) *goja.Object {
	if call.NewTarget == nil || call.NewTarget == class {
		return vm.NewInstance(data, call.This.Prototype())
	}
	obj := vm.Runtime().NewDynamicObject(data)
	proto, _ := class.Get("prototype").(*goja.Object)
	vm.Must(obj.SetPrototype(proto))
	inherit(vm, proto, properties)
	hide(vm, call.This, obj)
	return call.This
}

func hide(vm *js.VM, obj *goja.Object, v goja.Value) {
	vm.Must(obj.DefineDataPropertySymbol(inner, v, goja.FLAG_FALSE, goja.FLAG_FALSE, goja.FLAG_FALSE))
}

// inherit defines accessors on proto that forward the given properties to an instance's Go data. It does nothing if
// proto already has them.
func inherit(vm *js.VM, proto *goja.Object, properties []string) {
	if proto.GetSymbol(inner) != nil {
		return
	}
	hide(vm, proto, goja.Null())
	for _, name := range properties {
		get := vm.Func("get "+name, 0, func(call goja.FunctionCall) goja.Value {
			if obj := holder(call.This); obj != nil {
				if v := obj.Get(name); v != nil {
					return v
				}
			}
			return goja.Undefined()
		})
		set := vm.Func("set "+name, 1, func(call goja.FunctionCall) goja.Value {
			if obj := holder(call.This); obj != nil && !obj.Set(name, call.Argument(0)) {
				vm.ThrowType("%s cannot be set", name)
			}
			return goja.Undefined()
		})
		vm.Must(proto.DefineAccessorProperty(name, get, set, goja.FLAG_TRUE, goja.FLAG_TRUE))
	}
}

// holder returns the Go data behind an instance of a class or subclass, or nil.
func holder(v goja.Value) goja.DynamicObject {
	obj, ok := v.(*goja.Object)
	if !ok {
		return nil
	}
	if data := js.InstanceData(obj); data != nil {
		return data
	}
	if hidden, ok := obj.GetSymbol(inner).(*goja.Object); ok {
		data, _ := hidden.Export().(goja.DynamicObject)
		return data
	}
	return nil
}
