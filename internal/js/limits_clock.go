package js

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// catchTime is how long a call may go on after its timeout has rejected its operations.
const catchTime = time.Second

// callClock enforces Limits.Timeout for one call. Its methods may be called from any goroutine.
//
// It pauses while the call waits for its own client or service; see [Wait]. The watchdog limits what the script
// computes in the meantime. A call that lasts beyond the timeout in this way is overdue, and gives way to others; see
// [evictables].
//
// When the time is up, the pending operations are rejected, and the script gets catchTime to handle that. If there are
// none, or that time is up too, the call is canceled.
type callClock struct {
	vm     *VM
	loans  *routeLoans // nil for top-level code
	call   context.Context
	cancel context.CancelCauseFunc

	waits      atomic.Pointer[Waits]  // nil until the call has any
	bodies     atomic.Pointer[Bodies] // likewise
	operations atomic.Int32           // how many are pending
	isPaused   atomic.Bool            // written under mu
	hasExpired atomic.Bool            // whether operations have ever been rejected

	mu        sync.Mutex
	timer     *time.Timer // pauses do not touch it until the call is overdue
	began     time.Time   // or restarted
	left      time.Duration
	leftAt    time.Time // when left was right
	ownWaits  int
	holds     int        // reasons to count even those waits
	overdue   *evictable // nil unless the call is overdue
	isInCatch bool       // left is the rest of catchTime

	operationCtx     context.Context // nil until an operation needs it
	cancelOperations context.CancelCauseFunc
}

// startClock starts the clock of the running call.
func (vm *VM) startClock() *callClock {
	now := time.Now()
	c := &callClock{
		vm:     vm,
		loans:  vm.borrowerLoans,
		call:   vm.callCtx,
		cancel: vm.cancel,
		began:  now,
		left:   vm.limits.Timeout,
		leftAt: now,
	}

	c.mu.Lock() // the timer may fire before it has been assigned
	defer c.mu.Unlock()
	c.timer = time.AfterFunc(c.left, c.onTimer)
	return c
}

// stop releases the clock. The call's context must already be canceled.
func (c *callClock) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.timer.Stop()
	c.endOverdue()
}

// restart gives the call its whole timeout again.
func (c *callClock) restart() {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.began = time.Now()
	c.left = c.vm.limits.Timeout
	c.leftAt = c.began
	c.isInCatch = false
	c.endOverdue()
	c.timer.Reset(c.left)
}

// deadline returns when the time is up, unless the clock is paused or restarted before that.
func (c *callClock) deadline() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.updateLeft()
	return c.leftAt.Add(c.left)
}

func (c *callClock) endOverdue() {
	if c.overdue != nil {
		c.vm.engine.evictables.remove(c.overdue)
		c.overdue = nil
	}
}

// pause stops the clock until resume is called. Pauses may overlap.
func (c *callClock) pause()  { c.add(&c.ownWaits, 1) }
func (c *callClock) resume() { c.add(&c.ownWaits, -1) }

// hold keeps the clock running, despite any pause, until release is called.
func (c *callClock) hold()    { c.add(&c.holds, 1) }
func (c *callClock) release() { c.add(&c.holds, -1) }

// add changes one of the counters that decide whether the clock is paused.
func (c *callClock) add(counter *int, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()

	*counter += n
	isPaused := c.ownWaits > 0 && c.holds == 0
	if isPaused == c.isPaused.Load() {
		return
	}

	c.updateLeft()
	c.isPaused.Store(isPaused)
	if c.overdue != nil && !isPaused {
		c.timer.Reset(c.left)
	}
}

// updateLeft charges the time since it was last called, unless the clock is paused. c.mu must be held.
func (c *callClock) updateLeft() {
	now := time.Now()
	if !c.isPaused.Load() {
		c.left -= now.Sub(c.leftAt)
	}
	c.leftAt = now
}

// onTimer runs whenever the time may be up.
func (c *callClock) onTimer() {
	isUp, cancelOperations := c.check()
	switch {
	case cancelOperations != nil:
		waits := c.waits.Load()
		waits.cancelAll(&expiredError{timeout: c.vm.limits.Timeout, awaited: waits.describe()}, cancelOperations)
	case isUp:
		c.endCall(context.DeadlineExceeded)
	}
}

// check reports whether the time is up. If the script gets to catch that, it also returns the function that cancels
// its operations. While the call goes on, the timer is set again, now or when the pause ends.
func (c *callClock) check() (isUp bool, cancelOperations context.CancelCauseFunc) {
	c.mu.Lock()
	defer c.mu.Unlock()

	wasRestarted := time.Since(c.began) < c.vm.limits.Timeout // just as the timer fired
	if wasRestarted || c.call.Err() != nil {
		return false, nil
	}

	if c.overdue == nil {
		c.overdue = &evictable{holder: overdueCall{c}, vm: c.vm, loans: c.loans, since: time.Now()}
		c.vm.engine.evictables.add(c.overdue)
	}

	c.updateLeft()
	if c.left > 0 {
		if !c.isPaused.Load() {
			c.timer.Reset(c.left)
		}
		return false, nil
	}
	if c.isInCatch || c.operationCtx == nil || c.operations.Load() == 0 {
		return true, nil
	}

	c.hasExpired.Store(true)
	c.isInCatch = true
	c.left = catchTime
	c.timer.Reset(c.left)

	c.operationCtx = nil // later operations get a new one
	return true, c.cancelOperations
}

// endCall cancels the call, and those of its waits that do not watch its context.
func (c *callClock) endCall(cause error) { c.waits.Load().cancelAll(cause, c.cancel) }

// beginOperation returns the context for an asynchronous operation, which must call endOperation with its result.
func (c *callClock) beginOperation() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.operationCtx == nil {
		c.operationCtx, c.cancelOperations = context.WithCancelCause(c.call)
	}
	c.operations.Add(1)
	return c.operationCtx
}

// endOperation returns the error for the script. Many Go functions report only that ctx was canceled, and not why.
func (c *callClock) endOperation(ctx context.Context, err error) error {
	c.operations.Add(-1)
	if err == nil {
		return nil
	}

	if expired, ok := errors.AsType[*expiredError](context.Cause(ctx)); ok {
		return expired
	}
	return err
}

// expiredError rejects the operations that are pending when a call's time is up. If the script does not catch it, the
// call fails with the kind [Timeout].
type expiredError struct {
	timeout time.Duration
	awaited string // as in [Error]
}

func (e *expiredError) Error() string { return fmt.Sprintf("the hook took longer than %s", e.timeout) }

// Name implements [NamedError].
func (e *expiredError) Name() string { return "TimeoutError" }

// Unwrap returns the cause.
func (e *expiredError) Unwrap() error { return context.DeadlineExceeded }
