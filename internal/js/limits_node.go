package js

import "github.com/dgate-io/caddy-dgate/internal/lib/memory"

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

	s.isForNode = s.mustStopAt(memory.Level(s.watchdog.memoryLevel.Load()), s.heapGrowth.charged)
	if s.isForNode {
		return Busy
	}
	return 0
}

// mustStopAt reports whether a call that has added growth bytes to the heap must stop at a level. Top-level code never
// has to, because every node must be able to load a module that is committed.
func (s *watchSlot) mustStopAt(level memory.Level, growth uint64) bool {
	if level < memory.Critical || !s.isLoaded || s.watchdog.memory.IsAloneSince(s.began) {
		return false
	}
	if level == memory.Critical {
		return growth > largeGrowth
	}
	return growth > someGrowth || s.bufferedBytes.Load() > someGrowth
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
	if !s.isLoaded || !s.isInScript() {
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

// mustStopBefore reports whether the call must stop instead of allocating size bytes. If only a collection can tell, it
// waits for one.
func (s *watchSlot) mustStopBefore(size uint64) bool {
	signal := s.watchdog.memory
	r := signal.Read()
	if r.Limit == 0 {
		return false
	}

	r.WithGarbage += size
	if r.MayBeCritical() {
		signal.Collect()
		r = signal.Read()
	}

	r.Used += size
	return s.mustStopAt(r.Level(), max(s.allocated, s.heapGrowth.charged))
}
