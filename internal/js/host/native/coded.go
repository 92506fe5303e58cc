package native

import (
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Coded wraps a store error so that scripts see an Error with a code property, such as "not_found", and with a fields
// property if there are field errors.
func Coded(err error) error { return &coded{err} }

type coded struct{ error }

// Unwrap returns the store error.
func (e *coded) Unwrap() error { return e.error }

// Object returns the JavaScript error object, for js.VM.Error.
func (e *coded) Object(vm *js.VM) *goja.Object {
	obj, rt := vm.Error(e.error), vm.Runtime()
	_ = obj.Set("code", string(resource.CodeOf(e.error))) // Set cannot fail on these new objects
	if wrong := resource.FieldErrors(e.error); len(wrong) > 0 {
		fields := make([]any, len(wrong))
		for i, f := range wrong {
			field := rt.NewObject()
			_ = field.Set("field", f.Field)
			_ = field.Set("problem", f.Problem)
			if f.Value != "" {
				_ = field.Set("value", f.Value)
			}
			fields[i] = field
		}
		_ = obj.Set("fields", rt.NewArray(fields...))
	}
	return obj
}
