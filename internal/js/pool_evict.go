package js

import (
	"container/list"
	"sync"
	"time"
)

// This file decides who gives way when a request waits for a VM or for memory.

const (
	// hungTaskAge is the age from which a background task gives way at once. A younger one may just be part of a burst,
	// and gives way only to a request that has used half of its patience.
	hungTaskAge = time.Second
	// evictionInterval is how often a waiting request looks for a call that can give way. It is shorter than poolWait,
	// so that the request still gets the VM.
	evictionInterval = poolWait / 2
)

// rank orders the holders. The highest gives way first.
type rank int

const (
	rankNone        rank = iota // must not give way now
	rankOverdue                 // its client still waits for it
	rankRunningTask             // its response is still being sent, but does not depend on it
	rankEndedTask               // its response has ended
)

// holder has a VM that it may have to give up. Its methods are called on other goroutines, and must not block.
type holder interface {
	rank() rank
	// heldBodies returns nil if it has buffered none.
	heldBodies() *Bodies
	giveWay(shortage)
}

// shortage says what a holder has to give up, and which limit makes that scarce.
type shortage struct{ needed, limit string }

// demand describes a request that waits.
type demand struct {
	shortage
	helps    func(*evictable) bool
	patience time.Duration // how long it waits in all
	grace    time.Duration // how long it waits before an overdue call gives way

	// canWait is true for a WebSocket message. Waiting only slows its connection, which gives that connection's own
	// tasks time to finish.
	canWait bool
}

// accepts reports whether a holder of the given rank and age gives way once the request has waited for some time.
func (d *demand) accepts(r rank, age, waited time.Duration) bool {
	isUrgent := waited >= d.patience/2
	switch {
	case r == rankNone:
		return false
	case r == rankOverdue:
		return waited >= d.grace
	case r == rankRunningTask && d.canWait:
		return isUrgent
	default:
		return isUrgent || age >= hungTaskAge
	}
}

// evictable is an entry of [evictables].
type evictable struct {
	holder
	vm      *VM
	loans   *routeLoans
	since   time.Time     // when it became a task, or is overdue
	element *list.Element // evictables.mu guards it
}

// evictables lists the background tasks, overdue calls and kept VMs of an engine. Nothing else bounds their number, so
// slow clients or a hung service could otherwise keep every other request out.
//
// Its mutex comes after Pool.mu and callClock.mu in the lock order.
type evictables struct {
	mu      sync.Mutex
	entries list.List
}

func (l *evictables) add(e *evictable) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.element = l.entries.PushBack(e)
}

// remove takes e off the list, unless it has been evicted. It is not evicted afterwards.
func (l *evictables) remove(e *evictable) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries.Remove(e.element)
}

// offer lists a borrowed VM among the evictables, until withdraw is called.
func (vm *VM) offer(h holder, since time.Time) {
	vm.listing = evictable{holder: h, vm: vm, loans: vm.borrowerLoans, since: since}
	vm.engine.evictables.add(&vm.listing)
}

// withdraw undoes offer, if that has been called.
func (vm *VM) withdraw() {
	if vm.listing.holder != nil {
		vm.engine.evictables.remove(&vm.listing)
		vm.listing = evictable{}
	}
}

// evictOne makes the oldest holder of the highest rank give way to a request. It returns a copy of its entry, because
// the VM may be reused at once.
func (l *evictables) evictOne(d *demand, waited time.Duration) (_ evictable, found bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	now := time.Now()
	var best *evictable
	bestRank := rankNone
	for element := l.entries.Front(); element != nil; element = element.Next() {
		e := element.Value.(*evictable)
		if !e.vm.hasLoan.Load() || !d.helps(e) { // a parked call has no loan, and gives way by its own rules
			continue
		}

		r := e.rank()
		if !d.accepts(r, now.Sub(e.since), waited) {
			continue
		}
		if r > bestRank || (r == bestRank && e.since.Before(best.since)) {
			best = e
			bestRank = r
		}
	}
	if best == nil {
		return evictable{}, false
	}

	l.entries.Remove(best.element)
	if d.limit == nodeLimitName {
		best.vm.mustFreeMemory.Store(true)
	}
	best.giveWay(d.shortage)
	return *best, true
}

// repeatDuringWait calls evict on another goroutine at intervals, until stop is called or the patience is used up. Once
// is not enough: tasks get older, and an earlier request may get what has been freed.
func repeatDuringWait(patience time.Duration, evict func(waited time.Duration)) (stop func()) {
	interval := min(evictionInterval, patience/2)
	if interval <= 0 {
		return func() {}
	}

	stopped := make(chan struct{})
	go func() {
		ticker := time.NewTicker(interval)
		defer ticker.Stop()

		for waited := interval; waited < patience; waited += interval {
			select {
			case <-ticker.C:
				evict(waited)
			case <-stopped:
				return
			}
		}
	}()
	return func() { close(stopped) }
}

// evictForLoan makes calls of a route give way to a caller that begins to wait for a loan. The caller must hold p.mu,
// and call stop when its wait ends.
func (p *Pool) evictForLoan(loans *routeLoans, patience time.Duration) (stop func()) {
	d := &demand{
		needed:   "its VM",
		limit:    "vms",
		helps:    func(e *evictable) bool { return e.loans == loans },
		patience: patience,
		grace:    evictionInterval,
		canWait:  patience > poolWait,
	}
	p.engine.evictables.evictOne(d, 0)

	return repeatDuringWait(patience, func(waited time.Duration) {
		p.mu.Lock()
		defer p.mu.Unlock()

		if len(loans.waiting) > 0 {
			p.engine.evictables.evictOne(d, waited)
		}
	})
}
