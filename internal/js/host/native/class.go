package native

import (
	"reflect"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// Class describes a class whose objects are Go data. C is what the package keeps per VM.
type Class[C any] struct {
	// Name of the class.
	Name string
	// Arity is the length that the constructor shows.
	Arity int
	// New makes the data of an object. It throws by panicking.
	New func(c C, call goja.ConstructorCall) goja.DynamicObject
	// Methods are those of the objects, Static those of the class itself.
	Methods, Static map[string]Method[C]
	// Properties are what the objects have of themselves, for those of subclasses.
	Properties []string
	// Iterator names the method that Symbol.iterator stands for; empty for none.
	Iterator string
}

// Made is a class on one VM.
type Made struct {
	// Constructor is what scripts know by the name of the class.
	Constructor *goja.Object
	proto       *goja.Object
	vm          *js.VM
}

// Make makes the class for a VM. The functions of its methods are made on first use.
func (class *Class[C]) Make(vm *js.VM, c C) *Made {
	rt := vm.Runtime()
	var ctor *goja.Object
	ctor = rt.ToValue(func(call goja.ConstructorCall) *goja.Object {
		return Instance(vm, ctor, call, class.New(c, call), class.Properties)
	}).(*goja.Object)
	proto, _ := ctor.Get("prototype").(*goja.Object)
	Define(vm, ctor, "name", rt.ToValue(class.Name))
	Define(vm, ctor, "length", rt.ToValue(class.Arity))
	for name, m := range class.Static {
		Define(vm, ctor, name, vm.Func(name, m.Arity, func(call goja.FunctionCall) goja.Value { return m.Call(c, call) }))
	}
	methods := Methods(vm, c, class.Methods)
	vm.Must(proto.SetPrototype(methods))
	symbol(vm, proto, goja.SymToStringTag, rt.ToValue(class.Name))
	if class.Iterator != "" {
		symbol(vm, proto, goja.SymIterator, methods.Get(class.Iterator))
	}
	return &Made{Constructor: ctor, proto: proto, vm: vm}
}

// Object makes an object of the class.
func (m *Made) Object(data goja.DynamicObject) *goja.Object {
	return m.vm.NewInstance(data, m.proto)
}

func symbol(vm *js.VM, obj *goja.Object, name *goja.Symbol, v goja.Value) {
	vm.Must(obj.DefineDataPropertySymbol(name, v, goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_FALSE))
}

// Data returns the Go data behind an object of a class, if v is one of type T.
func Data[T goja.DynamicObject](v goja.Value) (data T, ok bool) {
	if obj, isObject := v.(*goja.Object); isObject && obj.ExportType() == reflect.TypeFor[T]() {
		data, ok = obj.Export().(T)
	} else {
		data, ok = holder(v).(T)
	}
	return data, ok
}

// Methods returns an object for a prototype chain, whose methods are created on first use.
func Methods[C any](vm *js.VM, c C, table map[string]Method[C]) *goja.Object {
	return vm.Runtime().NewDynamicObject(&lazyMethods[C]{vm: vm, c: c, members: Members[C]{Table: table}})
}

// lazyMethods is the prototype of the prototype of a class: it has the methods
// that nothing has replaced.
type lazyMethods[C any] struct {
	vm      *js.VM
	c       C
	members Members[C]
}

// Get implements goja.DynamicObject.
func (l *lazyMethods[C]) Get(key string) goja.Value { return l.members.Get(l.vm, l.c, key) }

// Set implements goja.DynamicObject: methods are replaced in the prototype.
func (l *lazyMethods[C]) Set(string, goja.Value) bool { return false }

// Has implements goja.DynamicObject.
func (l *lazyMethods[C]) Has(key string) bool { return l.members.Has(key) }

// Delete implements goja.DynamicObject.
func (l *lazyMethods[C]) Delete(key string) bool { return !l.Has(key) }

// Keys implements goja.DynamicObject: methods of classes are not enumerable.
func (l *lazyMethods[C]) Keys() []string { return nil }

// Opaque is a goja.DynamicObject without properties. What embeds it can be handed
// through scripts, which learn nothing of it.
type Opaque struct{}

// Get implements goja.DynamicObject.
func (Opaque) Get(string) goja.Value { return nil }

// Set implements goja.DynamicObject.
func (Opaque) Set(string, goja.Value) bool { return false }

// Has implements goja.DynamicObject.
func (Opaque) Has(string) bool { return false }

// Delete implements goja.DynamicObject.
func (Opaque) Delete(string) bool { return true }

// Keys implements goja.DynamicObject.
func (Opaque) Keys() []string { return nil }

// IsObjectMember tells whether every object has a member of that name, from
// Object.prototype. Views over what clients send, who can choose any name, must not
// look for these among it: query.hasOwnProperty("a") would call a text.
func IsObjectMember(name string) bool {
	switch name {
	case "constructor", "hasOwnProperty", "isPrototypeOf", "propertyIsEnumerable", "toLocaleString", "toString", "valueOf",
		"__proto__", "__defineGetter__", "__defineSetter__", "__lookupGetter__", "__lookupSetter__":
		return true
	}
	return false
}
