package memory

import (
	"cmp"
	"slices"
	"time"
)

const (
	// regrowthPercent is the growth after which a shortage that shedding has not ended causes more shedding. Without
	// it, a node with large tables would never keep anything in its caches.
	regrowthPercent = 5
	// futilePause is how long the VMs of a module are spared after replacing them has freed little.
	futilePause = time.Minute
	// returnTime lets short calls end, so that their VMs are freed by the same collection as the idle ones.
	returnTime = 20 * time.Millisecond
)

// Holder keeps memory that the node can do without.
type Holder interface {
	// Estimate returns how many bytes the holder probably has, and how many it could have.
	Estimate() (likely, possible uint64)
	// Free drops some or all of them, and reports whether there was anything to drop.
	Free() bool
}

// Stage orders the holders. A later stage is freed only if memory is still short.
type Stage int

// The stages.
const (
	Caches Stage = iota
	VMs
)

type registration struct {
	Holder
	stage Stage
	owner Owner

	sparedUntil time.Time // belongs to the shedder
}

// Register has a holder freed during shortages, until [Signal.Unregister].
func (s *Signal) Register(h Holder, stage Stage, owner Owner) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.holders == nil {
		s.holders = map[Holder]*registration{}
	}
	s.holders[h] = &registration{Holder: h, stage: stage, owner: owner}
}

// Unregister undoes [Signal.Register].
func (s *Signal) Unregister(h Holder) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.holders, h)
}

// holdersOf returns the holders of a stage, beginning with the one that could have the most.
func (s *Signal) holdersOf(stage Stage) []*registration {
	var holders []*registration
	s.mu.Lock()
	for _, h := range s.holders {
		if h.stage == stage {
			holders = append(holders, h)
		}
	}
	s.mu.Unlock()

	// s.mu is released first, because holders use the signal under their own locks.
	possible := make(map[*registration]uint64, len(holders))
	for _, h := range holders {
		_, possible[h] = h.Estimate()
	}
	slices.SortFunc(holders, func(a, b *registration) int { return cmp.Compare(possible[b], possible[a]) })
	return holders
}

// shedder frees holders. It belongs to the goroutine of Signal.monitor.
type shedder struct {
	signal *Signal
	lowest Reading // the lowest since the last shedding; zero unless the shortage has lasted since then

	shedForCrowdAt time.Time
}

// isDue reports whether a shortage has begun, or has become worse.
func (d *shedder) isDue(r Reading) bool {
	switch {
	case !r.IsShort():
		d.lowest = Reading{}
		return false
	case r.Used < d.lowest.Used:
		d.lowest = r
		return false
	}

	critical := r.percent(criticalPercent)
	hasBecomeCritical := r.Used > critical && d.lowest.Used <= critical
	return hasBecomeCritical || r.Used > d.lowest.Used+r.percent(regrowthPercent)
}

// shed frees holders until the shortage is over, or none is left.
func (d *shedder) shed() {
	s := d.signal
	d.free(s.holdersOf(Caches))

	// Losing its VMs costs a module its variables, so an overload that comes in waves does not repeat that in vain.
	var due, spared []*registration
	for _, h := range s.holdersOf(VMs) {
		if time.Now().Before(h.sparedUntil) {
			spared = append(spared, h)
		} else {
			due = append(due, h)
		}
	}
	d.freeWhile(Short, due)
	d.freeWhile(Critical, spared)

	d.lowest = s.read()
}

// shedForCrowd frees caches while requests are refused. That begins below [Short], and keeps memory from getting there.
func (d *shedder) shedForCrowd() {
	s := d.signal
	if s.watcher.isRefusing.Load() && time.Since(d.shedForCrowdAt) >= fillTime {
		d.free(s.holdersOf(Caches))
		d.shedForCrowdAt = time.Now()
	}
}

// freeWhile frees holders in their order while memory has at least the given level. Only a collection shows what they
// held, so it frees one, then two, then four, unless there is no time left for that.
func (d *shedder) freeWhile(level Level, holders []*registration) {
	for size := 1; len(holders) > 0; size *= 2 {
		current := d.signal.read().Level()
		if current < level {
			return
		}
		if current == Exhausted || size > len(holders) {
			size = len(holders)
		}

		d.free(holders[:size])
		holders = holders[size:]
	}
}

// free frees some holders, and collects their memory.
func (d *shedder) free(holders []*registration) {
	s := d.signal
	before := s.read()

	var freed []*registration
	for _, h := range holders {
		if h.Free() {
			freed = append(freed, h)
		}
	}
	if freed == nil {
		return
	}

	time.Sleep(returnTime) //nolint:forbidigo // it is brief, and nothing cancels shedding
	s.Collect()

	gain := before.Used - min(s.read().Used, before.Used)
	owners := make([]Owner, len(freed))
	for i, h := range freed {
		owners[i] = h.owner
		if gain < before.Allowance() {
			h.sparedUntil = time.Now().Add(futilePause)
		}
	}
	if observer := s.observer.Load(); observer != nil {
		observer.Freed(owners, gain)
	}
}
