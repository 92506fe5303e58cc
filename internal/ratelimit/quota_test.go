package ratelimit

import (
	"encoding/binary"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
)

// reloadedFromDisk returns a limiter that has loaded the files of another.
func reloadedFromDisk(t *testing.T, l *Limiter) *Limiter {
	t.Helper()
	path, next := filepath.Join(t.TempDir(), "limits"), New()
	if err := l.saveAll(path); err != nil {
		t.Fatal(err)
	}
	next.Keep(path, zap.NewNop)
	return next
}

func limiterWithPeers() *Limiter {
	l := New()
	l.hasPeers.Store(true)
	return l
}

func sendUpdates(t *testing.T, from, to *Limiter) {
	t.Helper()
	from.encodeChanges(func(message []byte) {
		if err := to.Hear("", message); err != nil {
			t.Error(err)
		}
	})
}

func sendSnapshot(t *testing.T, from, to *Limiter) {
	t.Helper()
	if err := from.emitSnapshot(func(message []byte) error { return to.Hear("", message) }); err != nil {
		t.Error(err)
	}
}

func peek(l *Limiter, q Claim) Decision {
	q.Mode, q.Cost = ModePeek, 1
	return l.Decide(&q)
}

// keyInOneShard returns keys of one shard.
func keyInOneShard(i int) (key Key) {
	binary.LittleEndian.PutUint64(key[1:], uint64(i)) //nolint:gosec // positive
	return key
}

// One shard stands for all: it has its share of a million quotas, with a wide margin.
func TestFullPoolsEvictNoUserQuotas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const quotas, crowd = 2 * 1_000_000 / shardCount, 20_000
		l, n := New(), 0
		fill := func(count int, window time.Duration, pool Pool) {
			for range count {
				l.Decide(&Claim{Key: keyInOneShard(n), Rule: NewRule(1, 0, window), Cost: 1, Pool: pool})
				n++
			}
		}

		fill(quotas, MaxWindow, UserPool)
		fill(crowd, time.Minute, UserPool)
		fill(crowd, MaxWindow, AddressPool)
		fill(crowd, MaxWindow, KeyPool)
		for _, s := range l.Stats() {
			if s.Pool == UserPool {
				continue
			}
			most := s.Pool.capacity()
			least := most - most/evictedFraction
			if s.Counters < least || s.Counters > most || s.Counters+int(s.Evictions) != crowd {
				t.Errorf("%+v, want %d to %d counters, and the rest of %d evicted", s, least, most, crowd)
			}
		}

		for range 5 { // finished counters make room in the same pool
			fill(quotas, time.Hour, UserPool)
			time.Sleep(2 * time.Hour)
		}
		for i := range quotas {
			if peek(l, Claim{Key: keyInOneShard(i), Rule: NewRule(1, 0, MaxWindow), Pool: UserPool}).Pass {
				t.Fatalf("quota %d was evicted", i)
			}
		}

		if s := reloadedFromDisk(t, l).Stats()[UserPool]; s.Counters != quotas || l.Stats()[UserPool].Evictions != 0 {
			t.Errorf("after a restart: %+v", s)
		}
	})
}

// A refund reaches other nodes, also after the count has, and leaves nothing in their buckets.
func TestRefund(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, q := limiterWithPeers(), limiterWithPeers(), Claim{
			Key:  NewKey("a"),
			Rule: NewRule(100, 10, time.Hour),
			Cost: 2,
		}
		a.Decide(&q)
		for i := range 50 {
			d := a.Decide(&q)
			if i%2 == 0 {
				sendUpdates(t, a, b)
			}
			a.Refund(d.Receipt)
			sendUpdates(t, a, b)
		}

		for _, l := range []*Limiter{a, b} {
			if d := peek(l, q); d.Used != 2 || d.Left < 8 {
				t.Errorf("decision after the refunds = %+v, want 2 used and at least 8 left", d)
			}
		}
	})
}

// Counts from before a reset do not come back from a node that has missed it.
func TestReset(t *testing.T) {
	monthly, err := LoadCalendar("month", "")
	if err != nil {
		t.Fatal(err)
	}

	for _, rule := range []Rule{NewRule(10, 0, MaxWindow), monthly.Rule(10)} {
		synctest.Test(t, func(t *testing.T) {
			a, b, away, q := limiterWithPeers(), limiterWithPeers(), limiterWithPeers(), Claim{
				Key:  NewKey("a"),
				Rule: rule,
				Cost: 3,
			}
			receipt := a.Decide(&q).Receipt
			b.Decide(&q)
			away.Decide(&q)
			sendUpdates(t, a, away)
			sendUpdates(t, b, a)
			a.Reset(&q)
			sendUpdates(t, a, b)
			a.Decide(&q)
			a.Refund(receipt)
			time.Sleep(72 * time.Hour)

			a, away = reloadedFromDisk(t, a), reloadedFromDisk(t, away)
			for _, l := range []*Limiter{a, b} {
				sendSnapshot(t, away, l)
			}
			for _, l := range []*Limiter{away, b} {
				sendSnapshot(t, a, l)
			}

			for i, l := range []*Limiter{a, b, away} {
				if d := peek(l, q); d.Used != 3 || d.Left != 7 {
					t.Errorf("node %d: %+v", i, d)
				}
			}
		})
	}
}

// A rejected cost passes after the wait, and not before.
func TestRejectedCostPassesAfterWait(t *testing.T) {
	for _, burst := range []int{0, 7} {
		synctest.Test(t, func(t *testing.T) {
			l, q := New(), Claim{Key: NewKey("a"), Rule: NewRule(20, burst, time.Minute)}
			for i := range 200 {
				q.Cost = 1 + i*5%7
				if d := l.Decide(&q); !d.Pass {
					time.Sleep(d.More - 1)
					early := l.Decide(&q).Pass
					time.Sleep(time.Nanosecond)
					if early || !l.Decide(&q).Pass {
						t.Fatalf("cost %d with burst %d: the wait %s is wrong", q.Cost, burst, d.More)
					}
				}
			}
		})
	}
}

// A client that has kept to its burst is not held up by a node that learns of its requests all at once.
func TestBurstAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, joined, q := New(), New(), Claim{Key: NewKey("a"), Rule: NewRule(86400, 2, 24*time.Hour), Cost: 1}
		for range 600 {
			l.Decide(&q)
			time.Sleep(2 * time.Second)
		}
		sendSnapshot(t, l, joined)
		for _, l := range []*Limiter{reloadedFromDisk(t, l), joined} {
			if d := peek(l, q); !d.Pass || d.Used != 600 {
				t.Errorf("decision of a node that has just learned the counts = %+v, want a pass with 600 used", d)
			}
		}
	})
}

func TestDecisionDoesNotAllocate(t *testing.T) {
	monthly, err := LoadCalendar("month", "")
	if err != nil {
		t.Fatal(err)
	}
	l := New()
	for _, rule := range []Rule{NewRule(MaxLimit, 0, time.Hour), monthly.Rule(MaxLimit)} {
		if n := testing.AllocsPerRun(100, func() { l.Refund(l.Take(keyOf("ada"), rule).Receipt) }); n != 0 {
			t.Errorf("%g allocations", n)
		}
	}
}
