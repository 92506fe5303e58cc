package ratelimit

import (
	"maps"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
)

// A total is the usage of one account in one period. It has a part for each process that has added to it. Once its
// month is old, each node seals it: it replaces the parts with one sum for each plan.
//
// Sums do not record which parts they contain, so they are never added to parts or to other sums. Each is a lower
// bound of the true total, and the greatest counts. Nodes therefore need not agree on when to seal. Totals are compared
// as a whole, not plan by plan, because 0.5.0 has saved parts under another plan, and those would count under both.

// sealDelay is how long sealing waits after a part of an old month has arrived. The parts of a total are spread over
// many messages or backup records, and sealing between two of them would keep only the greater half.
const sealDelay = 5 * time.Minute

// sealIfDue seals the totals of old months, once an hour: it replaces their parts with one sum for each plan.
func (t *totals) sealIfDue() {
	now := clock.Now()
	due := t.nextSealAt.Load()
	if now.Unix() < due {
		return
	}

	t.eachShard(func(s *totalShard) {
		if t.nextSealAt.Load() != due { // parts of an old month have begun to arrive, which postpones sealing
			return
		}

		// Parts of an old month can be unsent only if the clock has jumped.
		isOld := func(_ partRef, key totalKey) bool { return key.isPastNextPeriod(now) }
		maps.DeleteFunc(s.unsent, isOld)
		maps.DeleteFunc(s.unjournaled, isOld)
		for key, stored := range s.totalsByKey {
			if stored.parts != nil && key.isPastNextPeriod(now) {
				stored.seal()
				t.changeCount.Add(1)
			}
		}
	})
	t.nextSealAt.CompareAndSwap(due, now.Add(time.Hour).Unix())
}

// seal drops the parts, and keeps what reports need of them.
func (t *total) seal() {
	t.sums = sumByPlan(t.reportedParts())
	t.parts = nil
}

// sealedEarly reports whether a clock that was far ahead has sealed a month. The parts that were counted afterwards
// begin at zero, and are not added to the sums, so some requests are missing.
func (t *total) sealedEarly(key *totalKey, now time.Time) bool {
	const ordinarySkew = 24 * time.Hour // by which another node may seal a closed month before this one does
	return (t.sums != nil || t.sealedElsewhere) && key.Window == "month" && !key.isPastNextPeriod(now.Add(ordinarySkew))
}

// reportedParts returns what reports add up: either the sums or the parts.
func (t *total) reportedParts() []totalPart {
	if countsMoreThan(t.parts, t.sums) {
		return t.parts
	}
	return t.sums
}

// mergeSums merges a total that was sealed on another node or before a restart.
func (t *totals) mergeSums(key totalKey, incoming []totalPart) {
	s := t.shard(key.Account)
	t.lockAndDropExpired(s, clock.Now())
	defer s.mu.Unlock()

	stored := s.totalsByKey[key]
	if stored == nil {
		stored = t.create(s, key)
	}
	stored.sealedElsewhere = true
	if countsMoreThan(incoming, stored.reportedParts()) {
		stored.sums = incoming
		t.changeCount.Add(1)
	}
}

// countsMoreThan reports whether one version of a total has counted more than another, which may be nil.
func countsMoreThan(a, b []totalPart) bool { return b == nil || sumOfAmounts(a) > sumOfAmounts(b) }

// sumOfAmounts returns the sum of all amounts of the parts. It serves only to compare versions of a total.
func sumOfAmounts(parts []totalPart) (sum int64) {
	for i := range parts {
		for _, n := range parts[i].countFields() {
			sum += *n
		}
	}
	return sum
}

// sumByPlan returns the sum of each plan's parts, with the terms (such as the limit) of the latest part.
func sumByPlan(parts []totalPart) (sums []totalPart) {
	for _, part := range parts {
		i := slices.IndexFunc(sums, func(sum totalPart) bool { return sum.plan == part.plan })
		if i < 0 {
			i = len(sums)
			sums = append(sums, totalPart{terms: part.terms})
		}
		sums[i].add(part.Amounts)
		if part.setAt >= sums[i].setAt {
			sums[i].terms = part.terms
		}
	}
	return sums
}
