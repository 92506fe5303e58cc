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
	return thrown.Prototype() == vm.builtin("SyntaxError").ToObject(vm.rt).Get("prototype")
}
