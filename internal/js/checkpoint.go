package js

import "github.com/dop251/goja"

// goja checks for interrupts only between instructions, so it cannot interrupt a loop in a native function: indexOf on
// an array of length four billion visits every index. Such loops either read missing elements or step an iterator, and
// both can be routed through a checkpoint.

// stopped is the panic value that unwinds a native function after an interrupt.
type stopped struct{ stack []goja.StackFrame }

func (*stopped) Error() string { return "interrupted" }

// checkpoint stops the script if the watchdog has interrupted it. Long-running native functions call it. It costs one
// atomic load.
func (vm *VM) checkpoint() {
	if vm.halt.Load() {
		panic(&stopped{vm.rt.CaptureCallStack(0, nil)})
	}
}

// native returns the Go function behind a goja built-in. Like all native functions, it throws by panicking.
func native(v goja.Value) func(goja.FunctionCall) goja.Value {
	return v.Export().(func(goja.FunctionCall) goja.Value)
}
