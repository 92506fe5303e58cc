package raftstorage

import (
	"strconv"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// TestChangeSeesWhatAnotherNodeJustWrote creates a resource on one node and what refers to it on another, at once.
func TestChangeSeesWhatAnotherNodeJustWrote(t *testing.T) {
	if testing.Short() {
		t.Skip("runs a cluster for seconds")
	}
	t.Parallel()
	c := newCluster(t, 3)
	l, f := c.awaitLeaderAmong(), c.follower()
	leader, follower := &change.Writer{
		Trusted: true,
		Store:   c.nodes[l],
	}, &change.Writer{
		Trusted: true,
		Store:   c.nodes[f],
	}

	// A writer that hears of no leader for 2 s answers as its node sees things: then it is asked again.
	step := func(do func() error) {
		t.Helper()
		for {
			began := time.Now()
			err := do()
			if err == nil {
				return
			}
			if time.Since(began) < 2*time.Second {
				t.Fatalf("a change right after one on the other node = %v, want success", err)
			}
		}
	}

	for i := range 30 {
		name := "s" + strconv.Itoa(i)
		s := resource.MustKind("service").New().(*resource.Service)
		s.Name, s.Namespace, s.URLs = name, "default", []string{"http://a"}
		step(func() error { _, err := leader.Put(t.Context(), s, state.Condition{}); return err })
		r := resource.MustKind("route").New().(*resource.Route)
		r.Name, r.Namespace, r.Paths, r.Methods, r.Service = name, "default", []string{
			"/" + name,
		}, []string{"GET"}, name
		step(func() error { _, err := follower.Put(t.Context(), r, state.Condition{}); return err })
		step(func() error { _, err := leader.Delete(t.Context(), r.Key(), state.Condition{}); return err })
		step(func() error { _, err := follower.Delete(t.Context(), s.Key(), state.Condition{}); return err })
	}
}
