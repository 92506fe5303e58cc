package dgate

import (
	"errors"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// maxRetries is the largest number of attempts that a script may pass to retry.
const maxRetries = 10000

// retrier holds the state of retry(n, fn), which calls fn(0), fn(1), … up to n times and returns the first truthy
// result. If no attempt succeeds, retry rethrows the last attempt's exception, or returns null if that attempt did not
// throw. If fn returns a promise, retry also returns a promise.
type retrier struct {
	vm            *js.VM
	attempts      int
	next          int // the number of the next attempt
	callback      goja.Callable
	lastException goja.Value // the last attempt's exception, or nil
}

// retry implements retry(n, fn); see [retrier].
func retry(vm *js.VM, call goja.FunctionCall) goja.Value {
	n := call.Argument(0).ToFloat()
	if n != float64(int(n)) || n < 1 || n > maxRetries {
		vm.ThrowType("retry: expected a number of attempts from 1 to %d, got %s", maxRetries, call.Argument(0))
	}

	r := &retrier{vm: vm, attempts: int(n), callback: native.RequireFunction(vm, "retry", call.Argument(1))}
	v := r.run()
	switch {
	case v == nil: // the last attempt has thrown
		panic(r.lastException)
	case native.IsPromise(v):
		return r.continueAsync(v)
	}
	return v
}

// run makes the remaining attempts and returns the first truthy result, which may be a promise. If no attempt succeeds,
// run returns Go's nil if the last attempt threw, and JavaScript's null otherwise.
func (r *retrier) run() goja.Value {
	for r.next < r.attempts {
		attempt := r.next
		r.next++
		if v := r.try(attempt); native.Truthy(v) {
			return v
		}
	}

	if r.lastException != nil {
		return nil
	}
	return goja.Null()
}

// try makes attempt i and returns the result of r.callback. If that throws, try saves the exception in r.lastException
// and returns nil.
func (r *retrier) try(i int) goja.Value {
	v, err := r.callback(goja.Undefined(), r.vm.Runtime().ToValue(i))
	r.lastException = nil
	if err == nil {
		return v
	}

	var thrown *goja.Exception
	if !errors.As(err, &thrown) {
		panic(err) // the VM was interrupted, for example by a timeout, so the script must stop
	}
	r.lastException = thrown.Value()
	return nil
}

// continueAsync continues the retries after an attempt has returned firstPromise. It returns a promise of the final
// result.
func (r *retrier) continueAsync(firstPromise goja.Value) goja.Value {
	promise, resolve, reject := r.vm.NewPromise()
	var onFulfilled, onRejected *goja.Object

	// handleResult acts on a result of r.run, which is nil if the last attempt has thrown.
	handleResult := func(v goja.Value) {
		switch {
		case v == nil:
			reject(r.lastException)
		case native.IsPromise(v):
			then := native.RequireFunction(r.vm, "retry", v.(*goja.Object).Get("then"))
			native.Invoke(then, v, onFulfilled, onRejected)
		default:
			resolve(v)
		}
	}

	// Both callbacks are anonymous and take one argument. Unless the attempt has succeeded, they make the next ones.
	onFulfilled = r.vm.NewFunction("", 1, func(call goja.FunctionCall) goja.Value {
		if v := call.Argument(0); v.ToBoolean() {
			resolve(v)
		} else {
			r.lastException = nil
			handleResult(r.run())
		}
		return goja.Undefined()
	})
	onRejected = r.vm.NewFunction("", 1, func(call goja.FunctionCall) goja.Value {
		r.lastException = call.Argument(0)
		handleResult(r.run())
		return goja.Undefined()
	})

	handleResult(firstPromise)
	return promise
}
