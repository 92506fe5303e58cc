package memory

import (
	"runtime/metrics"
	"sync"
	"sync/atomic"
)

// Level says how much memory is left.
type Level int

// The levels.
const (
	Enough    Level = iota // nothing is refused, freed or stopped
	Short                  // caches and VMs are freed, and new work shares the allowance
	Overrun                // as Short, but the collector is falling behind, so very large calls are stopped
	Critical               // the allowance shrinks, and scripts that have grown are stopped
	Exhausted              // the process is about to be killed
)

// String returns the name of the level in lower case.
func (l Level) String() string {
	return [...]string{"enough", "short", "overrun", "critical", "exhausted"}[l]
}

// These are percentages of the limit.
const (
	scarcePercent    = 66
	crowdPercent     = 80
	shortPercent     = 85
	criticalPercent  = 92
	allowancePercent = 5
	overshootPercent = 3
)

// minOvershoot replaces overshootPercent for small limits. The collector misses its goal by about as much on any node.
const minOvershoot = 12 << 20

// Heap is a measurement of the process, in bytes.
type Heap struct {
	// Used is the live heap as of the last collection, plus the stacks.
	Used uint64
	// WithGarbage is Used plus what has been allocated since. The next collection cannot find more.
	WithGarbage uint64
	// Occupied is WithGarbage plus fragmentation and the runtime's own data.
	Occupied uint64
	// SoftLimit is Go's limit on Occupied. It is the signal's limit, unless GOMEMLIMIT sets another.
	SoftLimit uint64
	// Sockets is what the kernel holds for the process's sockets. In a [Reading], the other fields include it.
	Sockets uint64

	live uint64 // Used without stacks and sockets; only a collection changes it
}

// withSockets adds the memory of the sockets. The [Follower] has lowered Go's soft limit by as much.
func (h Heap) withSockets(bytes uint64) Heap {
	h.Sockets = bytes
	h.Used += bytes
	h.WithGarbage += bytes
	h.Occupied += bytes
	h.SoftLimit += bytes
	return h
}

// heapMeter measures the process without allocating, so that its callers never wait for the garbage collector.
type heapMeter struct {
	mu      sync.Mutex // held during an update
	samples [7]metrics.Sample

	// These are the latest measurement.
	used, withGarbage, occupied, softLimit, live atomic.Uint64
}

// measure takes about a microsecond. While another caller measures, it returns the previous result instead of waiting.
// In a crowd, each waiter would get its turn only after thousands of other goroutines, and the queue would fill the
// node.
func (m *heapMeter) measure() Heap {
	if m.mu.TryLock() {
		m.update()
		m.mu.Unlock()
	}
	return Heap{
		Used:        m.used.Load(),
		WithGarbage: m.withGarbage.Load(),
		Occupied:    m.occupied.Load(),
		SoftLimit:   m.softLimit.Load(),
		live:        m.live.Load(),
	}
}

func (m *heapMeter) update() {
	samples := &m.samples
	*samples = [...]metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/stacks:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/gc/gomemlimit:bytes"},
	}
	metrics.Read(samples[:])

	live := samples[0].Value.Uint64()
	objects := samples[1].Value.Uint64()
	stacks := samples[2].Value.Uint64()
	mapped := samples[3].Value.Uint64()
	unused := samples[4].Value.Uint64() + samples[5].Value.Uint64()

	m.used.Store(live + stacks)
	m.withGarbage.Store(objects + stacks)
	m.occupied.Store(mapped - unused)
	m.softLimit.Store(samples[6].Value.Uint64())
	m.live.Store(live)
}

// Reading is a measurement and the limit that applies to it. It is zero while the signal is off.
type Reading struct {
	Heap
	Limit uint64
}

// Level returns the level of the reading.
//
// Go's collector keeps Occupied below the soft limit while it can. If it is above, the heap grows faster than
// collections end, so Used is out of date.
func (r Reading) Level() Level {
	overshoot := max(r.percent(overshootPercent), minOvershoot)
	switch {
	case r.Used > r.Limit, r.Occupied > r.softLimit()+overshoot:
		return Exhausted
	case r.Used > r.percent(criticalPercent):
		return Critical
	case r.IsShort() && r.IsCollectorBehind():
		return Overrun
	case r.IsShort():
		return Short
	}
	return Enough
}

// IsShort reports whether a collection has found a shortage.
func (r Reading) IsShort() bool { return r.Used > r.percent(shortPercent) }

// HasRoom reports whether memory is [Enough] even if nothing that was allocated since the last collection is garbage.
func (r Reading) HasRoom() bool {
	return r.WithGarbage <= r.percent(shortPercent) && r.Level() == Enough
}

// IsScarce reports whether open connections should make do with small buffers. That begins well before a shortage,
// because they cannot be refused, and thousands of them need the rest even so.
func (r Reading) IsScarce() bool { return r.WithGarbage > r.percent(scarcePercent) }

// Allowance is how much new work may take without room. It keeps a node useful whose tables fill most of its memory.
func (r Reading) Allowance() uint64 { return r.percent(allowancePercent) }

// CurrentAllowance is the allowance, or a quarter of it from the level [Critical] on.
func (r Reading) CurrentAllowance() uint64 {
	if r.Level() >= Critical {
		return r.Allowance() / 4
	}
	return r.Allowance()
}

// hasMuchGarbage reports whether so much has been allocated since the last collection that Go would soon start the next
// by itself.
func (r Reading) hasMuchGarbage() bool { return r.WithGarbage > r.Used+r.Allowance() }

// IsCollectorBehind reports whether the heap grows faster than collections end.
func (r Reading) IsCollectorBehind() bool { return r.Occupied > r.softLimit() }

func (r Reading) softLimit() uint64 { return max(r.Limit, r.SoftLimit) }

// footprint is Used plus fragmentation and the runtime's own data, which no collection frees. Thousands of goroutines
// make these a tenth of a small node, so that Go would collect without pause long before memory is [Short].
func (r Reading) footprint() uint64 { return r.Used + max(r.Occupied, r.WithGarbage) - r.WithGarbage }

// isFull is [Reading.IsShort] for the footprint.
func (r Reading) isFull() bool { return r.footprint() > r.percent(shortPercent) }

// below returns by how much used is below a percentage of the limit, or 0.
func (r Reading) below(percent, used uint64) uint64 { return max(r.percent(percent), used) - used }

func (r Reading) percent(n uint64) uint64 { return r.Limit / 100 * n }
