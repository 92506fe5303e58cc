package memory

import (
	"cmp"
	"context"
	"slices"
)

// bodyCopies is how often a body counts against the allowance: it is in memory as read, as parsed and as sent.
const bodyCopies = 3

// admission decides which claims may grow. With room, all may. Without, they share the allowance, the oldest first.
//
// Half-read bodies could use up the allowance and block each other. So one request at a time may go beyond it, in the
// lane. That is also how a request that is alone gets through at any level.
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
	case r.HasRoom(), c.hasLane, c.isReleased:
		return true
	case r.Level() < Critical && a.shared+bodyCopies*n <= r.Allowance():
		a.shared += bodyCopies * n
		c.fromShared += bodyCopies * n
		return true
	case a.laneRequest == nil, a.laneRequest == c.request():
		a.laneRequest = c.request()
		a.laneClaims++
		c.hasLane = true
		return true
	}
	return false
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

	s.shared -= c.fromShared
	if c.hasLane {
		s.laneClaims--
		if s.laneClaims == 0 {
			s.laneRequest = nil
		}
	}

	if len(s.waiting) > 0 {
		s.admitWaiting(s.read())
	}
}
