package native

import (
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// WithErrorCode wraps err so that scripts see an Error whose code property is [resource.CodeOf] of err, such as
// "not_found". If err reports invalid fields, the Error lists them in a fields property.
func WithErrorCode(err error) error { return &codedError{err} }

type codedError struct{ error }

// Unwrap returns the error that was passed to [WithErrorCode].
func (e *codedError) Unwrap() error { return e.error }

// Object returns the JavaScript error object, for js.VM.Error.
func (e *codedError) Object(vm *js.VM) *goja.Object {
	obj := vm.Error(e.error)
	rt := vm.Runtime()
	_ = obj.Set("code", string(resource.CodeOf(e.error))) // Set cannot fail on these new objects
	if fieldErrs := resource.FieldErrors(e.error); len(fieldErrs) > 0 {
		fields := make([]any, len(fieldErrs))
		for i, f := range fieldErrs {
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

var _ js.ObjectError = (*codedError)(nil)
