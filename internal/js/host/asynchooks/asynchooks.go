// Package asynchooks is the Node.js module async_hooks, with AsyncLocalStorage and AsyncResource.
package asynchooks

import (
	_ "embed" // for go:embed

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

//go:embed asynchooks.js
var code string

// Module returns the module "async_hooks". Its classes are written in JavaScript, with three native helpers: get and
// set for the context that follows asynchronous code, and call for the sequence number of the running call on the VM.
func Module() js.Module {
	helpers := native.PassAsObject(
		native.Function("get", 0, getAsyncContext),
		native.Function("set", 1, setAsyncContext),
		native.Function("call", 0, callNumber),
	)
	script := native.NewScript("async_hooks", code, helpers)
	return js.Module{Name: "async_hooks", Exports: script.Exports("AsyncLocalStorage", "AsyncResource")}
}

func getAsyncContext(vm *js.VM, _ goja.FunctionCall) goja.Value {
	if v := vm.AsyncContext(); v != nil {
		return v
	}
	return goja.Undefined()
}

// setAsyncContext makes its argument the context, or clears the context if that is not an object.
func setAsyncContext(vm *js.VM, call goja.FunctionCall) goja.Value {
	if frame, ok := call.Argument(0).(*goja.Object); ok {
		vm.SetAsyncContext(frame)
	} else {
		vm.SetAsyncContext(nil)
	}
	return goja.Undefined()
}

func callNumber(vm *js.VM, _ goja.FunctionCall) goja.Value {
	return vm.Runtime().ToValue(vm.CallNumber())
}
