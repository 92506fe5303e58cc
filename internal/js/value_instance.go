package js

import (
	"reflect"
	"slices"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// instance lets scripts add properties to an object that is backed by Go data. Frameworks add symbol keys, property
// descriptors and private fields to objects such as Request and URL, but goja's dynamic objects reject all of these.
// Scripts therefore get a proxy with an instance as its target. The proxy reads from the Go data, and stores added
// properties in a separate, ordinary object.
type instance struct {
	data       goja.DynamicObject
	vm         *VM
	proxy      *goja.Object
	added      *goja.Object    // holds the added properties; created on demand, inherits from the proxy target
	addedNames map[string]bool // string keys of the added properties, which shadow the Go data
}

// instanceTraps is the [VM.CachedValue] key of the proxy traps that all instances on a VM share.
type instanceTraps struct{}

// NewInstance returns an object that exposes the properties of data. Scripts can add more properties. A new property is
// stored separately only if data.Set does not accept it.
func (vm *VM) NewInstance(data goja.DynamicObject, proto *goja.Object) *goja.Object {
	i := &instance{data: data, vm: vm}
	target := vm.rt.NewDynamicObject(i)
	vm.Must(target.SetPrototype(proto))

	traps := vm.CachedValue(instanceTraps{}, newInstanceTraps).(*goja.ProxyTrapConfig)
	i.proxy = vm.rt.ToValue(vm.rt.NewProxy(target, traps)).(*goja.Object)
	return i.proxy
}

// InstanceData returns the data passed to NewInstance for obj, or nil.
func InstanceData(obj *goja.Object) goja.DynamicObject {
	p, ok := jsval.ProxyOf(obj)
	if !ok || p.Target() == nil || p.Target().ExportType() != reflect.TypeFor[*instance]() {
		return nil
	}
	return instanceOf(p.Target()).data
}

func instanceOf(target *goja.Object) *instance { return target.Export().(*instance) }

// callReflect calls the named function of JavaScript's Reflect object.
func (vm *VM) callReflect(name string, args ...goja.Value) goja.Value {
	return jsval.NativeFunc(vm.realm.Original("Reflect").Get(name))(goja.FunctionCall{Arguments: args})
}

// Freeze calls Object.freeze, and returns v.
func (vm *VM) Freeze(v goja.Value) goja.Value {
	return jsval.NativeFunc(vm.realm.Original("Object").Get("freeze"))(goja.FunctionCall{Arguments: []goja.Value{v}})
}

// lookupStart returns the object at which a property lookup on the target of an instance begins: the one that holds the
// properties added by scripts, which inherits from target, or target itself if none were added.
func lookupStart(target *goja.Object) *goja.Object {
	if own := instanceOf(target).added; own != nil {
		return own
	}
	return target
}

// newInstanceTraps creates the *goja.ProxyTrapConfig that all instances on a VM share.
func newInstanceTraps(vm *VM) any {
	return &goja.ProxyTrapConfig{
		Set: func(target *goja.Object, key string, v, receiver goja.Value) bool {
			// A property of the Go data is assigned there, unless the script has redefined it.
			if i := instanceOf(target); receiver == i.proxy && !i.addedNames[key] && i.data.Has(key) {
				return i.data.Set(key, v)
			}
			return vm.callReflect("set", lookupStart(target), vm.rt.ToValue(key), v, receiver).ToBoolean()
		},
		DefineProperty: func(target *goja.Object, key string, d goja.PropertyDescriptor) bool {
			return instanceOf(target).defineString(target, key, d)
		},
		DefinePropertySym: func(target *goja.Object, key *goja.Symbol, d goja.PropertyDescriptor) bool {
			return instanceOf(target).define(target, key, d)
		},
		GetSym: func(target *goja.Object, key *goja.Symbol, receiver goja.Value) goja.Value {
			return vm.callReflect("get", lookupStart(target), key, receiver)
		},
		SetSym: func(target *goja.Object, key *goja.Symbol, v, receiver goja.Value) bool {
			return vm.callReflect("set", lookupStart(target), key, v, receiver).ToBoolean()
		},
		HasSym: func(target *goja.Object, key *goja.Symbol) bool {
			return vm.callReflect("has", lookupStart(target), key).ToBoolean()
		},
		DeletePropertySym: func(target *goja.Object, key *goja.Symbol) bool {
			return lookupStart(target).DeleteSymbol(key) == nil
		},
		GetOwnPropertyDescriptorSym: func(target *goja.Object, key *goja.Symbol) goja.PropertyDescriptor {
			d, ok := vm.callReflect("getOwnPropertyDescriptor", lookupStart(target), key).(*goja.Object)
			if !ok {
				return goja.PropertyDescriptor{}
			}
			return goja.PropertyDescriptor{
				Value:        d.Get("value"),
				Getter:       d.Get("get"),
				Setter:       d.Get("set"),
				Writable:     flagOf(d.Get("writable")),
				Enumerable:   flagOf(d.Get("enumerable")),
				Configurable: goja.FLAG_TRUE, // a proxy must report a property as configurable if its target lacks it
			}
		},
	}
}

func flagOf(v goja.Value) goja.Flag {
	if v == nil {
		return goja.FLAG_NOT_SET
	}
	return goja.ToFlag(v.ToBoolean())
}

// defineString defines a property with a string key. It also handles assignments to new properties.
func (i *instance) defineString(target *goja.Object, key string, d goja.PropertyDescriptor) bool {
	isPlainAssignment := d.Writable.Bool() && d.Enumerable.Bool() && d.Configurable.Bool() && d.Value != nil
	assignsNewProperty := isPlainAssignment && !i.addedNames[key] && !i.data.Has(key)
	if assignsNewProperty && i.data.Set(key, d.Value) {
		return true
	}

	if !i.define(target, i.vm.rt.ToValue(key), d) {
		return false
	}
	i.addedNames[key] = true
	return true
}

// define stores a property in i.added, and reports whether that succeeded.
func (i *instance) define(target *goja.Object, key goja.Value, d goja.PropertyDescriptor) bool {
	if i.added == nil {
		i.added = i.vm.rt.CreateObject(target)
		i.addedNames = map[string]bool{}
	}
	descriptor := i.vm.descriptorObject(d)
	return i.vm.callReflect("defineProperty", i.added, key, descriptor).ToBoolean()
}

// descriptorObject converts a property descriptor to the object that Reflect.defineProperty takes.
func (vm *VM) descriptorObject(d goja.PropertyDescriptor) *goja.Object {
	descriptor := vm.rt.CreateObject(nil)
	values := map[string]goja.Value{"value": d.Value, "get": d.Getter, "set": d.Setter}
	for name, v := range values {
		if v != nil {
			vm.Must(descriptor.Set(name, v))
		}
	}

	flags := map[string]goja.Flag{"writable": d.Writable, "enumerable": d.Enumerable, "configurable": d.Configurable}
	for name, flag := range flags {
		if flag != goja.FLAG_NOT_SET {
			vm.Must(descriptor.Set(name, flag.Bool()))
		}
	}
	return descriptor
}

// Get implements goja.DynamicObject.
func (i *instance) Get(key string) goja.Value {
	if i.addedNames[key] {
		return i.vm.callReflect("get", i.added, i.vm.rt.ToValue(key), i.proxy)
	}
	return i.data.Get(key)
}

// Set implements goja.DynamicObject. It always fails, because the proxy traps from newInstanceTraps handle assignments.
func (i *instance) Set(string, goja.Value) bool { return false }

// Has implements goja.DynamicObject.
func (i *instance) Has(key string) bool { return i.addedNames[key] || i.data.Has(key) }

// Delete implements goja.DynamicObject.
func (i *instance) Delete(key string) bool {
	if !i.addedNames[key] {
		return i.data.Delete(key)
	}
	if i.added.Delete(key) != nil {
		return false
	}
	delete(i.addedNames, key)
	return true
}

// Keys implements goja.DynamicObject.
func (i *instance) Keys() []string {
	keys := i.data.Keys()
	if len(i.addedNames) == 0 {
		return keys
	}
	added := slices.DeleteFunc(i.added.Keys(), i.data.Has)
	return slices.Concat(keys, added)
}
