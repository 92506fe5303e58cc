package memory

import (
	"cmp"
	"context"
	"slices"
	"time"
)

const (
	// bodyCopies is how often a body counts against the allowance: it is in memory as read, as parsed and as sent.
	bodyCopies = 3
	// settleTime is how long after its last growth a claim's memory is taken to be part of [Heap.Used].
	settleTime = 3 * time.Second
)

// admission decides which claims may grow. With room, all may. Without, they share the allowance, the oldest first.
//
// Half-read bodies could use up the allowance and block each other. So one request at a time may go beyond it, in the
// lane.
//
// Signal.mu guards the fields.
type admission struct {
	claims     map[*Claim]struct{} // those that are open: large, and not released
	lastNumber uint64
	waiting    []*waiter // the oldest claim first

	shared      uint64 // the part of the allowance that claims hold
	laneRequest any    // the request that has the lane, or nil
	laneClaims  int    // how many of its claims use it
}

// waiter is a claim that waits for n bytes.
type waiter struct {
	claim    *Claim
	n        uint64
	admitted chan struct{} // closed when it may have them
}

// admitOrQueue returns nil if a claim may grow by n bytes now, and otherwise queues it.
func (s *Signal) admitOrQueue(c *Claim, n uint64) *waiter {
	r := s.Read()
	s.mu.Lock()
	defer s.mu.Unlock()

	// Nothing would return what a released claim takes. Its request is over, so what it still reads is dropped soon.
	if c.isReleased {
		return nil
	}
	if c.number == 0 {
		s.open(c)
	}

	mayPassQueue := len(s.waiting) == 0 || r.HasRoom() || s.laneRequest == c.request()
	if mayPassQueue && s.admit(c, n, r) {
		return nil
	}
	if c.Began != 0 && s.IsAloneSince(c.Began) { // the lane is held by background work
		return nil
	}

	w := &waiter{claim: c, n: n, admitted: make(chan struct{})}
	byAge := func(other *waiter, number uint64) int { return cmp.Compare(other.claim.number, number) }
	i, _ := slices.BinarySearchFunc(s.waiting, c.number, byAge)
	s.waiting = slices.Insert(s.waiting, i, w)

	s.admitWaiting(r)
	s.wantCollection()
	return w
}

// open lists a claim that has become large. s.mu must be held.
func (s *Signal) open(c *Claim) {
	if s.claims == nil {
		s.claims = map[*Claim]struct{}{}
	}
	s.claims[c] = struct{}{}

	s.lastNumber++
	c.number = s.lastNumber
	c.stopWatching = context.AfterFunc(c.Lifetime, c.Release)
}

// admit gives a claim n bytes if it may have them, and reports whether it did.
func (a *admission) admit(c *Claim, n uint64, r Reading) bool {
	switch {
	case r.HasRoom(), c.isReleased:
		return true
	case c.hasLane:
	case r.Level() < Exhausted && a.shared+bodyCopies*n <= r.CurrentAllowance():
		a.shared += bodyCopies * n
		c.fromShared += bodyCopies * n
	case a.laneRequest == nil, a.laneRequest == c.request():
		a.laneRequest = c.request()
		a.laneClaims++
		c.hasLane = true
	default:
		return false
	}

	c.lastGrowth = time.Now()
	return true
}

// settle takes the allowance and the lane back from claims that have stopped growing, so that a stream which began with
// a large body does not block others for hours. Call it after a collection, which has measured those claims. At
// Critical they keep both, or slow clients could fill the node one after another.
func (a *admission) settle(r Reading) {
	if r.Level() >= Critical {
		return
	}
	for c := range a.claims {
		if time.Since(c.lastGrowth) > settleTime {
			a.takeBack(c)
		}
	}
}

// takeBack returns a claim's part of the allowance, and the lane if it has that.
func (a *admission) takeBack(c *Claim) {
	a.shared -= c.fromShared
	c.fromShared = 0

	if c.hasLane {
		c.hasLane = false
		a.laneClaims--
		if a.laneClaims == 0 {
			a.laneRequest = nil
		}
	}
}

// admitWaiting admits waiting claims in their order, as far as possible.
func (a *admission) admitWaiting(r Reading) {
	admitted := 0
	for _, w := range a.waiting {
		if !a.admit(w.claim, w.n, r) {
			break
		}
		close(w.admitted)
		admitted++
	}
	a.waiting = slices.Delete(a.waiting, 0, admitted)
}

// leaveQueue ends a wait, and reports whether the waiter was admitted.
func (s *Signal) leaveQueue(w *waiter) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	i := slices.Index(s.waiting, w)
	if i < 0 {
		return true
	}
	s.waiting = slices.Delete(s.waiting, i, i+1)
	return false
}

// release returns what a claim holds, and passes it on.
func (s *Signal) release(c *Claim) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if c.number == 0 || c.isReleased {
		return
	}
	c.isReleased = true
	c.stopWatching()
	delete(s.claims, c)
	s.takeBack(c)

	if len(s.waiting) > 0 {
		s.admitWaiting(s.read())
	}
}
