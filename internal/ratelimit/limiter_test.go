package ratelimit

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
)

// TestWindow: whatever the times of requests are, never more than the limit pass in any window, a client that is
// refused may come when it is told to, and it gets the limit again when all of the window and a sixteenth is over.
func TestWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for seed := range uint64(50) {
			random := seedtest.Rand(seed, 1)
			limit, window := 1+random.IntN(40), time.Duration(1+random.IntN(5000))*time.Second
			l, key, rule := New(), NewKey("a"), NewRule(limit, 0, window)
			var passed []time.Time

			for range 400 {
				time.Sleep(time.Duration(random.ExpFloat64() * float64(window) / float64(limit) / 2))
				d := l.Take(key, rule)
				if !d.Pass {
					time.Sleep(d.More)
					d = l.Take(key, rule)
					if !d.Pass {
						t.Fatalf("seed %d: refused at the time that it was told", seed)
					}
				}

				passed = append(passed, time.Now())
				if i := len(passed) - 1 - limit; i >= 0 && passed[len(passed)-1].Sub(passed[i]) < window {
					t.Fatalf(
						"seed %d: %d passed in %s, the limit is %d in %s", seed, limit+1,
						passed[len(passed)-1].Sub(passed[i]), limit, window,
					)
				}
			}

			time.Sleep(window + window/windowParts + time.Microsecond)
			for range limit {
				if !l.Take(key, rule).Pass {
					t.Fatalf("seed %d: old requests still count", seed)
				}
			}
		}
	})
}

// TestBurst: so many pass at once, and then evenly.
func TestBurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, key, rule := New(), NewKey("a"), NewRule(60, 3, time.Minute)
		for left := 2; left >= 0; left-- {
			d := l.Take(key, rule)
			if !d.Pass {
				t.Errorf("Take within the burst = %+v, want it to pass", d)
			}
			if d.Left != left {
				t.Errorf("Take within the burst = %+v, want %d left", d, left)
			}
			if d.More != time.Second {
				t.Errorf("Take within the burst = %+v, want more in 1s", d)
			}
		}

		for range 5 {
			if d := l.Take(key, rule); d.Pass || d.More != time.Second {
				t.Errorf("Take beyond the burst = %+v, want it refused for 1s", d)
			}
			time.Sleep(time.Second)
			if d := l.Take(key, rule); !d.Pass || d.Left != 0 {
				t.Errorf("Take a second later = %+v, want it to pass with 0 left", d)
			}
		}

		time.Sleep(3 * time.Second)
		if d := l.Take(key, rule); !d.Pass || d.Left != 2 {
			t.Errorf("Take after a pause of 3s = %+v, want it to pass with 2 left", d)
		}
	})
}

// TestChangedLimitAppliesAtOnce: another limit holds at once, and what has passed still counts.
func TestChangedLimitAppliesAtOnce(t *testing.T) {
	l, key := New(), NewKey("a")
	for _, step := range []struct {
		limit, left int
		pass        bool
	}{{1, 0, true}, {3, 1, true}, {3, 0, true}, {2, 0, false}, {10, 6, true}} {
		if d := l.Take(key, NewRule(step.limit, 0, time.Hour)); d.Pass != step.pass || d.Left != step.left {
			t.Errorf("Take with a limit of %d = %+v, want Pass %t with %d left", step.limit, d, step.pass, step.left)
		}
	}
}

func TestDifferentKeysAreCountedApart(t *testing.T) {
	l, rule := New(), NewRule(1, 0, time.Hour)
	for _, key := range []Key{NewKey("a", "b"), NewKey("ab"), NewKey("ab", "")} {
		if !l.Take(key, rule).Pass || l.Take(key, rule).Pass {
			t.Errorf("key %x: want one to pass", key)
		}
	}
}
