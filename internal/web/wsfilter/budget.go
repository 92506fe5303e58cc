package wsfilter

import (
	"container/list"
	"sync"
	"sync/atomic"
	"time"
)

// recheckInterval is how often a waiting message looks whether the budget has grown.
const recheckInterval = time.Second

// Budget is the memory that the large messages of many connections share.
//
// The size of a fragmented message is unknown until its last frame, so it normally reserves bytes as they arrive.
// These partial reservations may use only a part of the budget. Beyond that, a message waits for all that it can still
// need. It then never waits again, so unfinished messages cannot deadlock.
type Budget struct {
	// IsMemoryScarce, if it is set, tells whether the budget shrinks, and smaller messages need a reservation too.
	IsMemoryScarce func() bool

	capacity       int64
	scarceCapacity int64 // replaces capacity while memory is scarce
	maxPartial     int64

	mu          sync.Mutex
	used        int64
	partial     int64 // the part of used that unfinished messages hold, which may have to wait for more
	holders     map[*reservation]struct{}
	waiters     list.List // of *waiter, oldest first
	lastReclaim time.Time
}

// NewBudget returns a budget of capacity bytes, for messages of up to maxMessage bytes.
func NewBudget(capacity, maxMessage int64) *Budget {
	return &Budget{
		capacity:       capacity,
		scarceCapacity: min(capacity, max(capacity/8, 2*maxMessage)),
		maxPartial:     min(capacity/2, capacity-2*maxMessage),
		holders:        map[*reservation]struct{}{},
	}
}

func (b *Budget) isScarce() bool { return b.IsMemoryScarce != nil && b.IsMemoryScarce() }

// currentCapacity returns how much may be reserved now.
func (b *Budget) currentCapacity() int64 {
	if b.isScarce() {
		return b.scarceCapacity
	}
	return b.capacity
}

// freeBytesFor returns how much of a message of some size needs no reservation now.
func (b *Budget) freeBytesFor(size int64) int64 {
	if size > scarceFreeBytes && b.isScarce() {
		return scarceFreeBytes
	}
	return freeBytes
}

// costOf returns what a message reserves until it has been handled: room for itself, and for an edited copy.
func (b *Budget) costOf(size int64) int64 { return 2 * min(size, b.capacity/2) }

func (b *Budget) hasRoomFor(size int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used+b.costOf(size) <= b.currentCapacity()
}

// chargeCopy counts a copy of a message until release is called. It does not wait, because the copy exists already.
func (b *Budget) chargeCopy(size int64) (release func()) {
	b.mu.Lock()
	defer b.mu.Unlock()

	r := &reservation{budget: b} // it is never written, so it cannot stall
	const isPartial = false
	b.resize(r, b.costOf(size)/2, isPartial)
	return func() { r.settle(0) }
}

// reservation is the part of a budget that one message holds.
type reservation struct {
	budget  *Budget
	timeout time.Duration
	evict   func() // closes the connection

	// lastProgress is nil until the message is being written. The earlier stages have time limits of their own.
	lastProgress atomic.Pointer[time.Time]

	// These are guarded by budget.mu.
	size      int64
	isPartial bool
}

// waiter is a message that waits for its reservation to have a size.
type waiter struct {
	reservation *reservation
	size        int64
	granted     chan struct{}
	place       *list.Element // in Budget.waiters; nil once granted
}

// noteProgress records that writing the message has begun or continued. r may be nil.
func (r *reservation) noteProgress() {
	if r != nil {
		r.lastProgress.Store(new(time.Now()))
	}
}

// pauseProgress records that the message is not being written. r may be nil.
func (r *reservation) pauseProgress() {
	if r != nil {
		r.lastProgress.Store(nil)
	}
}

// isStalledAt reports whether the message will have made no progress for its timeout, unless it does before then.
func (r *reservation) isStalledAt(at time.Time) bool {
	last := r.lastProgress.Load()
	return last != nil && at.Sub(*last) >= r.timeout
}

// tryGrow makes the reservation cover size bytes without waiting, and reports whether that was possible.
func (r *reservation) tryGrow(size int64) bool {
	b := r.budget
	b.mu.Lock()
	defer b.mu.Unlock()

	missing := size - r.size
	if missing <= 0 {
		return true
	}
	if b.partial+missing > b.maxPartial || b.used+missing > b.currentCapacity() {
		return false
	}

	const isPartial = true
	b.resize(r, size, isPartial)
	return true
}

// await waits until the reservation has size bytes, and reports whether it has. It gives up when stop is closed, or
// after the timeout unless closing stalled connections helps.
func (r *reservation) await(size int64, stop <-chan struct{}) bool {
	b := r.budget
	w := &waiter{reservation: r, size: size, granted: make(chan struct{})}
	b.mu.Lock()
	w.place = b.waiters.PushBack(w)
	b.grantIfFits(w, b.currentCapacity())
	b.mu.Unlock()

	// The readers of a broadcast stall a little later than its other messages begin to wait. Without some overtime,
	// the healthy connections would be closed just before the stalled ones can be.
	overtimeEnd := time.Now().Add(r.timeout + r.timeout/2)
	timer := time.NewTimer(r.timeout)
	defer timer.Stop()

	// Nothing announces that memory is no longer scarce.
	recheck := time.NewTicker(recheckInterval)
	defer recheck.Stop()

	for {
		select {
		case <-w.granted:
			return true
		case <-recheck.C:
			b.grantIfStillWaiting(w)
			continue
		case <-stop:
			return b.stopWaiting(w)
		case <-timer.C:
		}

		expectsRoom := b.reclaimFor(w, overtimeEnd)
		if !expectsRoom || time.Now().After(overtimeEnd) {
			return b.stopWaiting(w)
		}
		timer.Reset(r.timeout / 16)
	}
}

// settle reduces the reservation to what a complete message needs, or to 0 once that has been written.
func (r *reservation) settle(size int64) {
	b := r.budget
	b.mu.Lock()
	defer b.mu.Unlock()

	const isPartial = false
	shrinks := size < r.size
	b.resize(r, min(size, r.size), isPartial)
	if shrinks {
		b.grantAllThatFit()
	}
}

// resize changes a reservation, and the sums. b.mu must be held.
func (b *Budget) resize(r *reservation, size int64, isPartial bool) {
	b.used += size - r.size
	if r.isPartial {
		b.partial -= r.size
	}
	if isPartial {
		b.partial += size
	}
	r.size = size
	r.isPartial = isPartial

	if size > 0 {
		b.holders[r] = struct{}{}
	} else {
		delete(b.holders, r)
	}
}

// shortfall returns how many more bytes must be free for w, given the current capacity. b.mu must be held.
func (b *Budget) shortfall(w *waiter, capacity int64) int64 {
	// Unfinished messages may have filled a budget that has shrunk since, and must not wait for each other.
	capacity = min(capacity+b.partial, b.capacity)
	return b.used + w.size - w.reservation.size - capacity
}

// grantIfFits ends the wait of w if there is room. b.mu must be held.
func (b *Budget) grantIfFits(w *waiter, capacity int64) {
	if b.shortfall(w, capacity) > 0 {
		return
	}

	const isPartial = false
	b.resize(w.reservation, w.size, isPartial)
	b.waiters.Remove(w.place)
	w.place = nil
	close(w.granted)
}

func (b *Budget) grantIfStillWaiting(w *waiter) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if w.place != nil {
		b.grantIfFits(w, b.currentCapacity())
	}
}

// grantAllThatFit serves the oldest waiters first, but one that is too large holds up no other. b.mu must be held.
func (b *Budget) grantAllThatFit() {
	if b.waiters.Len() == 0 {
		return
	}

	capacity := b.currentCapacity()
	for place := b.waiters.Front(); place != nil; {
		w := place.Value.(*waiter)
		place = place.Next()
		b.grantIfFits(w, capacity)
	}
}

// stopWaiting removes w from the queue, and reports whether it has got its memory after all.
func (b *Budget) stopWaiting(w *waiter) (granted bool) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if w.place != nil {
		b.waiters.Remove(w.place)
	}
	return w.place == nil
}

// reclaimFor closes as many stalled connections as w needs, or none if all would not be enough. It reports whether w
// can still expect room before the time end.
func (b *Budget) reclaimFor(w *waiter, end time.Time) (expectsRoom bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if w.place == nil {
		return true
	}

	now := time.Now()
	capacity := b.currentCapacity()
	if b.stalledBytes(now) < b.shortfall(w, capacity) {
		// What others have just reclaimed is passed on when their messages have been written.
		hasJustReclaimed := now.Sub(b.lastReclaim) < w.reservation.timeout/2
		return hasJustReclaimed || b.stalledBytes(end) >= b.shortfall(w, capacity)
	}

	for r := range b.holders {
		if b.shortfall(w, capacity) > 0 && r.isStalledAt(now) {
			const isPartial = false
			b.resize(r, 0, isPartial)
			go r.evict() // it may block on the stalled connection
		}
	}
	b.lastReclaim = now

	b.grantIfFits(w, capacity)
	b.grantAllThatFit()
	return true
}

// stalledBytes returns the memory of the messages that are stalled at a time. b.mu must be held.
func (b *Budget) stalledBytes(at time.Time) (sum int64) {
	for r := range b.holders {
		if r.isStalledAt(at) {
			sum += r.size
		}
	}
	return sum
}
