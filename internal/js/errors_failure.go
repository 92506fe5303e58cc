package js

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// fail ends the run with e, and returns r.
func (r *Run) fail(e *Error) *Run {
	e.Module = cmp.Or(e.Module, r.vm.prog.entryName)
	e.Hook = r.hook
	r.value = nil
	r.err = e
	r.done = true
	return r
}

// goPanicError wraps a Go panic.
type goPanicError struct {
	value any
	stack []byte
}

func (p *goPanicError) Error() string { return fmt.Sprint("panic: ", p.value) }

// panicError turns a recovered panic into an error.
func panicError(x any) error {
	switch x := x.(type) {
	case *goja.InterruptedError:
		return x
	case *goja.StackOverflowError:
		return x
	case *goja.Exception:
		return x
	case *interruptError:
		return x
	}
	return &goPanicError{x, debug.Stack()}
}

// convertPanic is like [VM.convertError], but converts a recovered panic. It runs no JavaScript.
func (vm *VM) convertPanic(x any) *Error {
	err := panicError(x)
	if ex, ok := errors.AsType[*goja.Exception](err); ok {
		e := &Error{Kind: Throw, Message: "exception", Value: ex.Value()}
		vm.setErrorPosition(e, ex.Stack())
		return e
	}
	return vm.convertError(err, Throw)
}

// convertError converts an error from goja to an *Error. An exception gets the given kind. After an interrupt, a stack
// overflow or a Go panic, it also marks the VM as unusable, because it cannot safely run again.
func (vm *VM) convertError(err error, kind Kind) *Error {
	var (
		scriptErr          *Error
		goPanic            *goPanicError
		interrupted        *goja.InterruptedError
		builtinInterrupted *interruptError
		overflow           *goja.StackOverflowError
		exception          *goja.Exception
	)

	switch {
	case errors.As(err, &interrupted):
		return vm.interruptError(vm.takeInterruptKind(), interrupted.Stack())
	case errors.As(err, &builtinInterrupted):
		return vm.interruptError(vm.takeInterruptKind(), builtinInterrupted.stack)
	case errors.As(err, &overflow):
		vm.unusable = true
		e := &Error{Kind: Stack, Message: fmt.Sprintf("exceeded the call stack limit of %d", vm.limits.Stack)}
		vm.setErrorPosition(e, overflow.Stack())
		return e
	case errors.As(err, &goPanic):
		vm.unusable = true
		cause, _ := goPanic.value.(error)
		return &Error{Kind: Panic, Message: goPanic.Error(), Stack: string(goPanic.stack), Err: cause}
	case errors.As(err, &exception):
		return vm.thrownError(exception.Value(), exception.Stack(), kind)
	case errors.As(err, &scriptErr):
		return scriptErr
	}

	return &Error{Kind: kind, Message: err.Error(), Err: err}
}

// takeInterruptKind returns why the watchdog has interrupted the running script. Only leaveScript reveals that, and
// enterScript follows because the script must still count as running.
func (vm *VM) takeInterruptKind() Kind {
	kind := vm.watchdogSlot.leaveScript()
	vm.watchdogSlot.enterScript()
	return kind
}

// interruptError returns the error for an interrupt of the given kind. It marks the VM as unusable. The watchdog's slot
// has the configured limits, and its methods cpuLimit and heapLimit add the allowances for bodies and streams.
func (vm *VM) interruptError(kind Kind, stack []goja.StackFrame) *Error {
	vm.unusable = true
	e := &Error{Kind: kind}
	switch kind {
	case CPU:
		e.Message = fmt.Sprintf("exceeded the CPU limit of %s", vm.watchdogSlot.baseCPULimit)
		if vm.watchdogSlot.cpuLimit() > vm.watchdogSlot.baseCPULimit {
			e.Message += fmt.Sprintf(", raised to %s for a large body or a stream", vm.watchdogSlot.cpuLimit())
		}
		if vm.exceededMatchLimit != "" {
			e.Message = "a regular expression match exceeded " + vm.exceededMatchLimit
		}
	case Heap:
		e.Message = fmt.Sprintf("exceeded the heap limit of %d MiB", vm.limits.Heap>>20)
		if vm.watchdogSlot.heapLimit() > vm.watchdogSlot.baseHeapLimit {
			e.Message += fmt.Sprintf(", raised to %d MiB for a large body", vm.watchdogSlot.heapLimit()>>20)
		}
	case Busy: // the process is short of memory
		growth := vm.watchdogSlot.heapGrowth
		e.Message = fmt.Sprintf(
			"stopped under memory pressure: the heap grew by %d MiB, at least %d MiB of it while this script ran",
			(growth.peak-growth.base)>>20,
			growth.charged>>20,
		)
		if vm.watchdogSlot.isForNode {
			vm.watchdogSlot.describeStopForNode(e)
		}
		if vm.callCtx != nil && contextKind(vm.callCtx) == Busy { // the call gave up waiting for memory
			e.Err = context.Cause(vm.callCtx)
			e.Message = e.Err.Error()
		}
	case Timeout:
		e.Message = vm.timeoutMessage()
		e.awaited = vm.waits.describe() // the script may have resumed just before its time was up
	case Cancelled:
		e.Message = "canceled by the caller"
		e.Err = context.Canceled
		e.awaited = vm.waits.describe() // the script may have been about to wait
	default:
		e.Kind = Cancelled
		e.Message = "interrupted"
	}

	vm.setErrorPosition(e, stack)
	return e
}

// contextKind classifies why ctx is done: overload, a timeout or cancellation by the caller.
func contextKind(ctx context.Context) Kind {
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, errNoMemory), errors.Is(cause, errNoPermit), errors.Is(cause, memory.ErrShort),
		errors.Is(cause, errTaskEvicted), errors.Is(cause, ErrGaveWay):
		return Busy
	case errors.Is(cause, context.DeadlineExceeded), errors.Is(ctx.Err(), context.DeadlineExceeded):
		return Timeout
	}
	return Cancelled
}

// contextError is like the package-level function contextError, but mentions Limits.Timeout if that is what has
// expired.
func (vm *VM) contextError(ctx context.Context) *Error {
	e := contextError(ctx)
	if e.Kind == Timeout && ctx == vm.callCtx && vm.ctx.Err() == nil { // the caller's own deadline has not passed
		e.Message = vm.timeoutMessage()
	}
	if e.Kind != Busy { // clients often leave before the timeout
		e.awaited = vm.waits.describe()
	}
	return e
}

func (vm *VM) timeoutMessage() string { return fmt.Sprintf("took longer than %s", vm.limits.Timeout) }

// contextError returns the error of a call that ends because ctx is done.
func contextError(ctx context.Context) *Error {
	switch contextKind(ctx) {
	case Busy:
		return &Error{Kind: Busy, Message: context.Cause(ctx).Error(), Err: context.Cause(ctx)}
	case Timeout:
		return &Error{Kind: Timeout, Message: "deadline exceeded", Err: context.Cause(ctx)}
	}
	return &Error{Kind: Cancelled, Message: "canceled by the caller", Err: context.Cause(ctx)}
}

// trackRejection keeps vm.rejected up to date. goja calls it when p is rejected without a handler, and again if a
// handler is added later.
func (vm *VM) trackRejection(p *goja.Promise, op goja.PromiseRejectionOperation) {
	if op == goja.PromiseRejectionReject {
		vm.rejected = append(vm.rejected, p)
		return
	}
	vm.markHandled(p)
}

// markHandled removes p from the list of unhandled rejections.
func (vm *VM) markHandled(p *goja.Promise) {
	if i := slices.Index(vm.rejected, p); i >= 0 {
		vm.rejected = slices.Delete(vm.rejected, i, i+1)
	}
}

// TakeUnhandledRejections returns up to ten unhandled promise rejections of this call, and clears the list. [Run.End]
// logs the rejections that are still listed when the call ends.
func (r *Run) TakeUnhandledRejections() []*Error {
	vm := r.vm
	if len(vm.rejected) == 0 {
		return nil
	}

	// Describing the reason of a rejection can run JavaScript, so the watchdog must enforce the limits.
	vm.watchdogSlot.enterScript()
	var rejections []*Error
	const maxReturned = 10
	for _, p := range vm.rejected[:min(len(vm.rejected), maxReturned)] {
		if vm.unusable {
			break
		}
		// vm.thrownError recovers from any panic itself.
		rejections = append(rejections, vm.thrownError(p.Result(), nil, Reject))
	}

	clear(vm.rejected)
	vm.rejected = vm.rejected[:0]
	if interruptKind := vm.watchdogSlot.leaveScript(); interruptKind != 0 { // reading a reason exceeded a limit
		vm.unusable = true
	}
	return rejections
}
