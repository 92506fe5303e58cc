package js

import (
	"container/list"
	"errors"
	"fmt"
	"sync"
)

// ErrGaveWay is the cause when a call is canceled because it has waited longer than Limits.Timeout for its own client
// or service, and another call needs what it holds.
var ErrGaveWay = errors.New("waited longer than its timeout for its client or service")

// These say what an overdue call had to give up.
var (
	errVMNeeded     = gaveWayError("its VM (limit vms)")
	errMemoryNeeded = gaveWayError("the memory of its body (limit heap)")
)

func gaveWayError(needed string) error {
	message := fmt.Sprintf("%s, and another request needs %s", ErrGaveWay, needed)
	return &LimitError{Kind: Busy, Message: message, cause: ErrGaveWay}
}

// overdueCalls lists the calls of an engine that would have timed out if their clocks had not paused. Nothing else
// bounds their number, so slow clients or a hung service could otherwise keep every other request out.
//
// Its mutex comes after Pool.mu and callClock.mu in the lock order.
type overdueCalls struct {
	mu    sync.Mutex
	calls list.List // of *callClock, oldest first
}

func (o *overdueCalls) add(c *callClock) {
	o.mu.Lock()
	defer o.mu.Unlock()
	c.listEntry = o.calls.PushBack(c)
}

// remove takes c off the list, unless it has been evicted.
func (o *overdueCalls) remove(c *callClock) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.calls.Remove(c.listEntry)
}

// evictOldest cancels the oldest call that is still waiting and for which helps returns true. It returns that call, or
// nil.
func (o *overdueCalls) evictOldest(cause error, helps func(*callClock) bool) *callClock {
	o.mu.Lock()
	defer o.mu.Unlock()

	for entry := o.calls.Front(); entry != nil; entry = entry.Next() {
		c := entry.Value.(*callClock)
		if c.isPaused.Load() && helps(c) {
			o.calls.Remove(entry)
			go c.endCall(cause) // it may have to break off a write, which must not happen under Pool.mu
			return c
		}
	}
	return nil
}

// evictForVM cancels an overdue call of a route, if it has one. Pool.mu must be held.
func (o *overdueCalls) evictForVM(loans *routeLoans) {
	o.evictOldest(errVMNeeded, func(c *callClock) bool { return c.loans == loans && c.vm.hasLoan })
}

// evictForMemory cancels overdue calls until they have freed the number of bytes that another call needs for a body.
func (o *overdueCalls) evictForMemory(needy *Bodies, needed int64) {
	holdsMemory := func(c *callClock) bool {
		b := c.bodies.Load()
		return b != nil && b != needy && b.budget == needy.budget && b.size.Load() > smallBody
	}

	for needed > 0 {
		evicted := o.evictOldest(errMemoryNeeded, holdsMemory)
		if evicted == nil {
			return
		}
		needed -= evicted.bodies.Load().size.Load()
	}
}
