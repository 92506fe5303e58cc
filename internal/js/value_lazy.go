package js

import (
	"slices"

	"github.com/dop251/goja"
)

// lazyObject is an object whose properties are created on first read.
type lazyObject struct {
	vm      *VM
	exports []Export
	values  map[string]goja.Value // created or assigned so far; nil marks a deleted property
}

// NewLazyObject returns an object with a property for each export, created on first use.
func (vm *VM) NewLazyObject(exports []Export) *goja.Object {
	return vm.rt.NewDynamicObject(&lazyObject{vm: vm, exports: exports})
}

func (o *lazyObject) Get(key string) goja.Value {
	if v, ok := o.values[key]; ok {
		return v
	}
	for i := range o.exports {
		if o.exports[i].Name == key {
			v := o.exports[i].New(o.vm)
			o.Set(key, v)
			return v
		}
	}
	return nil
}

func (o *lazyObject) Set(key string, v goja.Value) bool {
	if o.values == nil {
		o.values = map[string]goja.Value{}
	}
	o.values[key] = v
	return true
}

func (o *lazyObject) Has(key string) bool {
	if v, ok := o.values[key]; ok {
		return v != nil
	}
	return o.declares(key)
}

func (o *lazyObject) Delete(key string) bool {
	if o.Has(key) {
		o.Set(key, nil)
	}
	return true
}

func (o *lazyObject) Keys() []string {
	var keys []string
	for i := range o.exports {
		if o.Has(o.exports[i].Name) {
			keys = append(keys, o.exports[i].Name)
		}
	}
	for key, v := range o.values {
		if v != nil && !o.declares(key) {
			keys = append(keys, key)
		}
	}
	return keys
}

func (o *lazyObject) declares(key string) bool {
	return slices.ContainsFunc(o.exports, func(x Export) bool { return x.Name == key })
}

// hostModules is the [VM.CachedValue] key under which host module objects are cached.
type hostModules struct{}

// hostExport implements a bundle's imports of host modules. Its JavaScript arguments are the module name and the export
// name. Without an export name, it returns the whole module object.
func (vm *VM) hostExport(call goja.FunctionCall) goja.Value {
	name := call.Argument(0).String()
	m := vm.engine.modules[name]
	if m == nil {
		vm.ThrowType("module %q not found", name)
	}

	cache := vm.CachedValue(hostModules{}, func(*VM) any { return map[string]*goja.Object{} }).(map[string]*goja.Object)
	obj := cache[name]
	if obj == nil {
		obj = vm.NewLazyObject(m.Exports)
		cache[name] = obj
	}

	if len(call.Arguments) < 2 {
		return obj
	}
	if v := obj.Get(call.Arguments[1].String()); v != nil {
		return v
	}
	return goja.Undefined()
}
