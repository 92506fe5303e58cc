package js

import "time"

// This file makes hung calls give up their large bodies for a call that needs the memory; see [evictables].

// evictForBudget makes calls give way while b waits for some bytes of its budget, until stop is called.
func (b *Bodies) evictForBudget(needed int64) (stop func()) {
	d := b.demandFor("heap", func(held *Bodies) bool {
		reserved := held.size.Load() - held.messageSize.Load()
		return held.budget == b.budget && reserved > smallBody
	})
	return repeatDuringWait(b.maxWait, func(waited time.Duration) { b.evictBytes(d, needed, waited) })
}

// growClaim claims n more bytes of the node's memory. It has the results of [memory.Claim.Grow].
func (b *Bodies) growClaim(n int, patience time.Duration) error {
	total := b.claimed.Add(int64(n))
	if total <= smallBody {
		return b.claim.Grow(b.ctx, n, patience)
	}

	reading := b.claim.Signal.Read()
	if reading.HasRoom() {
		return b.claim.Grow(b.ctx, n, patience)
	}

	// The claim of a task has ended with its request, so it may make nobody wait while the node fills up. During a
	// shortage, each new body therefore displaces as many bytes, even without a wait.
	d := b.demandFor(nodeLimitName, func(held *Bodies) bool { return held.size.Load() > smallBody })
	if reading.IsShort() {
		b.displaced.Add(b.evictBytes(d, total-b.displaced.Load(), 0))
	}

	stop := repeatDuringWait(patience, func(waited time.Duration) { b.evictBytes(d, total, waited) })
	defer stop()
	return b.claim.Grow(b.ctx, n, patience)
}

// demandFor describes a wait of b at the named limit. helps tells whether the bodies of another call count against it.
func (b *Bodies) demandFor(limit string, helps func(held *Bodies) bool) *demand {
	return &demand{
		needed: "the memory of its body",
		limit:  limit,
		helps: func(e *evictable) bool {
			held := e.heldBodies()
			return held != nil && held != b && helps(held)
		},
		patience: b.maxWait,
		grace:    b.maxWait / 2,
	}
}

// evictBytes makes calls give way until their bodies add up to the needed bytes, or none is left. It returns that sum.
func (b *Bodies) evictBytes(d *demand, needed int64, waited time.Duration) (freed int64) {
	for freed < needed {
		evicted, found := b.others.evictOne(d, waited)
		if !found {
			break
		}
		freed += evicted.heldBodies().size.Load()
	}
	return freed
}
