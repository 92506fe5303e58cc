package ratelimit

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
)

// TestCharge: a charge counts beyond the limit, and claims pass again when it has left the window.
func TestCharge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, claim := New(), Claim{Key: NewKey("a"), Rule: NewRule(100, 0, time.Minute)}
		decide := func(mode Mode, cost int) Decision {
			claim.Mode, claim.Cost = mode, cost
			return l.Decide(&claim)
		}

		decide(ModeCharge, 99)
		if d := decide(ModePeekBelow, 0); !d.Pass || d.Left != 1 {
			t.Errorf("decision below the limit = %+v, want a pass with 1 left", d)
		}
		decide(ModeCharge, 1)
		if d := decide(ModePeekBelow, 0); d.Pass {
			t.Errorf("decision at the limit = %+v, want a refusal", d)
		}

		decide(ModeCharge, 5000)
		d := decide(ModePeekBelow, 0)
		if d.Pass {
			t.Errorf("decision beyond the limit = %+v, want a refusal", d)
		}
		if d.Used != 5100 {
			t.Errorf("usage after a charge beyond the limit = %d, want 5100", d.Used)
		}
		if longest := time.Minute + time.Minute/windowParts; d.More > longest {
			t.Errorf("wait after a charge beyond the limit = %s, want at most %s", d.More, longest)
		}

		time.Sleep(d.More) // virtual time
		if d := decide(ModePeekBelow, 0); !d.Pass || d.Left != 100 {
			t.Errorf("decision after the wait = %+v, want a pass with 100 left", d)
		}
	})
}

// TestUsageByModel: another node learns the names and the counts, also those beyond 32 bits, and a month starts at
// zero.
func TestUsageByModel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, other := New(), New()
		const charges = MaxBudget / MaxLimit
		for range charges {
			l.AddUsage("a", "ada", ModelUsage{Model: "large", Input: MaxLimit, Cached: 1, Output: 2})
		}

		for i := range maxModels + 1 {
			l.AddUsage("a", "bob", ModelUsage{Model: fmt.Sprint("m", i), Input: 1})
		}
		l.AddUsage("b", "ada", ModelUsage{Model: "large", Input: 7})
		if err := l.emitSnapshot(func(message []byte) error { return other.Hear("l", message) }); err != nil {
			t.Fatal(err)
		}

		for _, node := range []*Limiter{l, other} {
			if got, want := node.Usage("a", "ada", false), []ModelUsage{
				{"large", charges * MaxLimit, charges, 2 * charges},
			}; !slices.Equal(got, want) {
				t.Errorf("ada has used %v, want %v", got, want)
			}
			if got := node.Usage("a", "bob", false); len(got) != maxModels ||
				got[0] != (ModelUsage{Model: OtherModels, Input: 2}) {
				t.Errorf("bob has used %d models, first %v", len(got), got[0])
			}
		}

		time.Sleep(nameLife) // virtual time
		l.AddUsage("a", "bob", ModelUsage{Model: "new", Input: 1})
		if got := l.Usage("a", "bob", false); !slices.Equal(got, []ModelUsage{{Model: "new", Input: 1}}) {
			t.Errorf("in the next month, bob has used %v", got)
		}
	})
}

// TestPreviousPeriod: a period can be read until the next has ended, across restarts, and is dropped some time later.
func TestPreviousPeriod(t *testing.T) {
	random := seedtest.Rand(4, 8)
	for i := range 36 {
		synctest.Test(t, func(t *testing.T) {
			calendar, _ := LoadCalendar(
				[]string{"day", "week", "month"}[i%3],
				[]string{"", "Pacific/Kiritimati", "Etc/GMT+12", "Europe/Berlin"}[i%4],
			)

			time.Sleep(time.Duration(random.Int64N(int64(12 * MaxWindow))))
			l, key, path := New(), NewKey("a"), filepath.Join(t.TempDir(), "counts")
			restartAt := func(at time.Time) {
				time.Sleep(time.Until(at))
				if err := l.saveAll(path); err != nil {
					t.Fatal(err)
				}
				l = New()
				l.Keep(path, zap.NewNop)
			}

			l.Decide(&Claim{Key: key, Rule: calendar.Rule(9), Cost: 7, Pool: UserPool})
			l.AddUsage("a", "ada", ModelUsage{"m", 3, 2, 1})
			next := calendar.Period(calendar.Period(time.Now(), false).End, false)
			for _, at := range []time.Time{next.Start, next.End.Add(-time.Second)} {
				restartAt(at)
				last, now := l.Used(key, calendar.Period(at, true)), l.Used(key, calendar.Period(at, false))
				if last != 7 || now != 0 {
					t.Errorf("%s at %s: the counts are %d and %d", calendar.unit, at, last, now)
				}
				if got := l.UsageIn(Months().Period(at, true), "a", "ada", l.Models("a")); calendar == Months() &&
					!slices.Equal(got, []ModelUsage{{"m", 3, 2, 1}}) {
					t.Errorf("at %s, last month's usage is %v", at, got)
				}
			}

			restartAt(next.End.Add(3 * MaxWindow))
			if l.Stats()[UserPool].Counters+len(l.Models("a")) != 0 {
				t.Errorf("months later, there are %v and %v", l.Stats(), l.Models("a"))
			}
		})
	}
}

// TestOwners: owners reach other nodes and the file, take no room from quotas, and expire.
func TestOwners(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, other, restarted, path := New(), New(), New(), filepath.Join(t.TempDir(), "counts")
		l.AddOwner("a", "ada", []string{"id"})
		time.Sleep(ownerWindow - time.Hour) // virtual time
		if err := l.emitSnapshot(func(message []byte) error { return other.Hear("l", message) }); err != nil {
			t.Fatal(err)
		}

		if err := l.saveAll(path); err != nil {
			t.Fatal(err)
		}
		restarted.Keep(path, zap.NewNop)
		for i, node := range []*Limiter{l, other, restarted} {
			if !node.OwnedByOther("a", "id", "bob") {
				t.Errorf("node %d: OwnedByOther for bob = false, want true, as ada owns the ID", i)
			}
			if node.OwnedByOther("a", "id", "ada") {
				t.Errorf("node %d: OwnedByOther for ada = true, want false, as she owns the ID", i)
			}
			if node.OwnedByOther("b", "id", "bob") {
				t.Errorf("node %d: OwnedByOther in b = true, want false, as the ID has an owner only in a", i)
			}
			if !slices.Equal(node.Stats(), New().Stats()) {
				t.Errorf("node %d has the counters %v, want those of an unused limiter", i, node.Stats())
			}
		}

		time.Sleep(ownerWindow)
		if l.OwnedByOther("a", "id", "bob") {
			t.Error("the owner has not expired")
		}
	})
}
