package js

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// slot is the watchdog's state for one VM. A stretch is a period in which a script runs without waiting.
//
// The stretch field synchronizes the two goroutines. It is 0 while no script is running, the number of the current
// stretch while one is, and the negated number while the watchdog accesses the other fields. If leave finds it
// negative, it waits for mu, so that the VM's goroutine owns the fields again and a late interrupt never leaks into the
// next call.
type slot struct {
	stretch atomic.Int64
	dog     *watchdog
	fire    func(Kind) // interrupts the VM

	mu    sync.Mutex // held while stretch is negative
	fired Kind       // reason for the interrupt, or 0

	// Set by the VM's goroutine while stretch is 0.
	number  int64           // sequence number of the latest stretch
	ctx     context.Context // context of the call; may be nil
	cpu     time.Duration   // CPU limit of one stretch
	timeout time.Duration   // limit of the call, in wall time
	heap    uint64          // limit on heap growth, in bytes
	working bool            // whether Go work that is exempt from the CPU limit is running
	seen    sighting

	buffered atomic.Int64 // bytes of bodies that the call has read; see allowance.go
	chunks   atomic.Int64 // number of stream chunks processed in this stretch
	streamed int          // bytes that the streams of the call have received
	growth   growth
	measured bool // the heap was read when this stretch began
}

// sighting is the watchdog's record of a call, from the first tick that found the call running.
type sighting struct {
	at    time.Duration // time of the first tick that saw the call, or 0 if none has
	last  int64         // the stretch seen most recently
	spent time.Duration // CPU time charged to that stretch
}

// begin resets the slot for a new call.
func (s *slot) begin(ctx context.Context) {
	s.dog.wake()
	s.ctx, s.seen, s.growth = ctx, sighting{}, newGrowth(s.dog.baseline.Load())
	s.buffered.Store(0)
	s.streamed = 0
}

// enter marks the start of a stretch. The watchdog's ticks miss most short stretches. So if the heap has grown since
// the call began, its size is read here and again in measure.
func (s *slot) enter() {
	s.number++
	if s.chunks.Load() != 0 && s.fired == 0 { // after an interrupt, keep the count for the error message
		s.chunks.Store(0)
	}
	s.dog.wake()
	if s.measured = s.dog.objects.Load() > s.growth.base; s.measured {
		s.growth.observe(readHeapSize(), 0)
	}
	s.resume()
}

// measure interrupts the script if it has used too much memory. It is called after leave, when the script is about to
// wait.
func (s *slot) measure() (fired Kind) {
	if !s.measured {
		return 0
	}
	s.growth.observe(readHeapSize(), max(int(s.dog.parallel.Load()), 1))
	if s.fired = s.growth.verdict(s.heapLimit()); s.fired != 0 {
		s.fire(s.fired)
	}
	return s.fired
}

// restart ends the running stretch and begins another.
func (s *slot) restart() {
	s.leave()
	s.enter()
}

// resume continues the last stretch.
func (s *slot) resume() {
	s.stretch.Store(s.number)
	s.dog.wake()
}

// leave ends or pauses a stretch, and returns the reason that the script was interrupted, or 0.
func (s *slot) leave() (fired Kind) {
	if s.stretch.Swap(0) >= 0 {
		// The watchdog is not inspecting the slot. It writes fired only during an inspection, and the last one happened
		// before this swap.
		return s.fired
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fired
}

// entered reports whether a script is running.
func (s *slot) entered() bool { return s.stretch.Load() != 0 }

// used returns the CPU time charged to the running stretch.
func (s *slot) used() (spent time.Duration) {
	if !s.entered() {
		return 0
	}
	s.leave()
	if s.seen.last == s.number {
		spent = s.seen.spent
	}
	s.resume()
	return spent
}

// interrupt interrupts the script from its own goroutine. It reports false if the script was already interrupted.
func (s *slot) interrupt(kind Kind) bool {
	fired := s.leave()
	if fired == 0 {
		s.fired = kind
		s.fire(kind)
	}
	s.resume()
	return fired == 0
}

// work calls fn without charging CPU time. All other limits still apply.
func (s *slot) work(fn func()) {
	mark := func(working bool) {
		s.leave()
		s.working = working
		s.resume()
	}
	mark(true)
	defer mark(false)
	fn()
}

// inspect interrupts the script if it has exceeded a limit. If the stretch was already running at the previous tick,
// inspect first adds share to its CPU time. suspects is the number of goroutines that may have grown the heap since the
// previous tick.
func (s *slot) inspect(stretch int64, share time.Duration, heap heapSize, suspects int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.stretch.CompareAndSwap(stretch, -stretch) {
		return // the stretch has ended
	}
	seen := &s.seen
	if seen.at == 0 {
		seen.at = s.dog.last.real
	}
	if seen.last != stretch && !s.measured {
		suspects = 0 // the growth may be older than the stretch
	}
	if s.fired == 0 { // after an interrupt, the VM reads s.growth for the error message
		s.growth.observe(heap, suspects)
	}
	switch {
	case seen.last != stretch:
		seen.last, seen.spent = stretch, 0
	case !s.working:
		seen.spent += share
	}
	if s.fired == 0 {
		if kind := s.verdict(); kind != 0 {
			s.fired = kind
			s.fire(kind)
		}
	}
	s.stretch.CompareAndSwap(-stretch, stretch) // fails if leave has run and is waiting for mu
}

// verdict returns the limit that the script has exceeded, or 0.
func (s *slot) verdict() Kind {
	switch {
	case s.seen.spent > s.cpuLimit():
		return CPU
	case s.dog.last.real-s.seen.at > s.timeout:
		return Timeout
	case s.ctx != nil && s.ctx.Err() != nil:
		return contextKind(s.ctx)
	}
	return s.growth.verdict(s.heapLimit())
}
