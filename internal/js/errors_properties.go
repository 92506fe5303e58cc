package js

import (
	"reflect"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// Property is a property of a thrown object.
type Property struct {
	Name string
	// Value is a Go string, or another primitive as a goja.Value. The ToValue method of any runtime accepts it.
	Value any
}

// Properties returns the thrown object's own enumerable properties that have primitive values. Unlike e.Value, they
// may be used on any VM, and at any time.
func (e *Error) Properties() []Property { return e.properties }

// Property returns the value of one of the [Error.Properties]. It returns nil if that is missing, undefined or null.
func (e *Error) Property(name string) any {
	for _, p := range e.properties {
		if p.Name == name && p.Value != goja.Undefined() && p.Value != goja.Null() {
			return p.Value
		}
	}
	return nil
}

// primitiveProperties reads the [Error.Properties] of a thrown value. It may run JavaScript.
func (vm *VM) primitiveProperties(thrown goja.Value) []Property {
	obj, ok := thrown.(*goja.Object)
	if !ok {
		return nil
	}
	// A thrown array or Buffer would have a property for each element.
	if t := obj.ExportType(); t != nil && t.Kind() == reflect.Slice {
		return nil
	}

	var properties []Property
	for _, name := range obj.Keys() {
		var value goja.Value
		exception := vm.rt.Try(func() { value = obj.Get(name) }) // a getter that throws must not lose the others
		if exception != nil || value == nil || jsval.IsObject(value) {
			continue
		}

		property := Property{Name: name, Value: value}
		if goja.IsString(value) {
			property.Value = value.String() // goja converts its strings lazily, so VMs cannot share one
		}
		properties = append(properties, property)
	}
	return properties
}
