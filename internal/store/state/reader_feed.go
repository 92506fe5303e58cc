package state

import (
	"context"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Change lists the resources that one log entry changed.
type Change struct {
	Index   uint64
	Keys    []resource.Key
	Deleted []bool // Deleted[i] is true if the entry deleted Keys[i]
}

// feedSize is how many changes are kept for slow subscribers.
const feedSize = 4096

// feed is a ring buffer of recent changes. Subscribers read at their own pace. A subscriber that falls more than
// feedSize changes behind must resync, that is, reread the whole state.
type feed struct {
	mu               sync.Mutex
	ring             [feedSize]Change
	next             uint64        // how many changes were ever published
	startsAfterIndex uint64        // the feed has only the changes after this log index
	generation       uint64        // counts resets
	wake             chan struct{} // closed to wake waiting subscribers; created on demand
	closed           bool
}

func (f *feed) publish(changes []Change) {
	if len(changes) == 0 {
		return
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range changes {
		f.ring[f.next%feedSize] = c
		f.next++
	}
	f.signal()
}

// reset drops all changes after the state was replaced at index.
func (f *feed) reset(index uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ring = [feedSize]Change{}
	f.startsAfterIndex = index
	f.next += feedSize // every subscriber must resync
	f.generation++
	f.signal()
}

func (f *feed) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.closed {
		f.closed = true
		f.signal()
	}
}

// signal wakes the subscribers; the caller holds mu.
func (f *feed) signal() {
	if f.wake != nil {
		close(f.wake)
		f.wake = nil
	}
}

// Subscription reads changes in order. It holds no resources and needs no closing. It is not safe for concurrent use.
type Subscription struct {
	feed       *feed
	position   uint64 // the next change to read, as counted by feed.next
	generation uint64
	resync     bool
}

// Subscribe returns a subscription to the changes after the log index from. Pass the [Reader.Index] of the view that
// the subscriber last read.
func (db *DB) Subscribe(from uint64) *Subscription {
	f := &db.feed
	f.mu.Lock()
	defer f.mu.Unlock()

	s := &Subscription{feed: f, position: f.next, generation: f.generation}
	if from < f.startsAfterIndex {
		s.resync = true
		return s
	}

	// Move back to the oldest buffered change that is newer than from.
	kept := min(f.next, feedSize)
	for s.position > f.next-kept {
		c := f.ring[(s.position-1)%feedSize]
		if c.Keys == nil || c.Index <= from { // an empty slot, or a change that the subscriber has seen
			return s
		}
		s.position--
	}
	// Every buffered change is newer than from. If the ring has wrapped around, changes that the subscriber needs may
	// have been overwritten.
	s.resync = s.position > 0 && f.next > feedSize
	return s
}

// Next waits for changes and returns all pending ones, oldest first. If resync is true, changes were missed and none
// are returned: the caller must reread everything, in a view opened after Next returns. The error is ctx's or
// [ErrClosed].
func (s *Subscription) Next(ctx context.Context) (changes []Change, resync bool, err error) {
	for {
		const wait = true
		changes, resync, wake, err := s.take(wait)
		if wake == nil {
			return changes, resync, err
		}
		select {
		case <-wake:
		case <-ctx.Done():
			return nil, false, context.Cause(ctx)
		}
	}
}

// Poll is a non-blocking [Subscription.Next]. It may return no changes.
func (s *Subscription) Poll() (changes []Change, resync bool, err error) {
	const wait = false
	changes, resync, _, err = s.take(wait)
	return changes, resync, err
}

// take returns the pending changes, or resync as [Subscription.Next] does. If there are none and wait is true, it
// returns the channel wake, which is closed when more arrive.
func (s *Subscription) take(wait bool) (changes []Change, resync bool, wake <-chan struct{}, err error) {
	f := s.feed
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.closed:
		return nil, false, nil, ErrClosed
	case s.resync || s.generation != f.generation || s.position+feedSize < f.next:
		// The state was replaced, or unread changes were overwritten.
		s.resync = false
		s.generation = f.generation
		s.position = f.next
		return nil, true, nil, nil
	}

	for ; s.position < f.next; s.position++ {
		changes = append(changes, f.ring[s.position%feedSize])
	}
	if changes != nil || !wait {
		return changes, false, nil, nil
	}

	if f.wake == nil {
		f.wake = make(chan struct{})
	}
	return nil, false, f.wake, nil
}
