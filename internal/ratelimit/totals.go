package ratelimit

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/clock"
)

// Totals are what users are billed for. Unlike the counters of limits, they are never reset, refunded or evicted, and
// they have names instead of hashes, so they outlive the consumers and limits that they came from.
//
// Each process adds only to its own part of a total. Merging keeps the higher value of each part, so the same totals
// may arrive any number of times, from other nodes, the file or a backup.

// Account is who is billed: a consumer, or else a user with the issuer that vouches for it.
type Account struct {
	Consumer string `json:"consumer"`
	Issuer   string `json:"issuer,omitempty"`
	User     string `json:"user,omitempty"`
}

// Item is what is billed: a calendar quota, or else a model.
type Item struct {
	// Quota is the label of a limit. By tells apart those that have one label, but separate counters.
	Quota, By string
	Model     string
	// Window is the unit of the calendar, and Count is "requests" or "tokens".
	Window, Count string
}

// Entry names a total, and has the terms under which it was last charged.
type Entry struct {
	Namespace string
	Account
	Item
	Plan     string
	Limit    int
	Calendar *Calendar
}

// Amounts are the counts of a total. A quota has Used, and a model the others.
type Amounts struct{ Used, Input, Cached, CacheWrite, Output, Estimated int64 }

// fields lists the counts in the order in which they are stored.
func (a *Amounts) fields() [6]*int64 {
	return [...]*int64{&a.Used, &a.Input, &a.Cached, &a.CacheWrite, &a.Output, &a.Estimated}
}

func (a *Amounts) add(more Amounts) {
	from := more.fields()
	for i, n := range a.fields() {
		*n += *from[i]
	}
}

// Total is what all nodes have counted for an entry.
type Total struct {
	Entry
	Period
	Amounts
}

const (
	totalShards = 64
	// maxUserTotals bounds the totals of users, whom the operator does not create, unlike consumers. Further users are
	// billed together as otherUsers.
	maxUserTotals = 500_000
	otherUsers    = "(other)"
	// maxName is the longest subject that OpenID Connect allows.
	maxName = 255
)

type totals struct {
	seed    maphash.Seed
	shards  [totalShards]totalShard
	ofUsers atomic.Int64  // how many totals have a User
	changes atomic.Uint64 // see [Limiter.version]

	// See [Limiter.CarryIfDue].
	uncarried atomic.Bool
	carrying  sync.Mutex
}

type totalShard struct {
	mu     sync.Mutex
	all    map[totalKey]*total
	unsent map[totalKey]*total
	swept  time.Time
}

type totalKey struct {
	namespace string
	Account
	Item
	date int64 // see [period]
}

type total struct {
	terms
	parts []totalPart
}

// terms describe a total in reports, once its period has ended, or its consumer or limit no longer exists.
type terms struct {
	at       int64 // in Unix nanoseconds; the latest terms win
	plan     string
	limit    int
	calendar *Calendar
}

type totalPart struct {
	node uint64
	Amounts
}

// part returns the counts of one start of a node.
func (t *total) part(node uint64) *Amounts {
	i := slices.IndexFunc(t.parts, func(p totalPart) bool { return p.node == node })
	if i < 0 {
		i, t.parts = len(t.parts), append(t.parts, totalPart{node: node})
	}
	return &t.parts[i].Amounts
}

// expired reports whether the period after that of the total has ended in every time zone.
func (k *totalKey) expired(now time.Time) bool {
	next := 24 * time.Hour
	switch k.Window {
	case "week":
		next *= 7
	case "month":
		next = MaxWindow
	}
	return now.Sub(time.Unix(k.date, 0)) >= next+lastZone
}

func (t *totals) shard(a Account) *totalShard {
	return &t.shards[maphash.String(t.seed, cmp.Or(a.Consumer, a.User))%totalShards]
}

// lock locks a shard, and drops its expired totals at most once an hour.
func (t *totals) lock(s *totalShard, now time.Time) {
	s.mu.Lock()
	if now.Sub(s.swept) < time.Hour {
		return
	}
	s.swept = now
	for key := range s.all {
		if !key.expired(now) {
			continue
		}
		delete(s.all, key)
		if key.User != "" {
			t.ofUsers.Add(-1)
		}
	}
}

// each calls f with one shard after the other, while that is locked.
func (t *totals) each(f func(*totalShard)) {
	for i := range t.shards {
		s := &t.shards[i]
		t.lock(s, clock.Now())
		f(s)
		s.mu.Unlock()
	}
}

// create adds an empty total to a locked shard.
func (t *totals) create(s *totalShard, key totalKey) *total {
	if s.all == nil {
		s.all, s.unsent = map[totalKey]*total{}, map[totalKey]*total{}
	}
	if key.User != "" {
		t.ofUsers.Add(1)
	}
	s.all[key] = new(total)
	return s.all[key]
}

// merge takes in a part that was counted elsewhere or earlier.
func (t *totals) merge(key totalKey, under terms, heard totalPart) {
	s := t.shard(key.Account)
	t.lock(s, clock.Now())
	defer s.mu.Unlock()
	sum := s.all[key]
	if sum == nil {
		sum = t.create(s, key)
	}
	if under.at >= sum.at {
		sum.terms = under
	}
	from := heard.fields()
	for i, n := range sum.part(heard.node).fields() {
		if *from[i] > *n {
			*n = *from[i]
			t.changes.Add(1)
		}
	}
}

// AddTotal adds to the total of an entry in the current period.
func (l *Limiter) AddTotal(e Entry, more Amounts) {
	e.Issuer, e.User, e.Plan = shorten(e.Issuer), shorten(e.User), shorten(e.Plan)
	t, now := &l.totals, clock.Now()
	key, s := totalKey{e.Namespace, e.Account, e.Item, e.Calendar.at(now.Unix()).date}, t.shard(e.Account)
	t.lock(s, now)
	sum := s.all[key]
	if sum == nil {
		if rest := (Account{User: otherUsers}); e.User != "" && e.Account != rest && t.ofUsers.Load() >= maxUserTotals {
			s.mu.Unlock()
			e.Account, e.Plan = rest, ""
			l.AddTotal(e, more)
			return
		}
		sum = t.create(s, key)
	}
	defer s.mu.Unlock()
	sum.terms = terms{now.UnixNano(), e.Plan, e.Limit, e.Calendar}
	sum.part(l.id).add(more)
	t.changes.Add(1)
	if l.sharing.Load() {
		s.unsent[key] = sum
	}
}

// shorten bounds a name that comes from a token. Different names stay different.
func shorten(name string) string {
	if len(name) <= maxName {
		return name
	}
	return fmt.Sprintf("%s…%x", strings.ToValidUTF8(name[:200], ""), NewKey(name))
}

// Totals lists the totals of a namespace in the periods of a time, or in those before them, in no order.
func (l *Limiter) Totals(namespace string, at time.Time, previous bool) (all []Total) {
	periods := map[*Calendar]Period{}
	l.totals.each(func(s *totalShard) {
		for key, t := range s.all {
			if key.namespace != namespace {
				continue
			}
			if _, known := periods[t.calendar]; !known {
				periods[t.calendar] = t.calendar.Period(at, previous)
			}
			if p := periods[t.calendar]; p.date == key.date {
				sum := Total{Entry: Entry{namespace, key.Account, key.Item, t.plan, t.limit, t.calendar}, Period: p}
				for _, part := range t.parts {
					sum.add(part.Amounts)
				}
				all = append(all, sum)
			}
		}
	})
	return all
}
