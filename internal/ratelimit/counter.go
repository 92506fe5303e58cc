package ratelimit

import (
	"math"
	"slices"
	"time"
)

// counter is what a node knows about a key: its own counts, those of other nodes, and the token bucket. Times are in
// nanoseconds; see [Limiter.now].
type counter struct {
	key          Key
	older, newer *counter // its neighbors in the LRU list of its pool

	partLength     int64 // the length of one part of the window
	currentPart    int64 // the number of the newest part
	expires        int64 // when a calendar period expires; 0 for a sliding window
	refillInterval int64 // how long it takes to refill the bucket by one token
	fullAt         int64 // when the bucket will be full again
	resetAt        int64 // when it was last reset, or 0
	ownTally       tally
	others         []otherTally

	unsentCount      int64 // what this node has counted, less refunds, since its last update to the others
	isQueued         bool  // whether it is in [shard.unsentKeys]
	isUnjournaled    bool  // whether it is in [shard.unjournaledKeys]
	unsentInSnapshot bool  // whether a snapshot has included some of unsentCount
	refunded         bool  // whether other nodes may know of a count that was refunded
	pool             Pool
	roundingExcess   uint32 // by how many millionths charges were rounded up; neither saved nor shared
}

// otherTally is the [tally] of another process. A calendar period has one for each start of a node, and needs only
// their sums, so its inPart is nil.
type otherTally struct {
	node, total, sum uint64
	inPart           *[keptParts]uint32
}

// countIn returns the count of a part of the window. A calendar period has only a sum, which is spread over the parts
// by filling one after another, as in [counter.charge].
func (o *otherTally) countIn(part int64) uint64 {
	if o.inPart != nil {
		return uint64(o.inPart[part%keptParts])
	}
	filled := uint64(windowParts-part%keptParts) * math.MaxUint32 //nolint:gosec // not negative
	return min(o.sum-min(o.sum, filled), math.MaxUint32)
}

// toTally returns the tally in the form that messages have.
func (o *otherTally) toTally() tally {
	t := tally{total: o.total}
	for part := range int64(keptParts) {
		t.add(part, o.countIn(part))
	}
	return t
}

// maxDebtWindows is how many windows it can take to refill the bucket.
const maxDebtWindows = 16

func (c *counter) window() int64 { return c.partLength * windowParts }

// isDurable reports whether the counter is saved to the file.
func (c *counter) isDurable() bool { return c.window() >= int64(MinQuotaWindow) }

// partAt returns the number of the part that a time falls into. For a calendar period, it is always the same.
func (c *counter) partAt(at int64) int64 {
	if c.expires != 0 {
		return windowParts
	}
	return at / c.partLength
}

// advanceWindowTo moves the window to now, and forgets the parts that have left it.
func (c *counter) advanceWindowTo(now int64) {
	part := c.partAt(now)
	from := max(c.currentPart, part-keptParts)
	c.currentPart = max(c.currentPart, part)

	for from < part {
		from++
		c.ownTally.drop(from)
		for i := range c.others {
			other := &c.others[i]
			other.sum -= other.countIn(from)
			other.inPart[from%keptParts] = 0 // a calendar period never moves
		}
	}
}

// used returns the count of all nodes in the window.
func (c *counter) used() uint64 {
	sum := c.ownTally.sum
	for i := range c.others {
		sum += c.others[i].sum
	}
	return sum
}

// usedInPart returns the count of all nodes in one part.
func (c *counter) usedInPart(part int64) uint64 {
	sum := uint64(*c.ownTally.countOfPart(part))
	for i := range c.others {
		sum += c.others[i].countIn(part)
	}
	return sum
}

// timeUntilAtMost returns how long it takes until at most n requests count, together with those in also.
func (c *counter) timeUntilAtMost(n uint64, also *tally, now int64) int64 {
	remaining := c.used() + also.sum
	part := c.currentPart - keptParts
	for remaining > n && part < c.currentPart {
		part++
		remaining -= c.usedInPart(part) + uint64(*also.countOfPart(part))
	}
	return max((part+keptParts)*c.partLength-now, 0)
}

// takeFromBucket takes n tokens out of the bucket, or returns them if n is negative. The bucket can be overdrawn, but
// never takes longer than the given number of windows to refill.
func (c *counter) takeFromBucket(n, windows, now int64) {
	maxDelay := windows * c.window()
	n = min(max(n, -maxDelay/c.refillInterval), maxDelay/c.refillInterval)
	c.fullAt = min(max(c.fullAt, now)+n*c.refillInterval, max(c.fullAt, now+maxDelay))
}

// setRefillInterval changes how quickly the bucket is refilled: interval is the time for one token. A longer interval
// does not delay the time at which the bucket is full, because the requests that a higher limit has admitted are not a
// debt.
func (c *counter) setRefillInterval(interval, now int64) {
	if interval < c.refillInterval && c.fullAt > now {
		c.fullAt = now + int64(float64(c.fullAt-now)/float64(c.refillInterval)*float64(interval))
	}
	c.refillInterval = interval
}

// isIdle reports whether the counter can be dropped without losing anything.
func (c *counter) isIdle(now int64) bool {
	if c.expires != 0 { // a calendar period
		return now >= c.expires && now >= c.expires+int64(c.retention(now))
	}
	c.advanceWindowTo(now)
	return c.used() == 0 && c.fullAt <= now && !c.isQueued && !c.remembersReset(now)
}

// decide admits or rejects a claim (a request's demand on a limit), and counts its cost if the claim's mode says so. A
// claim must fit both into the limit of the window and into the token bucket, which limits bursts. also has the counts
// of the other keys in [Claim.Also], and periodLeft is the time until a calendar period ends.
//
//nolint:gosec // amounts are at most MaxLimit, and sums far below 1<<63
func (c *counter) decide(claim *Claim, also *tally, periodLeft time.Duration, now int64) (decision Decision) {
	rule := &claim.Rule
	cost := uint64(claim.Cost)
	usesBucket := c.usesBucket(claim.Mode)
	c.advanceWindowTo(now)

	if claim.Mode == ModeCharge {
		return c.charge(c.deductRoundingExcess(cost, claim.Excess), rule.refillInterval)
	}
	if rule.isUnlimited {
		return c.admitUnlimited(claim, also, periodLeft)
	}

	switch {
	case claim.Mode == ModePeekCounted:
		cost = 0 // an earlier step has counted the request
	case claim.Mode == ModePeekBelow:
		cost = 1 // it passes while anything is left
	case rule.refillInterval < c.refillInterval:
		// A faster refill applies at once. A slower one applies only when a request is admitted below, so that earlier
		// requests keep theirs.
		c.setRefillInterval(rule.refillInterval, now)
	}

	used := c.used() + also.sum
	// The bucket has enough tokens if it would be full within the time that it takes to refill burst - cost of them.
	withinBurst := !usesBucket || (cost <= rule.burst && c.fullAt-now <= int64(rule.burst-cost)*rule.refillInterval)
	decision.Pass = used+cost <= rule.limit && withinBurst
	if decision.Pass && claim.Mode == ModeCount {
		c.ownTally.total += cost
		c.ownTally.add(c.currentPart, cost)
		used += cost
		decision.Receipt = Receipt{key: c.key, part: c.currentPart, resetAt: c.resetAt, cost: uint32(cost)}
		if usesBucket {
			c.setRefillInterval(rule.refillInterval, now)
			c.takeFromBucket(int64(cost), maxDebtWindows, now)
		} else {
			c.refillInterval = rule.refillInterval // for counter.importance
		}
	}

	left := rule.limit - min(used, rule.limit)
	if usesBucket {
		left = min(left, c.tokensLeft(rule, now))
	}
	decision.Used = int64(used)
	decision.Left = int(left)

	// More is how long it takes until Left grows or, for a rejected claim, until it could pass.
	switch {
	case decision.Pass:
		decision.More = c.timeUntilRoomFor(left+1, claim, also, periodLeft, now)
	case cost > rule.burst: // more than the bucket can ever hold
		decision.More = Never
	default:
		decision.More = c.timeUntilRoomFor(cost, claim, also, periodLeft, now)
	}
	return decision
}

// admitUnlimited is [counter.decide] for an unlimited rule. It takes nothing from the token bucket.
//
//nolint:gosec // amounts are at most MaxLimit, and sums far below 1<<63
func (c *counter) admitUnlimited(claim *Claim, also *tally, periodLeft time.Duration) Decision {
	decision := Decision{Pass: true, Left: math.MaxInt, More: periodLeft}
	if claim.Mode == ModeCount {
		decision.Receipt = c.charge(uint64(claim.Cost), claim.Rule.refillInterval).Receipt
	}
	decision.Used = int64(c.used() + also.sum)
	return decision
}

// usesBucket reports whether claims with a mode are subject to the token bucket. Only sliding windows have one.
func (c *counter) usesBucket(mode Mode) bool {
	return c.expires == 0 && (mode == ModeCount || mode == ModePeek)
}

// tokensLeft returns how many whole tokens the bucket has, or the rule's limit if it is full.
func (c *counter) tokensLeft(rule *Rule, now int64) uint64 {
	if c.fullAt <= now {
		return rule.limit
	}
	missing := uint64((c.fullAt - now + rule.refillInterval - 1) / rule.refillInterval) //nolint:gosec // positive
	return rule.burst - min(missing, rule.burst)
}

// timeUntilRoomFor returns how long it takes until the window and the bucket have room for n. It disregards either of
// them if that can never hold n. The other parameters are those of [counter.decide].
//
//nolint:gosec // amounts are at most MaxLimit
func (c *counter) timeUntilRoomFor(
	n uint64, claim *Claim, also *tally, periodLeft time.Duration, now int64,
) time.Duration {
	if c.expires != 0 { // a calendar period
		return periodLeft
	}

	rule := &claim.Rule
	var wait int64
	if n <= rule.limit {
		wait = c.timeUntilAtMost(rule.limit-n, also, now)
	}
	if c.usesBucket(claim.Mode) && n <= rule.burst {
		wait = max(wait, c.fullAt-now-int64(rule.burst-n)*rule.refillInterval)
	}
	return time.Duration(wait)
}

// deductRoundingExcess returns the amount to charge for a cost that has been rounded up by excess millionths. That is
// one less than cost whenever the rounding adds up to a whole unit.
func (c *counter) deductRoundingExcess(cost uint64, excess uint32) uint64 {
	c.roundingExcess += excess
	if c.roundingExcess >= Million {
		c.roundingExcess -= Million
		return cost - 1
	}
	return cost
}

// charge counts a cost without a decision. The count of a part has only 32 bits, so a calendar period continues in its
// unused parts when one is full.
func (c *counter) charge(cost uint64, refillInterval int64) Decision {
	part := c.currentPart
	for c.expires != 0 && part > 0 && uint64(*c.ownTally.countOfPart(part))+cost > math.MaxUint32 {
		part--
	}

	c.ownTally.total += cost
	c.ownTally.add(part, cost)
	c.refillInterval = refillInterval
	//nolint:gosec // at most MaxLimit
	return Decision{Pass: true, Receipt: Receipt{key: c.key, part: part, resetAt: c.resetAt, cost: uint32(cost)}}
}

// refund takes back the count of a receipt, and reports whether it was still in the window. It does nothing if the
// counter has been reset since.
func (c *counter) refund(r Receipt, now int64) bool {
	c.advanceWindowTo(now)
	inWindow := r.part >= c.currentPart-windowParts && r.part <= c.currentPart
	if r.resetAt != c.resetAt || !inWindow || *c.ownTally.countOfPart(r.part) < r.cost {
		return false
	}

	*c.ownTally.countOfPart(r.part) -= r.cost
	c.ownTally.sum -= uint64(r.cost)
	c.takeFromBucket(-int64(r.cost), maxDebtWindows, now)

	// Other nodes ignore a message unless its total is higher than the last. So the total may shrink only if no other
	// node has seen the count. Otherwise it must grow, so that they accept the lower counts of the parts.
	if c.unsentCount >= int64(r.cost) && !c.unsentInSnapshot {
		c.ownTally.total -= uint64(r.cost)
	} else {
		c.ownTally.total++
		c.refunded = true
	}
	return true
}

// mergeRemote merges an entry of another node's message. from is the header of that message, and writtenAt the time at
// which it was written. The other node's parts of the window may begin up to skew parts before ours, so its counts are
// made that much younger, and none is forgotten too early.
func (c *counter) mergeRemote(from *header, entry *counterEntry, writtenAt, skew, now int64) {
	c.advanceWindowTo(now)
	if !c.mergeReset(entry.resetAt, now) {
		return // the entry is from before the last reset
	}

	remote := c.findOrAddOtherTally(from.node)
	if entry.total <= remote.total {
		return // the message is late or repeated
	}

	received := c.tallyOfEntry(entry, writtenAt, skew)
	remote.total = entry.total
	remote.sum = received.sum
	if remote.inPart != nil {
		*remote.inPart = received.inPart
	}

	// Adopt the other node's refill interval if it is faster, or if this node has admitted nothing since its last
	// update.
	if entry.refillInterval < c.refillInterval || c.unsentCount <= 0 {
		c.setRefillInterval(entry.refillInterval, now)
	}

	// Only recent requests are taken from the bucket. It may have been refilled since older ones, or they may have been
	// admitted under a higher limit.
	switch {
	case c.expires != 0: // a calendar period has no bucket
	case from.kind == kindUpdate: // entry.unsent is what the sender has admitted since its last update
		c.takeFromBucket(entry.unsent, maxDebtWindows, now)
	}
}

// tallyOfEntry converts the counts of an entry from ages to the counter's own parts, and drops those that have left the
// window. writtenAt and skew are as for [counter.mergeRemote].
func (c *counter) tallyOfEntry(entry *counterEntry, writtenAt, skew int64) tally {
	if c.expires != 0 {
		skew = 0 // the parts of a calendar period do not stand for times
	}

	var t tally
	messageAge := c.currentPart - c.partAt(writtenAt) // in parts
	for age, n := range entry.countByAge {
		if partsAgo := messageAge + max(int64(age)-skew, 0); partsAgo <= windowParts {
			t.add(c.currentPart-partsAgo, uint64(n))
		}
	}
	return t
}

// findOrAddOtherTally returns the tally of another node, and adds an empty one if there is none.
func (c *counter) findOrAddOtherTally(node uint64) *otherTally {
	if i := slices.IndexFunc(c.others, func(t otherTally) bool { return t.node == node }); i >= 0 {
		return &c.others[i]
	}

	// Drop the empty tallies first, which may be of nodes that are gone.
	c.others = slices.DeleteFunc(c.others, func(t otherTally) bool { return t.sum == 0 })
	c.others = append(withRoomForOne(c.others), otherTally{node: node})
	added := &c.others[len(c.others)-1]
	if c.expires == 0 {
		added.inPart = new([keptParts]uint32)
	}
	return added
}

const (
	// windowParts is the number of parts into which a window is divided.
	windowParts = 16

	// keptParts is how many parts count. It is one more, because the newest part is not over yet.
	keptParts = windowParts + 1
)

// tally counts the requests that one node has admitted for a key, by the part of the window in which they came.
type tally struct {
	total  uint64            // of all time; it only grows
	sum    uint64            // the sum of inPart
	inPart [keptParts]uint32 // a ring, indexed by the number of a part
}

// countOfPart returns the address of a part's count.
func (t *tally) countOfPart(part int64) *uint32 { return &t.inPart[part%keptParts] }

// add adds n to a part, as far as its count can hold it.
func (t *tally) add(part int64, n uint64) {
	count := t.countOfPart(part)
	n = min(n, math.MaxUint32-uint64(*count))
	*count += uint32(n) //nolint:gosec // bounded above
	t.sum += n
}

func (t *tally) drop(part int64) {
	count := t.countOfPart(part)
	t.sum -= uint64(*count)
	*count = 0
}
