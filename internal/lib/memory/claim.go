package memory

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

const (
	// SmallBody is the size up to which a body never waits.
	SmallBody = 64 << 10
	// MaxWait is the longest that a request should wait for memory.
	MaxWait = 10 * time.Second
)

// ErrShort is the cause of every refusal for lack of memory.
var ErrShort = errors.New("the node is short of memory")

// Claim is the memory for the bodies that one step or hook keeps for a request. Set the exported fields before the
// first use. Its methods may be called from any goroutine.
type Claim struct {
	Signal *Signal
	Owner  Owner
	// Request is any comparable value that all claims of the request have in common, so that they never wait for each
	// other. If it is nil, the claim stands alone.
	Request any
	// Lifetime ends the claim. It is normally the request's context, because a body stays in memory until the peer has
	// received it.
	Lifetime context.Context
	// Began is a moment of the request, which gets all the memory that it asks for while it is alone. It is 0 for work
	// that [Signal.BeginRequest] has not counted.
	Began Mark

	size   atomic.Uint64
	waited atomic.Int64 // a time.Duration

	// Signal.mu guards these.
	number       uint64      // orders the claims by age; 0 until the claim is open
	stopWatching func() bool // unregisters the callback on Lifetime
	fromShared   uint64      // bytes of the allowance
	hasLane      bool
	lastGrowth   time.Time // of the last growth that needed either
	isReleased   bool
}

// Grow asks for n more bytes. Without room, it waits until the claim has waited for patience in all. The error is
// [ErrShort], or that of ctx.
func (c *Claim) Grow(ctx context.Context, n int, patience time.Duration) error {
	w := c.ask(n)
	if w == nil {
		return nil
	}

	began := time.Now()
	timer := time.NewTimer(patience - time.Duration(c.waited.Load()))
	defer timer.Stop()
	select {
	case <-w.admitted:
	case <-timer.C:
	case <-ctx.Done():
	}
	c.waited.Add(int64(time.Since(began)))

	if c.Signal.leaveQueue(w) {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	c.Signal.ReportRefusal()
	return ErrShort
}

// TryGrow is [Claim.Grow] for a copy that the request can do without. It reports whether the copy may grow. It does not
// wait during a shortage, but only for a collection that shows whether there is one.
func (c *Claim) TryGrow(n int) bool {
	w := c.ask(n)
	if w == nil {
		return true
	}

	s := c.Signal
	timer := time.NewTimer(MaxWait)
	defer timer.Stop()
	for !s.Read().IsShort() {
		select {
		case <-s.Changed():
			continue
		case <-w.admitted:
		case <-timer.C:
		case <-c.Lifetime.Done():
		}
		break
	}
	return s.leaveQueue(w)
}

// ask counts n more bytes. It returns nil if they are admitted, and otherwise the claim's place in the queue.
func (c *Claim) ask(n int) *waiter {
	size := c.size.Add(uint64(n))
	if n == 0 || size <= SmallBody || c.Signal.Limit() == 0 {
		return nil
	}
	if c.Lifetime.Done() == nil { // what it took would never be returned
		return nil
	}
	return c.Signal.admitOrQueue(c, uint64(n))
}

// Release ends the claim before its lifetime does. It must not grow afterwards.
func (c *Claim) Release() {
	if c.size.Load() > SmallBody {
		c.Signal.release(c)
	}
}

// Sibling returns a new claim of the same request, which can be released by itself.
func (c *Claim) Sibling() *Claim {
	return &Claim{Signal: c.Signal, Owner: c.Owner, Request: c.request(), Lifetime: c.Lifetime, Began: c.Began}
}

// request returns the value that identifies the claim's request.
func (c *Claim) request() any {
	if c.Request == nil {
		return c
	}
	return c.Request
}
