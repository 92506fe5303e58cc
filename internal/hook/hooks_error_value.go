package hook

import (
	"errors"
	"net"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// StatusCause is an error that knows the status that the client would receive for it. Package script implements it for
// the causes that it passes to errorHandler. The value of any other Go error has no status property.
type StatusCause interface {
	error
	HTTPStatus() int
}

// causeValue converts cause to the JavaScript value that errorHandler gets as its second argument. That has a status
// property, unless it is the very value that the script has created and thrown.
func (f *frame) causeValue(cause error) goja.Value {
	scriptErr, isFromScript := errors.AsType[*js.Error](cause)
	if !isFromScript {
		obj := f.vm.Error(errors.New(causeText(cause)))
		f.setErrorStatus(obj, cause)
		return obj
	}

	value := scriptErr.Value
	isMadeByGateway := scriptErr.Err != nil // as the error of a failed fetch is

	// A thrown value is valid only on its own VM.
	if value == nil || scriptErr != f.scope.lastHookErr || f.vm != f.scope.lastHookErrVM {
		value = f.rebuildError(scriptErr)
		isMadeByGateway = true
	}

	if obj, ok := value.(*goja.Object); ok && isMadeByGateway && scriptErr.Property("status") == nil {
		f.setErrorStatus(obj, cause)
	}
	return value
}

// rebuildError returns an Error with the name, the message and the primitive properties of a script's error.
func (f *frame) rebuildError(scriptErr *js.Error) *goja.Object {
	name, message := nameAndMessage(scriptErr)
	obj := f.vm.Error(errors.New(message))
	if name != "Error" {
		f.setErrorProperty(obj, "name", name)
	}

	for _, property := range scriptErr.Properties() {
		f.setErrorProperty(obj, property.Name, property.Value)
	}
	return obj
}

// nameAndMessage splits the text of a script's error, such as "TypeError: …". The default name is "Error".
func nameAndMessage(scriptErr *js.Error) (name, message string) {
	name, message, hasPrefix := strings.Cut(scriptErr.Message, ": ")
	isUsualName := strings.HasSuffix(name, "Error") && !strings.ContainsAny(name, " \t")
	if hasPrefix && (isUsualName || scriptErr.Property("name") == name) {
		return name, message
	}
	return "Error", scriptErr.Message
}

// setErrorStatus gives obj the status that the client would receive, if cause is a [StatusCause].
func (f *frame) setErrorStatus(obj *goja.Object, cause error) {
	if statusErr, ok := errors.AsType[StatusCause](cause); ok {
		f.setErrorProperty(obj, "status", statusErr.HTTPStatus())
	}
}

// setErrorProperty defines a property of an error. An assignment could run a setter, and no limits apply here.
func (f *frame) setErrorProperty(obj *goja.Object, name string, value any) {
	const writable, configurable, enumerable = goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_TRUE
	// This fails only if the script has frozen the error.
	_ = obj.DefineDataProperty(name, f.vm.Runtime().ToValue(value), writable, configurable, enumerable)
}

// causeText returns the message of an error that does not come from a script. If cause wraps a [net.OpError], it
// returns only that error's message.
func causeText(cause error) string {
	if op, ok := errors.AsType[*net.OpError](cause); ok {
		return op.Error()
	}
	if cause == nil {
		return "unknown error"
	}
	return cause.Error()
}
