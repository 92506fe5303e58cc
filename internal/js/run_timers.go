package js

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/dop251/goja"
	"go.uber.org/zap"
)

// timer is one setTimeout, setInterval or setImmediate.
type timer struct {
	id       int64
	due      time.Time
	delay    time.Duration // that the script has asked for
	interval time.Duration // repeat interval, or 0 for a timer that fires once
	fn       goja.Callable
	args     []goja.Value

	asyncContext    goja.Value // see [VM.AsyncContext]
	endsWithCall    bool       // whether the timer is canceled when its call ends
	fromEarlierCall bool       // whether the timer belongs to an earlier call
	heldBytes       int64      // size of the bodies read by the call that set the timer; fn may keep them in memory
}

// timerQueue is ordered by due time, and then by ID. Scripts have few timers, so a sorted slice is enough.
type timerQueue []timer

// timers holds the pending timers of a VM.
type timers struct {
	ofCurrentCall          timerQueue // set during the running call
	ofEarlierCalls         timerQueue // left by earlier calls
	earlierCallTimerHasRun bool       // whether a timer of an earlier call has run during this call
	areHeld                bool       // whether no timer may run; see Run.WaitWithoutTimers
	none                   timerQueue // always empty
	lastID                 int64
	clock                  *time.Timer // shared by all timers; created on first use
}

// maxTimers is how many timers a call may have at a time.
const maxTimers = 10000

// add sets a timer for the running script, and returns its ID. Outside a call, it does nothing and returns 0.
func (t *timers) add(vm *VM, entry timer) int64 {
	if !vm.inCall {
		return 0
	}
	if len(t.ofCurrentCall) >= maxTimers {
		vm.Throw(errTooManyTimers)
	}

	t.lastID++
	entry.id = t.lastID
	entry.asyncContext = vm.AsyncContext()
	// A timer that is set by work left from an earlier call belongs to that call too.
	entry.fromEarlierCall = vm.inEarlierCall && t.earlierCallTimerHasRun
	t.ofCurrentCall.insert(entry)
	return entry.id
}

func (q *timerQueue) insert(e timer) {
	i, _ := slices.BinarySearchFunc(*q, e, func(a, b timer) int {
		return cmp.Or(a.due.Compare(b.due), cmp.Compare(a.id, b.id))
	})
	*q = slices.Insert(*q, i, e)
}

func (t *timers) clear(id int64) {
	for _, q := range [...]*timerQueue{&t.ofCurrentCall, &t.ofEarlierCalls} {
		if i := slices.IndexFunc(*q, func(e timer) bool { return e.id == id }); i >= 0 {
			*q = slices.Delete(*q, i, i+1)
			return
		}
	}
}

func (q timerQueue) hasDue() bool { return len(q) > 0 && !q[0].due.After(time.Now()) }

// fire runs the first timer of q, and schedules it again if it is an interval. If a timer of an earlier call fails, the
// VM is not reused.
func (t *timers) fire(vm *VM, q *timerQueue) {
	entry := (*q)[0]
	*q = slices.Delete(*q, 0, 1)

	if entry.interval > 0 {
		next := entry
		next.due = time.Now().Add(entry.interval)
		q.insert(next)
	}

	vm.SetAsyncContext(entry.asyncContext)
	vm.inEarlierCall = entry.fromEarlierCall
	t.earlierCallTimerHasRun = t.earlierCallTimerHasRun || entry.fromEarlierCall
	_, err := vm.invoke(entry.fn, entry.args)
	if err != nil {
		vm.handleUncaught(err, "uncaught exception in a timer")
		if entry.fromEarlierCall {
			vm.mustNotReuse = true
			vm.pendingWarning = warnTimerIO
		}
	}

	// If the VM is unusable, the callback was interrupted, overflowed the stack or panicked. Run.recoverFromOldTimer
	// may still let the call continue, so cancel the timer to keep it from repeating. Leave vm.inEarlierCall set,
	// because that method needs to know whether the timer belongs to an earlier call.
	if vm.unusable {
		t.clear(entry.id)
		return
	}
	vm.inEarlierCall = false
}

// arm returns a channel that receives at the given time.
func (t *timers) arm(due time.Time) <-chan time.Time {
	d := time.Until(due)
	if t.clock == nil {
		t.clock = time.NewTimer(d)
	} else {
		t.clock.Reset(d)
	}
	return t.clock.C
}

// reset drops the timers of a call that has ended. Those in t.ofEarlierCalls remain.
func (t *timers) reset() {
	t.earlierCallTimerHasRun = false
	if len(t.ofCurrentCall) > 0 {
		clear(t.ofCurrentCall)
		t.ofCurrentCall = t.ofCurrentCall[:0]
	}
	if t.clock != nil {
		t.clock.Stop()
	}
}

// handleUncaught handles an error from a callback that the script does not await. An exception is only reported. An
// interrupt, a stack overflow or a Go panic fails the running call.
func (vm *VM) handleUncaught(err error, msg string) {
	e := vm.convertError(err, Throw)
	if vm.unusable {
		vm.run.fail(e)
		return
	}
	vm.reportUnawaitedWork(e)
	vm.Logger().Error(msg,
		zap.String("hook", vm.run.hook), zap.String("error", e.Message), zap.String("stack", e.Stack))
}

// runCompletion runs the callback of finished Go work. An exception in it fails the running call.
func (vm *VM) runCompletion(fn func()) {
	if !vm.prepareToProcessBodies() {
		vm.run.fail(vm.contextError(vm.callCtx))
		return
	}
	err := vm.runRecovering(fn)
	if err != nil {
		vm.run.fail(vm.convertError(err, Throw))
	}
}

// newTimer returns a function that creates setTimeout, setInterval or setImmediate. If hasDelay is true, the JavaScript
// function takes a delay in milliseconds as its second argument.
func newTimer(name string, hasDelay, repeat bool) func(*VM) goja.Value {
	return func(vm *VM) goja.Value {
		return vm.NewFunction(name, 1, func(call goja.FunctionCall) goja.Value {
			fn, ok := goja.AssertFunction(call.Argument(0))
			if !ok {
				vm.ThrowType("%s: the callback must be a function", name)
			}

			entry := timer{fn: fn, due: time.Now()}
			firstArg := 1 // the index of the first argument for the callback
			if hasDelay {
				entry.delay = delayToDuration(call.Argument(1))
				entry.due = entry.due.Add(entry.delay)
				firstArg = 2
				if repeat {
					entry.interval = max(entry.delay, time.Millisecond)
				}
			}

			if len(call.Arguments) > firstArg {
				entry.args = slices.Clone(call.Arguments[firstArg:])
			}
			return vm.rt.ToValue(vm.loop.timers.add(vm, entry))
		})
	}
}

// Sleep returns a promise that a timer fulfills after d.
func Sleep(vm *VM, d time.Duration) goja.Value {
	promise, resolve, _ := vm.rt.NewPromise()
	fulfill := func(goja.Value, ...goja.Value) (goja.Value, error) { return nil, resolve(goja.Undefined()) }
	vm.loop.timers.add(vm, timer{due: time.Now().Add(d), delay: d, fn: fulfill})
	return vm.rt.ToValue(promise)
}

// SetTimeoutWithinCall is like setTimeout, but the timer is always canceled when the running call ends, instead of
// being kept for later calls on the VM.
func SetTimeoutWithinCall(vm *VM, fn goja.Callable, delay goja.Value) {
	vm.loop.timers.add(vm, timer{fn: fn, due: time.Now().Add(delayToDuration(delay)), endsWithCall: true})
}

func newClearTimer(name string) func(*VM) goja.Value {
	return func(vm *VM) goja.Value {
		return vm.NewFunction(name, 1, func(call goja.FunctionCall) goja.Value {
			if v := call.Argument(0); goja.IsNumber(v) {
				vm.loop.timers.clear(v.ToInteger())
			}
			return goja.Undefined()
		})
	}
}

// delayToDuration converts a delay to a duration. NaN and negative values become 0.
func delayToDuration(v goja.Value) time.Duration {
	ms := v.ToFloat()
	if !(ms > 0) {
		return 0
	}
	return time.Duration(min(ms, math.MaxInt32) * float64(time.Millisecond))
}
