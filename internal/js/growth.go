package js

// growth estimates how much of the heap's growth one call has caused. Go does not count allocations by goroutine, so
// the estimate comes from timing: when the heap reaches a new peak, the increase is divided among the goroutines that
// were running. Growth while a call waits is not charged to it.
type growth struct {
	base    uint64 // heap size from which growth counts
	peak    uint64 // largest heap size that has been accounted for; at least base
	own     uint64 // the call's part of peak - base
	largest uint64 // the largest single step of own
	read    uint64 // bytes of bodies that have been charged
}

func newGrowth(base uint64) growth { return growth{base: base, peak: base} }

// observe accounts for a reading of the heap. running is the number of goroutines that may have caused the rise
// since the last reading, or 0 if the call was not among them.
func (g *growth) observe(heap heapSize, running int) {
	// If the baseline has fallen, memory has been freed.
	g.base, g.peak = min(g.base, heap.baseline), min(g.peak, heap.baseline)
	if heap.objects > g.peak {
		if running > 0 {
			step := (heap.objects - g.peak) / uint64(running)
			g.own, g.largest = g.own+step, max(g.largest, step)
		}
		g.peak = heap.objects
	}
	g.own = min(g.own, g.peak-g.base)
	g.largest = min(g.largest, g.own)
}

// chargeBodies accounts for the bodies that the call has read, total bytes so far. They are read while it waits, so no
// rise of the heap is charged for them. A call that does not keep them is spared, because the heap does not grow.
func (g *growth) chargeBodies(total uint64) {
	g.own, g.read = min(g.own+total-g.read, g.peak-g.base), total
}

// verdict returns Heap if the call has exceeded limit, and 0 if it may go on.
//
// Among n busy scripts, a runaway one is charged only 1/n of what it allocates. So the more the heap has grown, the
// less a call may contribute. Such a call has not provably exceeded its limit, and is stopped as Busy.
func (g *growth) verdict(limit uint64) Kind {
	switch {
	case g.own-g.largest <= limit/8: // a single large allocation may be another goroutine's
		return 0
	case g.own > limit:
		return Heap
	case float64(g.own)*float64(g.peak-g.base) > 4*float64(limit)*float64(limit):
		return Busy
	}
	return 0
}
