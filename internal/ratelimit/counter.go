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

	length  int64 // of a part of the window
	newest  int64 // the number of the part that now is in
	expires int64 // for a calendar period, whose parts do not move; otherwise 0
	pace    int64 // how long it takes to refill the bucket by one
	full    int64 // when the bucket will be full again
	reset   int64 // when it was last reset, or 0
	own     tally
	others  []otherTally

	unsent   int64 // what this node has counted, less refunds, since its last update
	queued   bool  // whether it is in [shard.news]
	exposed  bool  // whether a snapshot has included some of unsent
	refunded bool  // whether other nodes may know of a count that was refunded
	pool     Pool
	excess   uint32 // the sum of [Claim.Excess] that is not deducted yet; neither saved nor shared
}

// otherTally is the [tally] of another process. A calendar period has one for each start of a node, and needs only
// their sums, so its inPart is nil.
type otherTally struct {
	node, total, sum uint64
	inPart           *[kept]uint32
}

// in returns the count of a part. The sum of a calendar period fills one part after another, as in [counter.charge].
func (o *otherTally) in(part int64) uint64 {
	if o.inPart != nil {
		return uint64(o.inPart[part%kept])
	}
	filled := uint64(parts-part%kept) * math.MaxUint32 //nolint:gosec // not negative
	return min(o.sum-min(o.sum, filled), math.MaxUint32)
}

// expand returns the tally in the form that messages have.
func (o *otherTally) expand() tally {
	t := tally{total: o.total}
	for part := range int64(kept) {
		t.add(part, o.in(part))
	}
	return t
}

// maxDebt is how many windows it can take to refill the bucket.
const maxDebt = 16

func (c *counter) window() int64 { return c.length * parts }

// durable reports whether the counter is saved.
func (c *counter) durable() bool { return c.window() >= int64(MinQuota) }

// part returns the number of the part of a time.
func (c *counter) part(at int64) int64 {
	if c.expires != 0 {
		return parts
	}
	return at / c.length
}

// move forgets what is not in the window any more.
func (c *counter) move(now int64) {
	part := c.part(now)
	from := max(c.newest, part-kept)
	c.newest = max(c.newest, part)
	for from < part {
		from++
		c.own.drop(from)
		for i := range c.others {
			other := &c.others[i]
			other.sum -= other.in(from)
			other.inPart[from%kept] = 0 // a calendar period never moves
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

// inPart is how many of them came in a part.
func (c *counter) inPart(part int64) uint64 {
	sum := uint64(*c.own.at(part))
	for i := range c.others {
		sum += c.others[i].in(part)
	}
	return sum
}

// atMost is how long it takes until at most n requests count, together with those in also.
func (c *counter) atMost(n uint64, also *tally, now int64) int64 {
	left := c.used() + also.sum
	part := c.newest - kept
	for left > n && part < c.newest {
		part++
		left -= c.inPart(part) + uint64(*also.at(part))
	}
	return max((part+kept)*c.length-now, 0)
}

// pour takes n requests out of the bucket, or returns them if n is negative. It overdraws up to a number of windows.
func (c *counter) pour(n, windows, now int64) {
	most := windows * c.window()
	n = min(max(n, -most/c.pace), most/c.pace)
	c.full = min(max(c.full, now)+n*c.pace, max(c.full, now+most))
}

// setPace changes how quickly the bucket is refilled. A slower pace does not delay the time at which it is full: what
// a higher limit has admitted is no debt.
func (c *counter) setPace(pace, now int64) {
	if pace < c.pace && c.full > now {
		c.full = now + int64(float64(c.full-now)/float64(c.pace)*float64(pace))
	}
	c.pace = pace
}

// idle reports whether nothing is lost with the counter.
func (c *counter) idle(now int64) bool {
	if c.expires != 0 {
		return now >= c.expires && now >= c.expires+int64(c.retention(now))
	}
	c.move(now)
	return c.used() == 0 && c.full <= now && !c.queued && !c.remembersReset(now)
}

// decide admits a claim or not, and counts it if it does. also has the counts of [Claim.Also], and periodLeft is the
// rest of a calendar period.
//
//nolint:gosec // amounts are at most MaxLimit, and sums far below 1<<63
func (c *counter) decide(q *Claim, also *tally, periodLeft time.Duration, now int64) (d Decision) {
	r := &q.Rule
	cost := uint64(q.Cost)
	bucket := c.expires == 0 && (q.Mode == Count || q.Mode == Peek)
	c.move(now)
	if q.Mode == Charge {
		c.excess += q.Excess
		if c.excess >= Million {
			c.excess -= Million
			cost--
		}
		return c.charge(cost, r.pace)
	}
	if q.Mode == Counted {
		cost = 0
	} else if q.Mode == Below {
		cost = 1
	} else if r.pace < c.pace { // only an admission slows it, so that earlier requests keep their pace
		c.setPace(r.pace, now)
	}
	used := c.used() + also.sum
	withinBurst := !bucket || (cost <= r.burst && c.full-now <= int64(r.burst-cost)*r.pace)
	d.Pass = used+cost <= r.limit && withinBurst
	if d.Pass && q.Mode == Count {
		c.own.total += cost
		c.own.add(c.newest, cost)
		used += cost
		d.Receipt = Receipt{key: c.key, part: c.newest, reset: c.reset, cost: uint32(cost)}
		if bucket {
			c.setPace(r.pace, now)
			c.pour(int64(cost), maxDebt, now)
		}
	}
	left := r.limit - min(used, r.limit)
	if bucket && c.full > now {
		left = min(left, r.burst-min(uint64((c.full-now+r.pace-1)/r.pace), r.burst))
	}
	d.Used = int64(used)
	d.Left = int(left)
	want := left + 1
	if !d.Pass {
		want = cost
	}
	switch {
	case !d.Pass && cost > r.burst:
		d.More = Never
	case c.expires != 0:
		d.More = periodLeft
	case want <= r.limit:
		d.More = time.Duration(c.atMost(r.limit-want, also, now))
	}
	if bucket && want <= r.burst {
		d.More = max(d.More, time.Duration(c.full-now-int64(r.burst-want)*r.pace))
	}
	return d
}

// charge counts a cost without a decision. A calendar period continues in its unused parts when one is full.
func (c *counter) charge(cost uint64, pace int64) Decision {
	part := c.newest
	for c.expires != 0 && part > 0 && uint64(*c.own.at(part))+cost > math.MaxUint32 {
		part--
	}
	c.own.total += cost
	c.own.add(part, cost)
	c.pace = pace
	//nolint:gosec // at most MaxLimit
	return Decision{Pass: true, Receipt: Receipt{key: c.key, part: part, reset: c.reset, cost: uint32(cost)}}
}

// refund takes back a count, and reports whether it was still there.
func (c *counter) refund(r Receipt, now int64) bool {
	c.move(now)
	inWindow := r.part >= c.newest-parts && r.part <= c.newest
	if r.reset != c.reset || !inWindow || *c.own.at(r.part) < r.cost {
		return false
	}
	*c.own.at(r.part) -= r.cost
	c.own.sum -= uint64(r.cost)
	c.pour(-int64(r.cost), maxDebt, now)
	if c.unsent >= int64(r.cost) && !c.exposed {
		c.own.total -= uint64(r.cost) // format 2 takes any growth for requests
	} else {
		c.own.total++
		c.refunded = true
	}
	return true
}

// hear takes in what a node said at a time that it has admitted. Its parts begin so many parts before ours at most:
// nothing is to be forgotten too early.
func (c *counter) hear(from *header, t *told, at, before, now int64) {
	c.move(now)
	if !c.hearReset(t.reset, now) {
		return
	}
	i := slices.IndexFunc(c.others, func(t otherTally) bool { return t.node == from.node })
	if i < 0 {
		// perhaps of nodes that are gone
		c.others = slices.DeleteFunc(c.others, func(t otherTally) bool { return t.sum == 0 })
		i = len(c.others)
		c.others = append(withRoom(c.others), otherTally{node: from.node})
		if c.expires == 0 {
			c.others[i].inPart = new([kept]uint32)
		}
	}
	known := &c.others[i]
	if t.total <= known.total {
		return // it came late, or twice
	}
	growth := t.total - known.total
	first := known.total == 0
	var heard tally
	if c.expires != 0 {
		before = 0 // its parts are not times
	}
	for age, n := range t.ages {
		if back := c.newest - c.part(at) + max(int64(age)-before, 0); back <= parts {
			heard.add(c.newest-back, uint64(n))
		}
	}
	known.total = t.total
	known.sum = heard.sum
	if known.inPart != nil {
		*known.inPart = heard.inPart
	}
	if t.pace < c.pace || c.unsent <= 0 {
		c.setPace(t.pace, now)
	}
	// Only requests of the last moments go into the bucket. It may have been refilled since older ones, or they may
	// have been admitted under a higher limit.
	switch {
	case c.expires != 0:
	case from.kind == update:
		c.pour(t.unsent, maxDebt, now)
	case from.kind == legacy && !first && at == now:
		c.pour(int64(min(growth, known.sum)), 1, now) //nolint:gosec // at most kept<<32
	}
}

const (
	// parts is into how many parts a window is divided.
	parts = 16
	// kept is how many parts count: the newest is not over yet.
	kept = parts + 1
)

// tally is how many requests for a key one node has let through, by the part of the window that they came in.
type tally struct {
	total  uint64 // whenever they came; only grows
	sum    uint64 // of inPart
	inPart [kept]uint32
}

// at is the number of a part.
func (t *tally) at(part int64) *uint32 { return &t.inPart[part%kept] }

func (t *tally) add(part int64, n uint64) {
	at := t.at(part)
	n = min(n, math.MaxUint32-uint64(*at))
	*at += uint32(n) //nolint:gosec // bounded above
	t.sum += n
}

func (t *tally) drop(part int64) {
	at := t.at(part)
	t.sum -= uint64(*at)
	*at = 0
}
