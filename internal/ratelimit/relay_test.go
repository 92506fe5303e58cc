package ratelimit

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// shrinking is a view from which node c can be removed.
type shrinking struct {
	view
	removed *atomic.Bool
}

func (v shrinking) Others() []string {
	return slices.DeleteFunc(v.view.Others(), func(name string) bool { return name == "c" && v.removed.Load() })
}

// The last update of node c reaches a, but not b.
func TestRelayAfterKill(t *testing.T) {
	for _, fate := range []string{"restarted", "removed", "unreachable"} {
		t.Run(fate, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &simulation{
					began: time.Now(), nodes: make([]atomic.Pointer[Limiter], 3), away: -1, latency: time.Millisecond,
				}
				var sharing sync.WaitGroup
				var removed atomic.Bool
				t.Cleanup(sharing.Wait)

				start := func(ctx context.Context, i int) *Limiter {
					node := New()
					s.nodes[i].Store(node)
					sharing.Go(func() { node.Share(ctx, shrinking{view{s, i}, &removed}) })
					return node
				}

				ctx, kill := context.WithCancel(t.Context())
				a, b, c := start(t.Context(), 0), start(t.Context(), 1), start(ctx, 2)
				reset := &Claim{Key: NewKey("reset"), Rule: Months().Rule(9), Cost: 1}
				b.Decide(reset)
				time.Sleep(2 * learned)
				kill()
				synctest.Wait()

				key, rule := NewKey("a"), NewRule(9, 0, time.Hour)
				c.Take(key, rule)
				c.Reset(reset)
				c.emitSnapshot(func(message []byte) error { return a.Hear("c", message) })
				s.nodes[2].Store(nil)

				switch fate {
				case "restarted":
					c = New()
					s.nodes[2].Store(c)
					a.Hear("c", newMessage(kindLegacy, c.processID)) // its exchange with b is already over
				case "removed":
					removed.Store(true)
				case "unreachable":
					a.Take(NewKey("other"), rule)
				}

				time.Sleep(learned)
				if d := b.Decide(reset); d.Used != 1 {
					t.Errorf("b counts %d after the reset, want 1", d.Used)
				}
				if d := b.Take(key, rule); d.Used != 2 {
					t.Errorf("b counts %d, want 2", d.Used)
				}
			})
		})
	}
}
