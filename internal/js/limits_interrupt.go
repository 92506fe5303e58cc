package js

import "github.com/dop251/goja"

// interruptError is the panic value that unwinds a native function after an interrupt.
type interruptError struct{ stack []goja.StackFrame }

func (*interruptError) Error() string { return "interrupted" }

// stopIfInterrupted stops the script if the watchdog has interrupted it. Long-running native functions call it. It
// costs one atomic load.
func (vm *VM) stopIfInterrupted() {
	if vm.interrupted.Load() {
		panic(&interruptError{vm.rt.CaptureCallStack(0, nil)})
	}
}
