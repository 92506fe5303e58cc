package js

import "github.com/dop251/goja"

// goja checks for interrupts only between JavaScript instructions, so it cannot stop a loop inside a built-in. For
// example, indexOf on a sparse array of length four billion visits every index. Such loops either read missing elements
// or advance an iterator. This package intercepts both operations and calls VM.stopIfInterrupted, which checks for an
// interrupt.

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
