package js

import (
	"reflect"

	"github.com/dop251/goja"
)

// StatusReceiver is a [goja.DynamicObject] whose property status is a number, and can also be called as a method.
type StatusReceiver interface {
	// WithStatusMethod returns an object on which status is the method.
	WithStatusMethod() *goja.Object
}

// statusReceiver returns the object on which to call x.status(…), where x is its argument. The compiler inserts it.
func statusReceiver(call goja.FunctionCall) goja.Value {
	obj, ok := call.Argument(0).(*goja.Object)
	// The type is checked first, because exporting an ordinary object would copy it.
	if ok && obj.ExportType() != nil && obj.ExportType().Implements(reflect.TypeFor[StatusReceiver]()) {
		return obj.Export().(StatusReceiver).WithStatusMethod()
	}
	return call.Argument(0)
}
