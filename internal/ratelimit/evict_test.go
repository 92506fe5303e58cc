package ratelimit

import (
	"testing"
	"testing/synctest"
	"time"
)

// flood counts one request for each of many keys, which are numbered from first.
func flood(t *testing.T, l *Limiter, first, count int, rule Rule) {
	t.Helper()
	for i := first; i < first+count; i++ {
		if !l.Take(keyInOneShard(i), rule).Pass {
			t.Fatalf("the new key %d was refused, want it admitted", i)
		}
	}
}

func TestFloodEvictsCountersAtTheirLimitLast(t *testing.T) {
	const limit = 5
	monthly, err := LoadCalendar("month", "")
	if err != nil {
		t.Fatal(err)
	}

	for name, rule := range map[string]Rule{
		"minute": NewRule(limit, 0, time.Minute),
		"hour":   NewRule(limit, 0, time.Hour),
		"month":  monthly.Rule(limit),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := New()
				blocked, other := keyInOneShard(0), keyInOneShard(1)
				for range limit {
					l.Take(blocked, rule)
				}
				l.Take(other, rule)

				flood(t, l, 2, 3*KeyPool.capacity(), rule)
				l.Free() // a calendar spreads its keys over all shards, so that none is full

				if l.Take(blocked, rule).Pass {
					t.Error("the blocked key passes after the flood, want it refused")
				}
				if got := l.Take(other, rule).Used; got != 1 {
					t.Errorf("a key below its limit has used %d, want 1 after its eviction", got)
				}
			})
		})
	}
}

func TestPoolFullOfBlockedKeysStillCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 5
		l := New()
		once := NewRule(1, 0, time.Hour)
		flood(t, l, 1, KeyPool.capacity(), once)

		passed := 0
		for attempt := range 2 * limit {
			if l.Take(keyInOneShard(0), NewRule(limit, 0, time.Hour)).Pass {
				passed++
			}
			flood(t, l, (attempt+2)*KeyPool.capacity(), KeyPool.capacity()/4, once)
		}
		if passed != limit {
			t.Errorf("%d attempts have passed, want %d", passed, limit)
		}
	})
}

func TestFreeShrinksOnlyTheFloodedPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 400
		l := New()
		for i := range count {
			l.Decide(&Claim{Key: keyInOneShard(i), Rule: NewRule(5, 0, MaxWindow), Cost: 1, Pool: UserPool})
		}
		flood(t, l, count, count/2, NewRule(5, 0, MaxWindow))
		flood(t, l, 2*count, count, NewRule(5, 0, time.Minute))

		if !l.Free() {
			t.Error("nothing was freed, want counters evicted")
		}
		stats := l.Stats()
		if got := stats[UserPool].Counters; got != count {
			t.Errorf("%d quotas are left, want %d", got, count)
		}
		if got, want := stats[KeyPool].Counters, count/2; got != want {
			t.Errorf("%d counters of a smaller pool are left, want %d", got, want)
		}
		if got, want := stats[ShortWindowPool].Counters, count*3/4; got != want {
			t.Errorf("%d counters of the flooded pool are left, want %d", got, want)
		}

		flood(t, l, 3*count, count, NewRule(5, 0, time.Minute))
		if got, want := l.Stats()[ShortWindowPool].Counters, count*3/4; got > want {
			t.Errorf("the flooded pool has grown to %d counters again, want at most %d", got, want)
		}
	})
}
