// Package abort implements AbortController and AbortSignal, and the parts of Event and EventTarget that they need:
// events do not bubble. The classes are written in JavaScript and loaded on first use. Go code can listen to signals.
package abort

import (
	"context"
	_ "embed" // for go:embed

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/domexception"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

//go:embed abort.js
var code string

var script = native.NewScript("AbortSignal", code, native.PassAsObject(
	native.Function("setTimeout", 2, func(vm *js.VM, call goja.FunctionCall) goja.Value {
		js.SetTimeoutWithinCall(vm, native.RequireFunction(vm, "setTimeout", call.Argument(0)), call.Argument(1))
		return goja.Undefined()
	}),
	native.Function("retire", 0, func(vm *js.VM, _ goja.FunctionCall) goja.Value {
		js.DiscardAfterUse(vm)
		return goja.Undefined()
	}),
	native.Function("exception", 2, func(vm *js.VM, call goja.FunctionCall) goja.Value {
		return domexception.New(vm, call.Argument(0).String(), call.Argument(1).String())
	}),
	native.Function("call", 0, func(vm *js.VM, _ goja.FunctionCall) goja.Value {
		return vm.Runtime().ToValue(vm.CallNumber())
	}),
))

// Globals returns AbortController, AbortSignal and the event classes.
func Globals() []js.Global {
	return script.Exports("AbortController", "AbortSignal", "CustomEvent", "Event", "EventTarget")
}

// New returns an AbortSignal that has no controller. Only [Abort] can abort it.
func New(vm *js.VM) *goja.Object { return script.Call(vm, "create").ToObject(vm.Runtime()) }

// Abort aborts a signal with an AbortError as the reason.
func Abort(vm *js.VM, signal *goja.Object) { script.Call(vm, "abort", signal) }

// Signal returns v as an AbortSignal, or throws a TypeError. The parameter "what" is the prefix of the error message.
func Signal(vm *js.VM, what string, v goja.Value) *goja.Object {
	if script.Is(vm, "is", v) {
		return v.ToObject(vm.Runtime())
	}
	vm.ThrowType("%s: signal must be an AbortSignal, got %s", what, native.TypeName(v))
	return nil
}

// Aborted reports whether a signal has been aborted, and returns the reason.
func Aborted(signal *goja.Object) (reason goja.Value, aborted bool) {
	if !native.Truthy(signal.Get("aborted")) {
		return nil, false
	}
	return signal.Get("reason"), true
}

// HasListeners reports whether aborting signal would run a listener of the script, also through AbortSignal.any. Those
// of [Listen] do not count.
func HasListeners(vm *js.VM, signal *goja.Object) bool {
	return script.Call(vm, "hasListeners", signal).ToBoolean()
}

// Listen registers fn to run on the VM's goroutine if signal is aborted during the current hook call. The listener
// expires when ctx is done, and is removed the next time that a listener is added to signal.
func Listen(ctx context.Context, vm *js.VM, signal *goja.Object, fn func(reason goja.Value)) {
	listener := vm.NewFunction("abort", 1, func(call goja.FunctionCall) goja.Value {
		fn(call.Argument(0))
		return goja.Undefined()
	})
	isExpired := vm.NewFunction("over", 0, func(goja.FunctionCall) goja.Value {
		return vm.Runtime().ToValue(ctx.Err() != nil)
	})
	script.Call(vm, "listen", signal, listener, isExpired)
}
