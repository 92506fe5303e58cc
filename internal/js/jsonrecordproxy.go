package js

import (
	"reflect"
	"strings"
	"unicode/utf8"

	"github.com/dop251/goja"
)

// Scripts see a record as a proxy whose target is a dynamic object. Reading, deleting and listing need no trap. A
// dynamic object cannot be frozen or have accessors or symbols, so the traps for such operations first turn the target
// into an ordinary object.

func (r *record) newProxy() goja.Value {
	r.traps = goja.ProxyTrapConfig{
		DefineProperty: defineInRecord, // assignments arrive here too
		DefinePropertySym: func(target *goja.Object, key *goja.Symbol, d goja.PropertyDescriptor) bool {
			return makeOrdinary(target).define(target, key, d)
		},
		PreventExtensions: func(target *goja.Object) bool {
			return makeOrdinary(target).reflector().preventExtensions.call(target).ToBoolean()
		},
		SetPrototypeOf: func(target, prototype *goja.Object) bool {
			makeOrdinary(target)
			return target.SetPrototype(prototype) == nil
		},
		Apply: func(*goja.Object, goja.Value, []goja.Value) goja.Value { return nil }, // see lazyTraps
	}
	rt := r.vm.rt
	return rt.ToValue(rt.NewProxy(rt.NewDynamicObject(r), &r.traps))
}

var recordType = reflect.TypeFor[*record]()

// recordOf returns the record behind v, or nil.
func recordOf(v goja.Value) *record {
	obj, ok := v.(*goja.Object)
	if !ok {
		return nil
	}
	p, ok := proxyOf(obj)
	if !ok || p.Target() == nil || p.Target().ExportType() != recordType {
		return nil
	}
	return p.Target().Export().(*record)
}

// makeOrdinary turns the target of a record's proxy into an ordinary object, removes the traps, and returns the VM. A
// goja.Object is only a handle, and no script can reach this one, so it can be overwritten.
func makeOrdinary(target *goja.Object) *VM {
	r := target.Export().(*record)
	vm := r.vm
	obj := vm.rt.CreateObject(nil)
	// A script can make any number of copies, so only the first conversion of a text is exempt from the CPU limit.
	vm.jsonWork(r.src.free, func() { r.copyTo(obj) })
	r.src.free = false
	_ = obj.SetPrototype(vm.json.objectPrototype)
	*target = *obj
	*r = record{traps: goja.ProxyTrapConfig{Apply: r.traps.Apply}}
	return vm
}

func defineInRecord(target *goja.Object, key string, d goja.PropertyDescriptor) bool {
	if d.Value != nil && d.Writable == d.Enumerable && d.Writable == d.Configurable {
		r := target.Export().(*record)
		assigns := d.Writable == goja.FLAG_TRUE || d.Writable == goja.FLAG_NOT_SET && r.Has(key)
		if assigns && r.Set(key, d.Value) {
			return true
		}
	}
	vm := makeOrdinary(target)
	if strings.ContainsRune(key, utf8.RuneError) {
		vm.defineOnLookup(target, d)
		return true
	}
	return vm.define(target, vm.rt.ToValue(key), d)
}

// defineOnLookup defines a property whose key may have lost a lone surrogate, because Go traps receive keys as UTF-8.
// ECMA-262 requires a proxy to look the property up in its target right after the trap. For that one lookup, the target
// becomes a JavaScript proxy, whose trap does receive the exact key.
func (vm *VM) defineOnLookup(target *goja.Object, d goja.PropertyDescriptor) {
	ordinary, handler := *target, vm.rt.CreateObject(nil)
	_ = handler.Set("getOwnPropertyDescriptor", func(call goja.FunctionCall) goja.Value {
		*target = ordinary
		vm.define(target, call.Argument(1), d)
		return vm.reflect("getOwnPropertyDescriptor", target, call.Argument(1))
	})
	proxy, err := vm.rt.New(vm.builtin("Proxy"), &ordinary, handler)
	vm.Must(err)
	*target = *proxy
}

// listing wraps Object.keys, Object.values or Object.entries, which are slow on a proxy, with a shortcut for records.
// element returns the result's element for the key with index i.
func listing(name string, element func(r *record, i int) any) builtinLimit {
	return builtinLimit{name, func(vm *VM, o *goja.Object, name string) error {
		original := native(o.Get(name))
		return vm.method(o, name, 1, func(call goja.FunctionCall) goja.Value {
			r := recordOf(call.Argument(0))
			if r == nil {
				vm.checkText(name, &call)
				return original(call)
			}
			list := make([]any, len(r.shape.keys))
			for i := range list {
				list[i] = element(r, i)
			}
			return vm.rt.NewArray(list...)
		})
	}}
}
