package native

import (
	"reflect"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// Class describes a JavaScript class whose instances are backed by Go data. C is the type of the per-VM state that is
// passed to New and to every method.
type Class[C any] struct {
	// Name is the name of the class.
	Name string
	// Arity is the constructor's length property.
	Arity int
	// New implements the constructor: it returns the Go data behind a new instance. It throws by panicking.
	New func(c C, call goja.ConstructorCall) goja.DynamicObject
	// Methods holds the instance methods. Static holds the static methods.
	Methods, Static map[string]Method[C]
	// Properties names the properties that the Go data provides. Instances of subclasses reach them through accessors;
	// see [Instance].
	Properties []string
	// Iterator names the method to use as Symbol.iterator, or is empty.
	Iterator string
}

// VMClass is the JavaScript class that [Class.Make] has created on one VM.
type VMClass struct {
	// Constructor is the class's constructor function.
	Constructor *goja.Object
	proto       *goja.Object
	vm          *js.VM
}

// Make instantiates the class on a VM. Its methods are created on first use.
func (class *Class[C]) Make(vm *js.VM, state C) *VMClass {
	rt := vm.Runtime()
	var ctor *goja.Object
	ctor = rt.ToValue(func(call goja.ConstructorCall) *goja.Object {
		return Instance(vm, ctor, call, class.New(state, call), class.Properties)
	}).(*goja.Object)

	proto, _ := ctor.Get("prototype").(*goja.Object)
	DefineMember(vm, ctor, "name", rt.ToValue(class.Name))
	DefineMember(vm, ctor, "length", rt.ToValue(class.Arity))
	for name, m := range class.Static {
		DefineMember(vm, ctor, name, m.newFunction(vm, state, name))
	}

	methods := LazyMethods(vm, state, class.Methods)
	vm.Must(proto.SetPrototype(methods))
	defineSymbol(vm, proto, goja.SymToStringTag, rt.ToValue(class.Name))
	if class.Iterator != "" {
		defineSymbol(vm, proto, goja.SymIterator, methods.Get(class.Iterator))
	}
	return &VMClass{Constructor: ctor, proto: proto, vm: vm}
}

// Prototype returns the prototype of the instances.
func (m *VMClass) Prototype() *goja.Object { return m.proto }

// NewInstance returns a new instance backed by data.
func (m *VMClass) NewInstance(data goja.DynamicObject) *goja.Object {
	return m.vm.NewInstance(data, m.proto)
}

func defineSymbol(vm *js.VM, obj *goja.Object, name *goja.Symbol, v goja.Value) {
	vm.Must(obj.DefineDataPropertySymbol(name, v, goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_FALSE))
}

// GoData returns the Go data behind the instance v, if it has type T.
func GoData[T goja.DynamicObject](v goja.Value) (data T, ok bool) {
	if obj, isObject := v.(*goja.Object); isObject && obj.ExportType() == reflect.TypeFor[T]() {
		data, ok = obj.Export().(T)
	} else {
		data, ok = instanceData(v).(T)
	}
	return data, ok
}

// LazyMethods returns a prototype object that provides the methods in table. Each method is created on first use.
func LazyMethods[C any](vm *js.VM, c C, table map[string]Method[C]) *goja.Object {
	return vm.Runtime().NewDynamicObject(&lazyMethods[C]{vm: vm, c: c, members: Members[C]{Table: table}})
}

// lazyMethods is an object that creates a class's methods on first use. The class's prototype inherits from it, so a
// script can override a method by assigning to that prototype.
type lazyMethods[C any] struct {
	vm      *js.VM
	c       C
	members Members[C]
}

// Get implements goja.DynamicObject.
func (l *lazyMethods[C]) Get(key string) goja.Value { return l.members.Get(l.vm, l.c, key) }

// Set implements goja.DynamicObject. It always fails; scripts override methods on the class's prototype instead.
func (l *lazyMethods[C]) Set(string, goja.Value) bool { return false }

// Has implements goja.DynamicObject.
func (l *lazyMethods[C]) Has(key string) bool { return l.members.Has(key) }

// Delete implements goja.DynamicObject.
func (l *lazyMethods[C]) Delete(key string) bool { return !l.Has(key) }

// Keys implements goja.DynamicObject: methods of classes are not enumerable.
func (l *lazyMethods[C]) Keys() []string { return nil }

// Opaque is a goja.DynamicObject without properties. A type that embeds it can be passed through scripts without
// exposing anything.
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

// IsObjectMember reports whether name is a member of Object.prototype. Objects that expose client data must not let
// that data shadow these members. Otherwise, a query parameter named hasOwnProperty would break
// query.hasOwnProperty("a").
func IsObjectMember(name string) bool {
	switch name {
	case "constructor", "hasOwnProperty", "isPrototypeOf", "propertyIsEnumerable", "toLocaleString", "toString",
		"valueOf", "__proto__", "__defineGetter__", "__defineSetter__", "__lookupGetter__", "__lookupSetter__":
		return true
	}
	return false
}
