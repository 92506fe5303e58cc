// Package domexception implements DOMException, the error class of web standards. Scripts distinguish its instances by
// name, such as "AbortError". Other packages decide when to throw one.
package domexception

import (
	_ "embed"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// Global returns the global DOMException.
func Global() js.Global { return js.Global{Name: "DOMException", New: class} }

//go:embed domexception.js
var source string

var script = native.NewScript("DOMException", source, nil)

func class(vm *js.VM) goja.Value { return script.Object(vm) }

// Error is a Go error that scripts see as a DOMException. [js.VM.Throw] throws it and [js.Async] rejects with it.
type Error struct {
	name  string
	cause *js.FormattedError
}

// Errorf returns an Error with a formatted message and the given DOMException name, such as "OperationError".
func Errorf(name, format string, args ...any) *Error {
	return &Error{name: name, cause: js.Errorf(format, args...)}
}

// Error returns the message.
func (e *Error) Error() string { return e.cause.Error() }

// Unwrap returns the cause, which holds the message and its format.
func (e *Error) Unwrap() error { return e.cause }

// Name returns the DOMException name, such as "OperationError".
func (e *Error) Name() string { return e.name }

// Object converts e to a JavaScript DOMException.
func (e *Error) Object(vm *js.VM) *goja.Object { return New(vm, e.name, e.Error()) }

// New returns a new DOMException.
func New(vm *js.VM, name, message string) *goja.Object {
	obj, err := vm.Runtime().New(class(vm), vm.Runtime().ToValue(message), vm.Runtime().ToValue(name))
	vm.Must(err)
	return obj
}

// Throw throws a new DOMException. It does not return.
func Throw(vm *js.VM, name, format string, args ...any) {
	vm.Throw(Errorf(name, format, args...))
}

var (
	_ js.ObjectError = (*Error)(nil)
	_ js.NamedError  = (*Error)(nil)
)
