package js

import (
	"fmt"

	"github.com/dop251/goja"
)

// maxArguments is how many arguments a function can be given as an array.
const maxArguments = 1_000_000

// arrayMethods are those that look at every index below the length of what they
// are called on, be it an array or not. On arrays, holes stop them.
var arrayMethods = map[string]bool{
	"concat": true, "copyWithin": true, "every": true, "fill": true, "filter": true, "find": true, "findIndex": true,
	"findLast": true, "findLastIndex": true, "flatMap": true, "forEach": true, "includes": true, "indexOf": true,
	"lastIndexOf": true, "map": true, "reduce": true, "reduceRight": true, "reverse": true, "shift": true,
	"slice": true, "some": true, "splice": true, "toLocaleString": true, "unshift": true,
	"entries": true, "keys": true, "values": true,
}

// checkCall limits what functions can be called on by way of Function.prototype.
func (vm *VM) checkCall(_ string, call *goja.FunctionCall) {
	vm.checkReceiver(call.This, call.Argument(0))
}

// checkApply also limits what they can be called with.
func (vm *VM) checkApply(name string, call *goja.FunctionCall) {
	vm.checkCall(name, call)
	vm.checkArguments(call.Argument(1))
}

// newReflect makes Reflect, which can do the same.
func newReflect(vm *VM) goja.Value {
	obj := vm.builtin("Reflect")
	_ = vm.limitDepth(obj, "apply", func(_ string, call *goja.FunctionCall) {
		vm.checkReceiver(call.Argument(0), call.Argument(1))
		vm.checkArguments(call.Argument(2))
	})
	_ = vm.limit(obj, "setPrototypeOf", func(_ string, call *goja.FunctionCall) { vm.checkPrototype(call.Argument(1)) })
	_ = vm.limit(obj, "ownKeys", vm.revealAll)
	_ = vm.limit(obj, "getOwnPropertyDescriptor", vm.revealOne)
	_ = vm.skipCurtain(obj, "getPrototypeOf")
	_ = vm.limit(obj, "construct", func(_ string, call *goja.FunctionCall) { vm.checkArguments(call.Argument(1)) })
	return obj
}

// checkArguments refuses lists of arguments that are too long.
func (vm *VM) checkArguments(list goja.Value) {
	if obj, ok := list.(*goja.Object); ok {
		if n := obj.Get("length"); n != nil && n.ToFloat() > maxArguments {
			vm.Throw(&RangeError{fmt.Sprintf("more than %d arguments", maxArguments)})
		}
	}
}

// checkReceiver refuses to call a method of arrays on something that is no array
// and says that it has too many elements.
func (vm *VM) checkReceiver(fn, this goja.Value) {
	obj, ok := this.(*goja.Object)
	if !ok || obj.ClassName() == "Array" {
		return
	}
	if f, ok := fn.(*goja.Object); ok {
		if name := f.Get("name"); name != nil && arrayMethods[name.String()] {
			vm.capLength(name.String(), obj)
		}
	}
}

func newProxy(vm *VM) goja.Value {
	if err := vm.capPrototypes(); err != nil {
		panic(err) // goja has changed
	}
	return vm.builtin("Proxy")
}

// capPrototypes keeps proxies out of the prototypes of objects that exist
// already. A proxy whose target or handler inherits from it would look up a
// property without end, and without any script in between.
func (vm *VM) capPrototypes() error {
	object := vm.builtin("Object")
	proto := object.Get("prototype").(*goja.Object)
	describe := native(object.Get("getOwnPropertyDescriptor"))
	accessor := describe(goja.FunctionCall{Arguments: []goja.Value{proto, vm.rt.ToValue("__proto__")}}).(*goja.Object)
	if err := vm.limit(accessor, "set", func(_ string, call *goja.FunctionCall) { vm.checkPrototype(call.Argument(0)) }); err != nil {
		return err
	}
	return proto.DefineAccessorProperty("__proto__", accessor.Get("get"), accessor.Get("set"), goja.FLAG_TRUE, goja.FLAG_FALSE)
}

// checkPrototype refuses prototypes that are proxies or inherit from one.
func (vm *VM) checkPrototype(v goja.Value) {
	for obj, _ := v.(*goja.Object); obj != nil; obj = obj.Prototype() {
		if obj.ExportType() == proxyType {
			vm.ThrowType("cannot set a proxy as the prototype of an existing object")
		}
	}
}
