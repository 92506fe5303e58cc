package js

import (
	"runtime"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// This file stops calls when the node as a whole is about to run out of memory, although each may be within its limits.

// These are the sizes above which a call is stopped, at the levels Critical and Exhausted.
const (
	largeGrowth = 8 << 20
	someGrowth  = 1 << 20
)

// checkMemory is heapGrowth.checkLimit, but also stops the call for the sake of the node.
func (s *watchSlot) checkMemory() Kind {
	if kind := s.heapGrowth.checkLimit(s.heapLimit()); kind != 0 {
		return kind
	}

	// Among many runaway scripts, each is charged for little. What gives it away is that it keeps computing.
	growth := s.heapGrowth.charged
	isSuspect := growth > someGrowth || (growth > 0 && s.timing.spent > 0)

	s.isForNode = s.mustStopAt(memory.Level(s.watchdog.memoryLevel.Load()), growth, isSuspect)
	if s.isForNode {
		return Busy
	}
	return 0
}

// mustStopAt reports whether a call that has added growth bytes to the heap must stop at a level. At Exhausted, it is
// enough to be a suspect.
func (s *watchSlot) mustStopAt(level memory.Level, growth uint64, isSuspect bool) bool {
	signal := s.watchdog.memory
	switch {
	case level < memory.Critical, signal.IsAloneSince(s.began):
		return false
	case !s.isLoaded: // every node must be able to load a module that is committed
		return false
	case level == memory.Exhausted && isSuspect:
		return true
	case s.bufferedBytes.Load() > smallBody && growth <= growthPerProcessor(signal.Limit()):
		return false
	}
	return growth > largeGrowth
}

// growthPerProcessor returns how much a call with a large body may add to the heap at Critical. The signal has admitted
// that body, and only one call per processor works on one, so together they take at most a tenth of the limit.
func growthPerProcessor(limit uint64) uint64 {
	return limit / 10 / uint64(max(runtime.GOMAXPROCS(0), 2))
}

// beforeAllocating is called by a built-in that is about to allocate size bytes. Scripts can fill the memory with large
// strings and buffers between two ticks of the watchdog, so they check for themselves.
func (vm *VM) beforeAllocating(size int) {
	if size > smallBody {
		vm.watchdogSlot.allocated += uint64(size)
		vm.stopUnlessNodeHasMemory(uint64(size))
	}
}

// stopUnlessNodeHasMemory stops the running script if size more bytes would endanger the node.
func (vm *VM) stopUnlessNodeHasMemory(size uint64) {
	s := &vm.watchdogSlot
	if !s.isLoaded || !s.isInScript() || s.watchdog.memory.Limit() == 0 {
		return
	}

	// While the script is left, this goroutine owns the slot, and a collection does not count as its CPU time.
	if s.leaveScript() == 0 && s.mustStopBefore(size) {
		s.isForNode = true
		s.interruptKind = Busy
		s.interruptVM(Busy)
	}
	s.resumeScript()
	vm.stopIfInterrupted()
}

// mustStopBefore reports whether the call must stop instead of allocating size bytes. It may wait for a collection.
func (s *watchSlot) mustStopBefore(size uint64) bool {
	r := s.watchdog.memory.ReadBefore(size)
	r.Used += size

	const isSuspect = true // only a call with large values gets here
	return s.mustStopAt(r.Level(), max(s.allocated, s.heapGrowth.charged), isSuspect)
}
