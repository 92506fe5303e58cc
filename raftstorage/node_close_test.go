package raftstorage

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
)

// A node without a leader has nobody to wait for when it ends.
func TestCloseWithoutLeader(t *testing.T) {
	t.Parallel()
	patient := func(_ int, cfg *Config) { cfg.timing.drainTimeout, cfg.timing.leaderWait = time.Hour, time.Hour }
	t.Run("joining", func(t *testing.T) {
		t.Parallel()
		c := newSingleNodeCluster(t)
		i := c.add(joining, patient, func(_ int, cfg *Config) { cfg.Cluster.Join = []string{ports.Free(t)} })
		c.eventually("say that it joins", func() bool { return c.nodes[i].Status().Joining != "" })
		stop(t, c.nodes[i])
	})

	t.Run("no quorum", func(t *testing.T) {
		t.Parallel()
		c := newCluster(t, 3, patient)

		// The leader remains. If it stopped, it would start an election that the remaining node might win later.
		i := c.awaitLeaderAmong()
		n := c.nodes[i]
		stop(t, c.nodes[(i+1)%3])
		stop(t, c.nodes[(i+2)%3])
		c.eventually("have no leader", func() bool { return n.Status().Leader == "" && !n.Leads() })

		given := make(chan error, 1)
		go func() {
			_, err := n.Propose(t.Context(), service("waits", "http://a"))
			given <- err
		}()

		counter := &n.store.inFlight
		c.eventually("wait for a leader", func() bool {
			counter.mu.Lock()
			defer counter.mu.Unlock()
			return counter.count > 0
		})

		stop(t, n)
		if err := <-given; !errors.Is(err, ErrClosed) {
			t.Errorf("the change that waited: %v", err)
		}
	})
}

// Raft completes the pending proposals before it stops, so each caller learns whether its change was made.
func TestCloseKeepsOutcomes(t *testing.T) {
	t.Parallel()
	noDrain := clusterTiming()
	noDrain.drainTimeout = 0
	for range 20 {
		n := start(t, Config{Memory: true, timing: noDrain})
		var began, ended sync.WaitGroup
		errs := make([]error, 64)
		for i := range errs {
			began.Add(1)
			ended.Go(func() {
				op := service(numbered("s", i), "http://a")
				_, errs[i] = n.Propose(t.Context(), op)
				began.Done()
				for errs[i] == nil {
					_, errs[i] = n.Propose(t.Context(), op)
				}
			})
		}

		began.Wait()
		stop(t, n)
		ended.Wait()
		for _, err := range errs {
			if resource.CodeOf(err) != resource.NoLeader {
				t.Fatalf("got %v, want an error that says that nothing was changed", err)
			}
		}
	}
}
