package js

// heapGrowth estimates how much of the heap's growth one call has caused. Go does not count allocations by goroutine,
// so the estimate comes from timing: when the heap reaches a new peak, the increase is divided among the goroutines
// that were running. Growth while a call waits is not charged to it.
type heapGrowth struct {
	base        uint64 // heap size from which growth counts
	peak        uint64 // largest heap size that has been accounted for; at least base
	charged     uint64 // the part of peak - base that is charged to the call
	largestStep uint64 // the largest single increase charged to the call
	bodyBytes   uint64 // bytes of bodies that have been charged
}

func newGrowth(base uint64) heapGrowth { return heapGrowth{base: base, peak: base} }

// observe updates the estimate with a new heap reading. Any growth since the last reading is divided by suspects, the
// number of goroutines that may have caused it. Pass 0 if the call cannot have caused the growth.
func (g *heapGrowth) observe(heap heapSize, suspects int) {
	// heap.objects is the present size of the heap. A lower heap.baseline means that memory was freed, so measure
	// further growth from there.
	g.base = min(g.base, heap.baseline)
	g.peak = min(g.peak, heap.baseline)

	if heap.objects > g.peak {
		if suspects > 0 {
			step := (heap.objects - g.peak) / uint64(suspects)
			g.charged += step
			g.largestStep = max(g.largestStep, step)
		}
		g.peak = heap.objects
	}

	g.charged = min(g.charged, g.peak-g.base)
	g.largestStep = min(g.largestStep, g.charged)
}

// resetChargedGrowth resets the heap growth charged to the call, so that only growth after the given reading counts
// against its limit. The total growth (g.peak - g.base), from which [heapGrowth.checkLimit] detects memory pressure, is
// kept.
func (g *heapGrowth) resetChargedGrowth(heap heapSize) {
	g.observe(heap, 0) // 0: charge nothing to the call
	g.charged = 0
	g.largestStep = 0
}

// chargeBodies charges the call for the bodies that it has read; total is their combined size so far. observe misses
// this growth, because bodies are read while the call waits. The charge is capped at the actual growth of the heap, so
// a call that discards its bodies is not penalized.
func (g *heapGrowth) chargeBodies(total uint64) {
	g.charged = min(g.charged+total-g.bodyBytes, g.peak-g.base)
	g.bodyBytes = total
}

// checkLimit returns Heap if the call has exceeded limit, Busy if it must stop because of memory pressure, and 0 if it
// may continue.
//
// When n scripts run at once, a runaway script is charged only 1/n of its allocations. To compensate, the threshold for
// stopping a call falls as the whole heap grows. A call stopped by the lower threshold may be within its own limit, so
// the result is Busy rather than Heap.
func (g *heapGrowth) checkLimit(limit uint64) Kind {
	switch {
	case g.charged-g.largestStep <= limit/8: // ignore the largest increase, which another goroutine may have caused
		return 0
	case g.charged > limit:
		return Heap
	case float64(g.charged)*float64(g.peak-g.base) > 4*float64(limit)*float64(limit):
		return Busy
	}
	return 0
}
