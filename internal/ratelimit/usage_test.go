package ratelimit

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// TestCharge: a charge counts beyond the limit, and claims pass again when it has left the window.
func TestCharge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, claim := New(), Claim{Key: NewKey("a"), Rule: NewRule(100, 0, time.Minute)}
		decide := func(mode Mode, cost int) Decision {
			claim.Mode, claim.Cost = mode, cost
			return l.Decide(&claim)
		}
		decide(Charge, 99)
		if d := decide(Below, 0); !d.Pass || d.Left != 1 {
			t.Errorf("below the limit: %+v", d)
		}
		decide(Charge, 1)
		if d := decide(Below, 0); d.Pass {
			t.Errorf("at the limit: %+v", d)
		}
		decide(Charge, 5000)
		d := decide(Below, 0)
		if d.Pass || d.Used != 5100 || d.More > time.Minute+time.Minute/parts {
			t.Errorf("beyond the limit: %+v", d)
		}
		time.Sleep(d.More) // virtual time
		if d := decide(Below, 0); !d.Pass || d.Left != 100 {
			t.Errorf("after the wait: %+v", d)
		}
	})
}

// TestUsageByModel: another node learns the names and the counts, also those beyond 32 bits, and a month starts at zero.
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
		if err := l.everything(func(message []byte) error { return other.Hear("l", message) }); err != nil {
			t.Fatal(err)
		}
		for _, node := range []*Limiter{l, other} {
			if got, want := node.Usage("a", "ada", false), []ModelUsage{{"large", charges * MaxLimit, charges, 2 * charges}}; !slices.Equal(got, want) {
				t.Errorf("ada has used %v, want %v", got, want)
			}
			if got := node.Usage("a", "bob", false); len(got) != maxModels || got[0] != (ModelUsage{Model: OtherModels, Input: 2}) {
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
