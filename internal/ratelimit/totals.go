package ratelimit

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
)

// Totals are what users are billed for. Unlike the counters of limits, they are never reset, refunded or evicted, and
// they have names instead of hashes, so they outlive the consumers and limits that they came from.
//
// Each process adds only to its own parts of a total, one for each plan. Merging keeps the higher value of each part,
// so the same totals may arrive any number of times, from other nodes, the file or a backup.

// Account is who is billed: a consumer, or else a user with the issuer that vouches for it.
type Account struct {
	Consumer string `json:"consumer"`
	Issuer   string `json:"issuer,omitempty"`
	User     string `json:"user,omitempty"`
}

// Item is what is billed: a calendar quota, or else a model.
type Item struct {
	// Quota is the label of a limit. By distinguishes limits that have the same label, but separate counters.
	Quota, By string
	Model     string
	// Window is the unit of the calendar, and Count is "requests", "tokens" or "cost".
	Window, Count string
}

// Entry names a total, and has the terms under which it was last charged.
type Entry struct {
	Namespace string
	Account
	Item
	Plan     string
	Limit    int // 0 for a model, and for an unlimited plan
	Calendar *Calendar
}

// Amounts are the counts of a total. A quota has Used, and a model the others.
type Amounts struct{ Used, Input, Cached, CacheWrite, Output, Estimated int64 }

// countFields lists the counts in the order in which they are stored.
func (a *Amounts) countFields() [6]*int64 {
	return [...]*int64{&a.Used, &a.Input, &a.Cached, &a.CacheWrite, &a.Output, &a.Estimated}
}

func (a *Amounts) add(more Amounts) {
	from := more.countFields()
	for i, n := range a.countFields() {
		*n += *from[i]
	}
}

// Total is what all nodes have counted for an entry.
type Total struct {
	Entry
	Period
	Amounts
	// Plans divides the amounts, and is sorted by name.
	Plans []PlanUsage
}

const (
	totalShards = 64

	// maxUserTotals bounds the totals of users, whom the operator does not create, unlike consumers. Further users are
	// billed together as otherUsers.
	maxUserTotals = 500_000
	otherUsers    = "(other)"

	// maxName is the longest subject that OpenID Connect allows.
	maxName = 255

	// keptMonths is how long after its end a consumer's month is kept.
	keptMonths = 13
)

// totals holds all totals of a limiter.
type totals struct {
	seed        maphash.Seed
	shards      [totalShards]totalShard
	userTotals  atomic.Int64  // how many totals have a User
	changeCount atomic.Uint64 // see [Limiter.changeVersion]

	nextSealAt atomic.Int64 // when to seal next, in Unix seconds

	// See [Limiter.CarryIfDue].
	carryDue atomic.Bool
	carrying sync.Mutex
}

// totalShard has the totals of some accounts.
type totalShard struct {
	mu          sync.Mutex
	totalsByKey map[totalKey]*total
	unsent      map[partRef]totalKey // the parts that this node has added to since its last update
	unjournaled map[partRef]totalKey // those since it last wrote to the journal
	swept       time.Time            // when expired totals were last dropped
}

type totalKey struct {
	namespace string
	Account
	Item
	date int64 // see [period]
}

// total is what has been counted for one [totalKey].
type total struct {
	parts []totalPart // sorted by ID, because each start of a node adds some
	sums  []totalPart // one for each plan, without an ID, or nil; see [total.seal]

	sealedElsewhere bool // another node has sealed it, even if its sums were not kept
}

type partRef struct {
	total *total
	id    uint64
}

// terms describe a part in reports, once its period has ended, or its consumer or limit no longer exists.
type terms struct {
	setAt int64 // in Unix nanoseconds; the latest terms win
	*allowance
}

// allowance is the same for most parts of a total, which therefore share it. It is never modified.
type allowance struct {
	plan     string
	limit    int
	calendar *Calendar
}

// totalPart is what one start of a node has counted under one plan.
//
// Its ID is that of the node, XORed with the [planMask]. The parts that 0.5.0 has counted have no mask, and count
// for the last plan that it knew. In those that it has saved for later releases, it has replaced the terms with the
// latest of the total, so their plan no longer fits the ID; see [totalPart.hasOwnPlan].
type totalPart struct {
	id uint64
	terms
	Amounts
}

// planMask returns the hash of a plan that is mixed into the ID of a part. It is part of the stored format.
func planMask(plan string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(plan))
	return h.Sum64() * 0x9e3779b97f4a7c15 // FNV alone hardly changes the high bits for the last byte
}

// hasOwnPlan reports whether the terms are known to name the plan under which the part was counted.
func (p *totalPart) hasOwnPlan() bool { return keepsTotals(p.id ^ planMask(p.plan)) }

// node returns the ID of the start of a node that has counted the part.
func (p *totalPart) node() uint64 {
	if p.hasOwnPlan() {
		return p.id ^ planMask(p.plan)
	}
	return p.id
}

// shouldTakeTermsOf reports whether the terms of another copy of the part should replace those of p. Terms that name
// the part's own plan win, and otherwise the later ones.
func (p *totalPart) shouldTakeTermsOf(incoming *totalPart) bool {
	if own := incoming.hasOwnPlan(); p.allowance != nil && own != p.hasOwnPlan() {
		return own
	}
	return incoming.setAt >= p.setAt
}

// findOrAddPart finds or adds a part. The caller must give a new one its terms.
func (t *total) findOrAddPart(id uint64) *totalPart {
	i, found := slices.BinarySearchFunc(t.parts, id, func(p totalPart, id uint64) int { return cmp.Compare(p.id, id) })
	if !found {
		t.parts = slices.Insert(withRoomForOne(t.parts), i, totalPart{id: id})
	}
	return &t.parts[i]
}

// setTerms sets the terms of one of the total's parts, and reports whether that has changed them.
func (t *total) setTerms(part *totalPart, at int64, a allowance) bool {
	before := part.terms
	same := func(p totalPart) bool { return p.allowance != nil && *p.allowance == a }
	part.setAt = at
	if same(*part) {
		return part.terms != before
	}

	// Share the allowance of another part if it is equal.
	if i := slices.IndexFunc(t.parts, same); i >= 0 {
		part.allowance = t.parts[i].allowance
	} else {
		part.allowance = new(a)
	}
	return true
}

// withRoomForOne makes room for one more element in a list that grows with the starts of nodes. Those lists can be most
// of the heap, and append would leave up to half of each unused.
func withRoomForOne[T any](list []T) []T {
	if len(list) < cap(list) {
		return list
	}
	return append(make([]T, 0, len(list)+len(list)/16+1), list...)
}

// isExpired reports whether the total is no longer kept.
func (k *totalKey) isExpired(now time.Time) bool {
	if k.Consumer != "" && k.Window == "month" {
		return monthExpired(k.date, now)
	}
	return k.isPastNextPeriod(now)
}

func monthExpired(date int64, now time.Time) bool {
	return now.Sub(time.Unix(date, 0).UTC().AddDate(0, keptMonths, 0)) >= lastZoneDelay
}

// isPastNextPeriod reports whether the period after that of the total has ended in every time zone.
func (k *totalKey) isPastNextPeriod(now time.Time) bool {
	nextPeriod := 24 * time.Hour
	switch k.Window {
	case "week":
		nextPeriod *= 7
	case "month":
		nextPeriod = MaxWindow
	}
	return now.Sub(time.Unix(k.date, 0)) >= nextPeriod+lastZoneDelay
}

func (t *totals) shard(a Account) *totalShard {
	return &t.shards[maphash.String(t.seed, cmp.Or(a.Consumer, a.User))%totalShards]
}

// lockAndDropExpired locks a shard, and drops its expired totals at most once an hour. The caller must unlock s.mu.
func (t *totals) lockAndDropExpired(s *totalShard, now time.Time) {
	s.mu.Lock()
	if now.Sub(s.swept) < time.Hour {
		return
	}

	s.swept = now
	for key := range s.totalsByKey {
		if !key.isExpired(now) {
			continue
		}
		delete(s.totalsByKey, key)
		if key.User != "" {
			t.userTotals.Add(-1)
		}
	}
}

// eachShard calls f for each shard, with that shard locked.
func (t *totals) eachShard(f func(*totalShard)) {
	for i := range t.shards {
		s := &t.shards[i]
		t.lockAndDropExpired(s, clock.Now())
		f(s)
		s.mu.Unlock()
	}
}

// create adds an empty total to a locked shard.
func (t *totals) create(s *totalShard, key totalKey) *total {
	if s.totalsByKey == nil {
		s.totalsByKey = map[totalKey]*total{}
		s.unsent = map[partRef]totalKey{}
		s.unjournaled = map[partRef]totalKey{}
	}
	if key.User != "" {
		t.userTotals.Add(1)
	}
	s.totalsByKey[key] = new(total)
	return s.totalsByKey[key]
}

// merge merges a part of a total that was counted on another node or before a restart. It keeps the higher of each
// amount.
func (t *totals) merge(key totalKey, incoming totalPart) {
	s := t.shard(key.Account)
	now := clock.Now()
	// Sealing sums up the parts of old totals. Postpone it, because more parts of this old total may follow.
	if key.isPastNextPeriod(now) {
		t.nextSealAt.Store(now.Add(sealDelay).Unix())
	}

	t.lockAndDropExpired(s, now)
	defer s.mu.Unlock()
	stored := s.totalsByKey[key]
	if stored == nil {
		stored = t.create(s, key)
	}

	part := stored.findOrAddPart(incoming.id)
	if part.shouldTakeTermsOf(&incoming) && stored.setTerms(part, incoming.setAt, *incoming.allowance) {
		t.changeCount.Add(1)
	}

	incomingAmounts := incoming.countFields()
	for i, amount := range part.countFields() {
		if *incomingAmounts[i] > *amount {
			*amount = *incomingAmounts[i]
			t.changeCount.Add(1)
		}
	}
}

// AddTotal adds to the total of an entry in the current period. It changes only this process's part for the entry's
// plan, and schedules that to be saved and sent.
func (l *Limiter) AddTotal(e Entry, more Amounts) {
	e.Issuer = shortenName(e.Issuer)
	e.User = shortenName(e.User)
	e.Plan = shortenName(e.Plan)

	t := &l.totals
	now := clock.Now()
	date := e.Calendar.periodAt(now.Unix()).date // identifies the period
	key := totalKey{namespace: e.Namespace, Account: e.Account, Item: e.Item, date: date}
	s := t.shard(e.Account)
	t.lockAndDropExpired(s, now)

	stored := s.totalsByKey[key]
	if stored == nil {
		// Beyond maxUserTotals, new users are billed together.
		overflow := Account{User: otherUsers}
		if e.User != "" && e.Account != overflow && t.userTotals.Load() >= maxUserTotals {
			s.mu.Unlock() // the other account may be in another shard
			e.Account = overflow
			e.Plan = ""
			l.AddTotal(e, more)
			return
		}
		stored = t.create(s, key)
	}
	defer s.mu.Unlock()

	part := stored.findOrAddPart(l.processID ^ planMask(e.Plan))
	stored.setTerms(part, now.UnixNano(), allowance{plan: e.Plan, limit: e.Limit, calendar: e.Calendar})
	part.add(more)
	t.changeCount.Add(1)

	ref := partRef{total: stored, id: part.id}
	if l.hasPeers.Load() {
		s.unsent[ref] = key
	}
	if l.hasJournal.Load() {
		s.unjournaled[ref] = key
	}
}

// shortenName bounds a name that comes from a token. Different names stay different.
func shortenName(name string) string {
	if len(name) <= maxName {
		return name
	}
	return fmt.Sprintf("%s…%x", strings.ToValidUTF8(name[:200], ""), NewKey(name))
}
