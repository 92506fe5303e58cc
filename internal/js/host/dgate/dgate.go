// Package dgate implements the module "dgate": fail, sleep, asyncSleep and retry. It also re-exports the "dgate/…"
// modules of other packages, as dgate.http and so on.
package dgate

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// Module returns the module "dgate". It re-exports each of the given modules whose name starts with "dgate/": for
// example, "dgate/http" becomes the export http. extra lists additional exports.
func Module(modules []js.Module, extra ...js.Export) js.Module {
	exports := append(slices.Clip(extra),
		native.Function("fail", 1, fail),
		native.Function("sleep", 1, sleep),
		native.Function("asyncSleep", 1, asyncSleep),
		native.Function("retry", 2, retry),
	)

	for _, m := range modules {
		if name, ok := strings.CutPrefix(m.Name, "dgate/"); ok {
			exports = append(exports, js.Export{
				Name: name, New: func(vm *js.VM) goja.Value { return vm.NewLazyObject(m.Exports) },
			})
		}
	}
	return js.Module{Name: "dgate", Exports: exports}
}

// failure is the error that the script function fail() throws. Scripts see it as a GoError, which is goja's
// class for errors from Go.
type failure string

func (f failure) Error() string { return string(f) }

// Object converts f to the GoError object that the script catches.
func (f failure) Object(vm *js.VM) *goja.Object {
	obj, err := vm.Runtime().New(vm.Runtime().Get("GoError"), vm.Runtime().ToValue(string(f)))
	vm.Must(err)
	return obj
}

// fail implements fail(message), which throws a GoError.
func fail(vm *js.VM, call goja.FunctionCall) goja.Value {
	vm.Throw(failure(cmp.Or(native.StringOrEmpty(call.Argument(0)), "failed")))
	return nil
}

// pause waits for d, or returns an error if ctx is done first.
func pause(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// sleep blocks the script for the given duration.
func sleep(vm *js.VM, call goja.FunctionCall) goja.Value {
	d := native.DurationArg(vm, "sleep", call.Argument(0))
	ctx := vm.Context()
	var err error
	vm.RunBlocking(func() { err = pause(ctx, d) })
	vm.Must(err)
	return goja.Undefined()
}

// asyncSleep returns a promise that is fulfilled after the given duration.
func asyncSleep(vm *js.VM, call goja.FunctionCall) goja.Value {
	d := native.DurationArg(vm, "asyncSleep", call.Argument(0))
	// js.Sleep uses a timer. A timer below one millisecond could fire without the script ever yielding, so such short
	// sleeps wait on a goroutine instead.
	if d >= time.Millisecond {
		return js.Sleep(vm, d)
	}
	return js.Async(vm,
		func(ctx context.Context) (struct{}, error) { return struct{}{}, pause(ctx, d) },
		func(*js.VM, struct{}) goja.Value { return goja.Undefined() })
}

var _ js.ObjectError = failure("")
