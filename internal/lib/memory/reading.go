package memory

import "runtime/metrics"

// Level says how much memory is left.
type Level int

// The levels.
const (
	Enough    Level = iota // nothing is refused, freed or stopped
	Short                  // caches and VMs are freed, and new work shares the allowance
	Critical               // one request at a time gets large bodies, and scripts that have grown are stopped
	Exhausted              // the process is about to be killed
)

// String returns the name of the level in lower case.
func (l Level) String() string { return [...]string{"enough", "short", "critical", "exhausted"}[l] }

// These are percentages of the limit.
const (
	shortPercent     = 85
	criticalPercent  = 92
	allowancePercent = 5
)

// Heap is a measurement of the process, in bytes.
type Heap struct {
	// Used is the live heap as of the last collection, plus the stacks.
	Used uint64
	// WithGarbage is Used plus what has been allocated since. The next collection cannot find more.
	WithGarbage uint64
	// Goal is the value of WithGarbage at which the next collection should have ended.
	Goal uint64
}

// measureHeap measures the process. It takes about a microsecond.
func measureHeap() Heap {
	samples := [...]metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/gc/heap/goal:bytes"},
		{Name: "/memory/classes/heap/stacks:bytes"},
	}
	metrics.Read(samples[:])

	stacks := samples[3].Value.Uint64()
	return Heap{
		Used:        samples[0].Value.Uint64() + stacks,
		WithGarbage: samples[1].Value.Uint64() + stacks,
		Goal:        samples[2].Value.Uint64() + stacks,
	}
}

// Reading is a measurement and the limit that applies to it. It is zero while the signal is off.
type Reading struct {
	Heap
	Limit uint64
}

// Level returns the level of the reading.
func (r Reading) Level() Level {
	hasOutrunCollector := r.WithGarbage > max(r.Limit, r.Goal)
	switch {
	case r.Used > r.Limit, hasOutrunCollector:
		return Exhausted
	case r.Used > r.percent(criticalPercent):
		return Critical
	case r.Used > r.percent(shortPercent):
		return Short
	}
	return Enough
}

// HasRoom reports whether memory is [Enough] even if nothing that was allocated since the last collection is garbage.
func (r Reading) HasRoom() bool { return max(r.Used, r.WithGarbage) <= r.percent(shortPercent) }

// Allowance is how much new work may take without room. It keeps a node useful whose tables fill most of its memory.
func (r Reading) Allowance() uint64 { return r.percent(allowancePercent) }

// MayBeCritical reports whether a collection could find a level of [Critical] or worse, and has much to examine.
func (r Reading) MayBeCritical() bool {
	return r.WithGarbage > r.percent(criticalPercent) && r.hasMuchGarbage()
}

// hasMuchGarbage reports whether so much has been allocated since the last collection that Go would soon start the next
// by itself.
func (r Reading) hasMuchGarbage() bool { return r.WithGarbage > r.Used+r.Allowance() }

func (r Reading) percent(n uint64) uint64 { return r.Limit / 100 * n }
