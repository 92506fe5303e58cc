package js

import (
	"errors"
	"runtime"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// This file stops calls when the node as a whole is about to run out of memory, although each may be within its limits.

// These are sizes of heap growth above which a call can be stopped; see watchSlot.mustStopAt.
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

// mustStopAt reports whether a call that has added growth bytes to the heap must stop at a level. The larger a call is,
// the earlier it stops, because one step of it can take more of what is left.
func (s *watchSlot) mustStopAt(level memory.Level, growth uint64, isSuspect bool) bool {
	if !s.mayStopAt(level) {
		return false
	}
	if s.isAlone() {
		return growth > largeGrowth
	}

	limit := s.watchdog.memory.Limit()
	bodySize := uint64(s.bufferedBytes.Load())
	hasBody := bodySize > smallBody
	hasHugeBody := hasBody && bodySize > limit/100

	switch {
	case hasHugeBody:
		return level >= memory.Critical || growth > largeGrowth
	case hasBody && level == memory.Exhausted:
		return growth > largeGrowth
	case hasBody, level == memory.Overrun:
		return growth > growthPerProcessor(limit)
	case level == memory.Critical:
		return growth > largeGrowth
	}
	return isSuspect
}

// mayStopAt reports whether the node may stop the call at a level. It never stops top-level code, because every node
// must be able to load a module that is committed. A lone request may use all memory up to the limit.
func (s *watchSlot) mayStopAt(level memory.Level) bool {
	if level < memory.Overrun || !s.isLoaded {
		return false
	}
	return level == memory.Exhausted || !s.isAlone()
}

func (s *watchSlot) isAlone() bool { return s.watchdog.memory.IsAloneSince(s.began) }

// ErrBodyOutgrowsNode is the cause when a call that has read a large body needs more memory than the node has.
var ErrBodyOutgrowsNode = errors.New("processing the body needs more memory than the node has")

// describeStopForNode completes the error of a call that was stopped for the node's memory. If the call itself has
// taken much of that for a body, it fails as at its own heap limit, because a retry would be stopped too.
func (s *watchSlot) describeStopForNode(e *Error) {
	growth := max(s.allocated, s.heapGrowth.charged)
	hasFilledNode := s.isAlone() || growth > s.watchdog.memory.Limit()/3

	e.Err = memory.ErrShort
	if hasFilledNode && s.bufferedBytes.Load() > smallBody {
		e.Kind = Heap
		e.Err = ErrBodyOutgrowsNode
	}
	e.Message = "stopped because " + e.Err.Error()
}

// growthPerProcessor divides a tenth of the limit among the processors. Only one call per processor works on a large
// body, so calls of that size are safe together.
func growthPerProcessor(limit uint64) uint64 {
	return max(limit/10/uint64(max(runtime.GOMAXPROCS(0), 2)), largeGrowth)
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
	signal := s.watchdog.memory
	r := signal.ReadBefore(size)

	// Calls that were stopped may have left their memory behind. Each new call would add to that before it is stopped.
	if level := r.Level(); (level == memory.Overrun || level == memory.Exhausted) && s.mayStopAt(level) {
		signal.Collect()
		r = signal.Read()
	}
	r.Used += size

	const isSuspect = true // only a call with large values gets here
	return s.mustStopAt(r.Level(), max(s.allocated, s.heapGrowth.charged), isSuspect)
}
