package js

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// watchSlot is the watchdog's state for one VM. CPU time is limited per stretch, which is a period in which a script
// runs without waiting.
//
// The stretch field synchronizes the VM's goroutine with the watchdog:
//
//   - 0 means that no script is running.
//   - n > 0 means that stretch number n is running.
//   - -n means that the watchdog is inspecting stretch n and may access the other fields.
//
// If [watchSlot.leaveScript] finds a negative value, it waits on mu for the inspection to end. The VM's goroutine then
// owns the fields again, and a late interrupt cannot affect the next call.
type watchSlot struct {
	stretch     atomic.Int64
	watchdog    *watchdog
	interruptVM func(Kind) // interrupts the VM

	mu            sync.Mutex // held while stretch is negative
	interruptKind Kind       // reason for the interrupt, or 0
	isForNode     bool       // whether the interrupt is because the node is short of memory

	// The VM's goroutine sets these fields only while no script is running.
	stretchNumber int64           // sequence number of the latest stretch
	ctx           context.Context // context of the call; may be nil
	baseCPULimit  time.Duration   // CPU limit of one stretch
	timeout       time.Duration   // limit of callTiming.ran
	baseHeapLimit uint64          // limit on heap growth, in bytes
	exempt        bool            // whether Go work that is exempt from the CPU limit is running
	timing        callTiming
	isLoaded      bool        // whether the top level has run
	began         memory.Mark // tells whether the call's request is alone

	bufferedBytes   atomic.Int64 // bytes of bodies that the call has read; see limits_allowance.go
	chunks          atomic.Int64 // number of stream chunks processed in this stretch
	lazyFieldsRead  atomic.Int64 // reads of fields of lazily parsed JSON
	streamed        int          // bytes that the streams of the call have received
	allocated       uint64       // bytes of the large strings and buffers that built-ins have made for the call
	heapGrowth      heapGrowth
	heapReadAtEntry bool // whether enterScript read the heap size at the start of the current stretch
}

// callTiming holds the times that the watchdog has recorded for a call. It is zero until one of the watchdog's periodic
// checks (ticks) finds the script running.
type callTiming struct {
	ran     time.Duration // wall time of the ticks that saw the call; it counts even while the call's clock is paused
	stretch int64         // watchSlot.stretchNumber at the last tick that saw the call
	spent   time.Duration // CPU time charged during that stretch
}

// begin resets the slot for a new call.
func (s *watchSlot) begin(ctx context.Context) {
	s.watchdog.wake()
	s.ctx = ctx
	s.timing = callTiming{}
	s.heapGrowth = newGrowth(s.watchdog.heapBaseline.Load())
	s.bufferedBytes.Store(0)
	s.lazyFieldsRead.Store(0)
	s.streamed = 0
	s.allocated = 0
	s.began = s.watchdog.memory.Mark()
}

// enterScript marks the start of a stretch, a period in which the script runs without waiting. Most stretches end
// before the watchdog's next tick, which would miss their allocations. So if the heap has grown past the call's
// baseline, enterScript reads the heap size, and [watchSlot.checkHeap] reads it again at the end of the stretch to
// charge the difference.
func (s *watchSlot) enterScript() {
	s.stretchNumber++
	// After an interrupt, VM.interruptError needs s.chunks to report the limit.
	if s.chunks.Load() != 0 && s.interruptKind == 0 {
		s.chunks.Store(0)
	}

	s.watchdog.wake()
	s.heapReadAtEntry = s.watchdog.heapObjectBytes.Load() > s.heapGrowth.base
	if s.heapReadAtEntry {
		s.heapGrowth.observe(readHeapSize(), 0) // 0: growth before the stretch is not charged
	}
	s.resumeScript()
}

// checkHeap interrupts the script if it has used too much memory. It is called after [watchSlot.leaveScript], when the
// script is about to wait.
func (s *watchSlot) checkHeap() (interruptKind Kind) {
	if !s.heapReadAtEntry {
		return 0
	}

	s.heapGrowth.observe(readHeapSize(), max(int(s.watchdog.parallel.Load()), 1))
	s.interruptKind = s.checkMemory()
	if s.interruptKind != 0 {
		s.interruptVM(s.interruptKind)
	}
	return s.interruptKind
}

// resetCPUTime resets the CPU time charged to the running script, as if the script had waited.
func (s *watchSlot) resetCPUTime() {
	s.leaveScript()
	s.enterScript()
}

// resumeScript marks the script as running again, without resetting its CPU time.
func (s *watchSlot) resumeScript() {
	s.stretch.Store(s.stretchNumber)
	s.watchdog.wake()
}

// leaveScript marks the script as not running. It returns the reason that the script was interrupted, or 0.
func (s *watchSlot) leaveScript() (interruptKind Kind) {
	if s.stretch.Swap(0) >= 0 {
		// s.interruptKind can be read without s.mu. The watchdog writes it only in watchSlot.inspect, while s.stretch
		// is negative, and the old value was not negative.
		return s.interruptKind
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	return s.interruptKind
}

// isInScript reports whether a script is running.
func (s *watchSlot) isInScript() bool { return s.stretch.Load() != 0 }

// cpuUsed returns the CPU time charged to the script since the last [watchSlot.enterScript], or 0 if no script is
// running.
func (s *watchSlot) cpuUsed() (spent time.Duration) {
	if !s.isInScript() {
		return 0
	}

	s.leaveScript()
	if s.timing.stretch == s.stretchNumber {
		spent = s.timing.spent
	}
	s.resumeScript()
	return spent
}

// interrupt interrupts the script from its own goroutine. It reports false if the script was already interrupted.
func (s *watchSlot) interrupt(kind Kind) bool {
	earlierInterrupt := s.leaveScript()
	if earlierInterrupt == 0 {
		s.interruptKind = kind
		s.interruptVM(kind)
	}
	s.resumeScript()
	return earlierInterrupt == 0
}

// runExempt calls fn without charging CPU time. All other limits still apply.
func (s *watchSlot) runExempt(fn func()) {
	setExempt := func(exempt bool) {
		s.leaveScript()
		s.exempt = exempt
		s.resumeScript()
	}
	setExempt(true)
	defer setExempt(false)
	fn()
}

// inspect is called on each watchdog tick, and interrupts the script if it has exceeded a limit. stretch is the number
// of the running stretch, as the watchdog has read it from s.stretch. cpuUsed is the script's estimated CPU time since
// the previous tick, and is charged only if the same stretch was running at that tick. The heap's growth since then is
// divided by suspects, the number of goroutines that may have caused it. With 0 suspects, it is not charged.
func (s *watchSlot) inspect(stretch int64, cpuUsed time.Duration, heap heapSize, suspects int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.stretch.CompareAndSwap(stretch, -stretch) {
		return // the script has finished or waited since the watchdog read s.stretch
	}

	timing := &s.timing
	timing.ran += s.watchdog.tickLength

	if timing.stretch != stretch && !s.heapReadAtEntry {
		suspects = 0 // do not charge the script: the heap may have grown before it started or resumed
	}
	if s.interruptKind == 0 { // after an interrupt, the VM reads s.heapGrowth for the error message
		s.heapGrowth.observe(heap, suspects)
	}

	// The first tick of a stretch only starts its count.
	switch {
	case timing.stretch != stretch:
		timing.stretch = stretch
		timing.spent = 0
	case !s.exempt:
		timing.spent += cpuUsed
	}

	if s.interruptKind == 0 {
		if kind := s.checkLimits(); kind != 0 {
			s.interruptKind = kind
			s.interruptVM(kind)
		}
	}

	s.stretch.CompareAndSwap(-stretch, stretch) // fails if s.leaveScript has reset the field and is waiting for s.mu
}

// checkLimits returns the limit that the script has exceeded, or 0.
func (s *watchSlot) checkLimits() Kind {
	switch {
	case s.timing.spent > s.cpuLimit():
		return CPU
	case s.timing.ran > s.timeout:
		return Timeout
	case s.ctx != nil && s.ctx.Err() != nil:
		return contextKind(s.ctx)
	}
	return s.checkMemory()
}
