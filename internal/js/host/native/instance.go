package native

import (
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// dataSymbol is the symbol of a hidden property. On an instance of a subclass, the property holds the object with the
// Go data. On a prototype, it marks that [defineAccessors] has already run.
var dataSymbol = goja.NewSymbol("data") //nolint:gochecknoglobals // symbols are compared by identity, and never change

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
	defineAccessors(vm, proto, properties)
	setHiddenData(vm, call.This, obj)
	return call.This
}

func setHiddenData(vm *js.VM, obj *goja.Object, v goja.Value) {
	vm.Must(obj.DefineDataPropertySymbol(dataSymbol, v, goja.FLAG_FALSE, goja.FLAG_FALSE, goja.FLAG_FALSE))
}

// defineAccessors defines accessors on proto that forward the given properties to an instance's Go data. It does
// nothing if proto already has them.
func defineAccessors(vm *js.VM, proto *goja.Object, properties []string) {
	if proto.GetSymbol(dataSymbol) != nil {
		return
	}
	setHiddenData(vm, proto, goja.Null()) // marks proto as done

	for _, name := range properties {
		get := vm.NewFunction("get "+name, 0, func(call goja.FunctionCall) goja.Value {
			if obj := instanceData(call.This); obj != nil {
				if v := obj.Get(name); v != nil {
					return v
				}
			}
			return goja.Undefined()
		})
		set := vm.NewFunction("set "+name, 1, func(call goja.FunctionCall) goja.Value {
			if obj := instanceData(call.This); obj != nil && !obj.Set(name, call.Argument(0)) {
				vm.ThrowType("%s cannot be set", name)
			}
			return goja.Undefined()
		})
		const configurable, enumerable = goja.FLAG_TRUE, goja.FLAG_TRUE
		vm.Must(proto.DefineAccessorProperty(name, get, set, configurable, enumerable))
	}
}

// instanceData returns the Go data behind an instance of a class or subclass, or nil.
func instanceData(v goja.Value) goja.DynamicObject {
	obj, ok := v.(*goja.Object)
	if !ok {
		return nil
	}
	if data := js.InstanceData(obj); data != nil {
		return data
	}
	if hidden, ok := obj.GetSymbol(dataSymbol).(*goja.Object); ok {
		data, _ := hidden.Export().(goja.DynamicObject)
		return data
	}
	return nil
}
