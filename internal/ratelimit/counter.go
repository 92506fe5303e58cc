package ratelimit

import (
	"math"
	"slices"
	"time"
)

// counter is what a node knows of a key. Times are in nanoseconds, see [Limiter.now].
type counter struct {
	key          Key
	older, newer *counter // in its pool

	partLength  int64 // of a part of the window
	currentPart int64 // the number of the part that now is in
	expires     int64 // for a calendar period, whose parts do not move; otherwise 0
	pace        int64 // how long it takes to refill the bucket by one
	fullAt      int64 // when the bucket will be full again
	resetAt     int64 // when it was last reset, or 0
	own         tally
	others      []otherTally

	unsent   int64 // what this node has counted, less refunds, since its last update
	queued   bool  // whether it is in [shard.unsentKeys]
	exposed  bool  // whether a snapshot has included some of unsent
	refunded bool  // whether other nodes may know of a count that was refunded
	pool     Pool
	excess   uint32 // the sum of [Claim.Excess] that is not deducted yet; neither saved nor shared
}

// otherTally is the [tally] of another process. A calendar period has one for each start of a node, and needs only
// their sums, so its inPart is nil.
type otherTally struct {
	node, total, sum uint64
	inPart           *[keptParts]uint32
}

// countIn returns the count of a part. The sum of a calendar period fills one part after another, as in
// [counter.charge].
func (o *otherTally) countIn(part int64) uint64 {
	if o.inPart != nil {
		return uint64(o.inPart[part%keptParts])
	}
	filled := uint64(windowParts-part%keptParts) * math.MaxUint32 //nolint:gosec // not negative
	return min(o.sum-min(o.sum, filled), math.MaxUint32)
}

// expand returns the tally in the form that messages have.
func (o *otherTally) expand() tally {
	t := tally{total: o.total}
	for part := range int64(keptParts) {
		t.add(part, o.countIn(part))
	}
	return t
}

// maxDebt is how many windows it can take to refill the bucket.
const maxDebt = 16

func (c *counter) window() int64 { return c.partLength * windowParts }

// isDurable reports whether the counter is saved.
func (c *counter) isDurable() bool { return c.window() >= int64(MinQuota) }

// partAt returns the number of the part of a time.
func (c *counter) partAt(at int64) int64 {
	if c.expires != 0 {
		return windowParts
	}
	return at / c.partLength
}

// advance forgets what is not in the window any more.
func (c *counter) advance(now int64) {
	part := c.partAt(now)
	from := max(c.currentPart, part-keptParts)
	c.currentPart = max(c.currentPart, part)
	for from < part {
		from++
		c.own.drop(from)
		for i := range c.others {
			other := &c.others[i]
			other.sum -= other.countIn(from)
			other.inPart[from%keptParts] = 0 // a calendar period never moves
		}
	}
}

// used is how many requests count.
func (c *counter) used() uint64 {
	sum := c.own.sum
	for i := range c.others {
		sum += c.others[i].sum
	}
	return sum
}

// usedInPart is how many of them came in a part.
func (c *counter) usedInPart(part int64) uint64 {
	sum := uint64(*c.own.slot(part))
	for i := range c.others {
		sum += c.others[i].countIn(part)
	}
	return sum
}

// timeUntilAtMost is how long it takes until at most n requests count, together with those in also.
func (c *counter) timeUntilAtMost(n uint64, also *tally, now int64) int64 {
	remaining := c.used() + also.sum
	part := c.currentPart - keptParts
	for remaining > n && part < c.currentPart {
		part++
		remaining -= c.usedInPart(part) + uint64(*also.slot(part))
	}
	return max((part+keptParts)*c.partLength-now, 0)
}

// takeFromBucket takes n requests out of the bucket, or returns them if n is negative. It overdraws up to a number of
// windows.
func (c *counter) takeFromBucket(n, windows, now int64) {
	maxDelay := windows * c.window()
	n = min(max(n, -maxDelay/c.pace), maxDelay/c.pace)
	c.fullAt = min(max(c.fullAt, now)+n*c.pace, max(c.fullAt, now+maxDelay))
}

// setPace changes how quickly the bucket is refilled. A slower pace does not delay the time at which it is full: what
// a higher limit has admitted is no debt.
func (c *counter) setPace(pace, now int64) {
	if pace < c.pace && c.fullAt > now {
		c.fullAt = now + int64(float64(c.fullAt-now)/float64(c.pace)*float64(pace))
	}
	c.pace = pace
}

// isIdle reports whether nothing is lost with the counter.
func (c *counter) isIdle(now int64) bool {
	if c.expires != 0 {
		return now >= c.expires && now >= c.expires+int64(c.retention(now))
	}
	c.advance(now)
	return c.used() == 0 && c.fullAt <= now && !c.queued && !c.remembersReset(now)
}

// decide admits a claim or not, and counts it if it does. also has the counts of [Claim.Also], and periodLeft is the
// rest of a calendar period.
//
//nolint:gosec // amounts are at most MaxLimit, and sums far below 1<<63
func (c *counter) decide(claim *Claim, also *tally, periodLeft time.Duration, now int64) (d Decision) {
	rule := &claim.Rule
	cost := uint64(claim.Cost)
	usesBucket := c.expires == 0 && (claim.Mode == Count || claim.Mode == Peek)
	c.advance(now)
	if claim.Mode == Charge {
		c.excess += claim.Excess
		if c.excess >= Million {
			c.excess -= Million
			cost--
		}
		return c.charge(cost, rule.pace)
	}
	if claim.Mode == Counted {
		cost = 0
	} else if claim.Mode == Below {
		cost = 1
	} else if rule.pace < c.pace { // only an admission slows it, so that earlier requests keep their pace
		c.setPace(rule.pace, now)
	}
	used := c.used() + also.sum
	withinBurst := !usesBucket || (cost <= rule.burst && c.fullAt-now <= int64(rule.burst-cost)*rule.pace)
	d.Pass = used+cost <= rule.limit && withinBurst
	if d.Pass && claim.Mode == Count {
		c.own.total += cost
		c.own.add(c.currentPart, cost)
		used += cost
		d.Receipt = Receipt{key: c.key, part: c.currentPart, reset: c.resetAt, cost: uint32(cost)}
		if usesBucket {
			c.setPace(rule.pace, now)
			c.takeFromBucket(int64(cost), maxDebt, now)
		}
	}
	left := rule.limit - min(used, rule.limit)
	if usesBucket && c.fullAt > now {
		left = min(left, rule.burst-min(uint64((c.fullAt-now+rule.pace-1)/rule.pace), rule.burst))
	}
	d.Used = int64(used)
	d.Left = int(left)
	want := left + 1
	if !d.Pass {
		want = cost
	}
	switch {
	case !d.Pass && cost > rule.burst:
		d.More = Never
	case c.expires != 0:
		d.More = periodLeft
	case want <= rule.limit:
		d.More = time.Duration(c.timeUntilAtMost(rule.limit-want, also, now))
	}
	if usesBucket && want <= rule.burst {
		d.More = max(d.More, time.Duration(c.fullAt-now-int64(rule.burst-want)*rule.pace))
	}
	return d
}

// charge counts a cost without a decision. A calendar period continues in its unused parts when one is full.
func (c *counter) charge(cost uint64, pace int64) Decision {
	part := c.currentPart
	for c.expires != 0 && part > 0 && uint64(*c.own.slot(part))+cost > math.MaxUint32 {
		part--
	}
	c.own.total += cost
	c.own.add(part, cost)
	c.pace = pace
	//nolint:gosec // at most MaxLimit
	return Decision{Pass: true, Receipt: Receipt{key: c.key, part: part, reset: c.resetAt, cost: uint32(cost)}}
}

// refund takes back a count, and reports whether it was still there.
func (c *counter) refund(r Receipt, now int64) bool {
	c.advance(now)
	inWindow := r.part >= c.currentPart-windowParts && r.part <= c.currentPart
	if r.reset != c.resetAt || !inWindow || *c.own.slot(r.part) < r.cost {
		return false
	}
	*c.own.slot(r.part) -= r.cost
	c.own.sum -= uint64(r.cost)
	c.takeFromBucket(-int64(r.cost), maxDebt, now)
	if c.unsent >= int64(r.cost) && !c.exposed {
		c.own.total -= uint64(r.cost) // format 2 takes any growth for requests
	} else {
		c.own.total++
		c.refunded = true
	}
	return true
}

// mergeRemote takes in what a node said at a time that it has admitted. Its parts begin so many parts before ours at
// most: nothing is to be forgotten too early.
func (c *counter) mergeRemote(from *header, entry *counterEntry, at, skew, now int64) {
	c.advance(now)
	if !c.hearReset(entry.resetAt, now) {
		return
	}
	i := slices.IndexFunc(c.others, func(t otherTally) bool { return t.node == from.node })
	if i < 0 {
		// perhaps of nodes that are gone
		c.others = slices.DeleteFunc(c.others, func(t otherTally) bool { return t.sum == 0 })
		i = len(c.others)
		c.others = append(withRoom(c.others), otherTally{node: from.node})
		if c.expires == 0 {
			c.others[i].inPart = new([keptParts]uint32)
		}
	}
	known := &c.others[i]
	if entry.total <= known.total {
		return // it came late, or twice
	}
	growth := entry.total - known.total
	isFirst := known.total == 0
	var received tally
	if c.expires != 0 {
		skew = 0 // its parts are not times
	}
	for age, n := range entry.countByAge {
		if partsAgo := c.currentPart - c.partAt(at) + max(int64(age)-skew, 0); partsAgo <= windowParts {
			received.add(c.currentPart-partsAgo, uint64(n))
		}
	}
	known.total = entry.total
	known.sum = received.sum
	if known.inPart != nil {
		*known.inPart = received.inPart
	}
	if entry.pace < c.pace || c.unsent <= 0 {
		c.setPace(entry.pace, now)
	}
	// Only requests of the last moments go into the bucket. It may have been refilled since older ones, or they may
	// have been admitted under a higher limit.
	switch {
	case c.expires != 0:
	case from.kind == kindUpdate:
		c.takeFromBucket(entry.unsent, maxDebt, now)
	case from.kind == kindLegacy && !isFirst && at == now:
		c.takeFromBucket(int64(min(growth, known.sum)), 1, now) //nolint:gosec // at most kept<<32
	}
}

const (
	// windowParts is into how many parts a window is divided.
	windowParts = 16
	// keptParts is how many parts count: the newest is not over yet.
	keptParts = windowParts + 1
)

// tally is how many requests for a key one node has let through, by the part of the window that they came in.
type tally struct {
	total  uint64 // whenever they came; only grows
	sum    uint64 // of inPart
	inPart [keptParts]uint32
}

// slot is the number of a part.
func (t *tally) slot(part int64) *uint32 { return &t.inPart[part%keptParts] }

func (t *tally) add(part int64, n uint64) {
	count := t.slot(part)
	n = min(n, math.MaxUint32-uint64(*count))
	*count += uint32(n) //nolint:gosec // bounded above
	t.sum += n
}

func (t *tally) drop(part int64) {
	count := t.slot(part)
	t.sum -= uint64(*count)
	*count = 0
}
