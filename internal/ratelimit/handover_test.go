package ratelimit

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

// heirs is a cluster of a node that never responds, and one that takes 10 ms for a message.
type heirs struct{ up *Limiter }

func (heirs) Others() []string { return []string{"silent", "up"} }

func (h heirs) Tell(ctx context.Context, to string, message []byte) error {
	time.Sleep(10 * time.Millisecond)
	if to == "silent" || ctx.Err() != nil {
		<-ctx.Done()
		return ctx.Err()
	}
	return h.up.Hear("edge", message)
}

// Each node hands over to the next, with all that it has inherited. With bundles, that does not get slower.
func TestHandOver(t *testing.T) {
	t.Parallel()
	const nodes = 150
	synctest.Test(t, func(t *testing.T) {
		l := New()
		for i := range nodes {
			billPlan(l, strconv.Itoa(i%3), 1)
			next := heirs{New()}
			next.up.syncPeers([]string{"edge"})
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if err := l.HandOver(ctx, next); err != nil || !next.up.HasHandedOver("edge") {
				t.Errorf("node %d: %v; handed over: %t", i, err, next.up.HasHandedOver("edge"))
			}

			cancel()
			if l.HandOver(ctx, next) == nil {
				t.Error("no error, although no node has taken the totals")
			}
			l = next.up
		}

		wantTotals(t, l, false, map[string]int64{"ada": nodes})
		if err := l.Hear("edge", newMessage(kindLegacy, New().processID)); err != nil || l.HasHandedOver("edge") {
			t.Errorf("a node that has started again counts as stopped: %v", err)
		}
	})
}
