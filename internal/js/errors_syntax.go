package js

import (
	"errors"

	"github.com/dop251/goja"
)

// ThrewSyntaxError reports whether err, the error of vm's last call, is an uncaught SyntaxError. It runs no script
// code, so it may be called after the call has ended.
func (vm *VM) ThrewSyntaxError(err error) bool {
	scriptErr, ok := errors.AsType[*Error](err)
	if !ok || vm.unusable {
		return false
	}

	thrown, ok := scriptErr.Value.(*goja.Object)
	if !ok || thrown.ClassName() != "Error" { // a Proxy would run its trap
		return false
	}
	return thrown.Prototype() == vm.realm.Original("SyntaxError").ToObject(vm.rt).Get("prototype")
}

// InvalidJSONError is a [SyntaxError] with the text that has caused it, which tells who is to blame.
type InvalidJSONError struct {
	Text string
	// FollowsIO is true if the call had started an asynchronous operation, such as a fetch, before it parsed the text.
	FollowsIO bool

	err error
}

// Error returns the message of the SyntaxError.
func (e *InvalidJSONError) Error() string { return e.err.Error() }

// Unwrap returns the SyntaxError.
func (e *InvalidJSONError) Unwrap() error { return e.err }

// ThrowInvalidJSON throws err, the error of parsing text, as an [InvalidJSONError]. It does not return.
func ThrowInvalidJSON(vm *VM, err error, text string) {
	vm.Throw(&InvalidJSONError{Text: text, FollowsIO: vm.loop.usedPending, err: err})
}
