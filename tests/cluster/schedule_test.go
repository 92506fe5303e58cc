//go:build cluster

package cluster

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// A job that takes longer than its interval never runs twice at once: not after an edit, not with manual runs on
// all nodes, and not when its node is killed, after which another node takes over.
func TestScheduleNeverOverlaps(t *testing.T) {
	rounds(t, 1, 1)
	var running, started atomic.Int32
	var hang atomic.Bool
	hung := make(chan struct{}, 1)

	upstream := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		defer running.Add(-1)
		if n := running.Add(1); n > 1 {
			t.Errorf("%d runs at once", n)
		}

		started.Add(1)
		var done <-chan time.Time
		if hang.Swap(false) {
			hung <- struct{}{}
		} else {
			done = time.After(1500 * time.Millisecond)
		}

		select {
		case <-done:
		case <-r.Context().Done():
		}
	}))
	t.Cleanup(upstream.Close)

	c := startCluster(t, 3)
	put := func(version int) {
		code := fmt.Appendf(nil, `export const scheduled = async () => { await fetch("%s/%d") }`, upstream.URL, version)
		c.put("module/default/job", map[string]any{"payload": code, "schedule": "@every 1s"})
	}

	awaitRuns := func(more int32) {
		want := started.Load() + more
		c.must(await(harness.Patience+20*time.Second, func() error { // a dead node's lock lasts that long
			if started.Load() < want {
				return errors.New("the job does not run")
			}
			return nil
		}))
	}

	for version := range 3 {
		put(version)
		awaitRuns(1)
	}
	c.must(each(c.nodes, func(n *node) error {
		_, err := n.askOK(http.MethodPost, "/api/v1/schedule/run", `{"module": "job"}`)
		return err
	}))

	hang.Store(true)
	select {
	case <-hung:
	case <-time.After(harness.Patience):
		t.Fatal("the job does not run after the manual runs")
	}

	c.awaitSameState()
	for _, n := range c.nodes {
		status, err := n.status()
		c.must(err)
		list, err := n.askOK(http.MethodGet, "/api/v1/schedule", "")
		c.must(err)
		if strings.Contains(string(list.body), `"node":"`+status.ID+`"`) {
			c.must(n.kill())
			awaitRuns(2)
			return
		}
	}

	t.Fatal("no node runs the job")
}

// The other nodes report a run whose node is killed and never returns.
func TestKilledRunIsReported(t *testing.T) {
	rounds(t, 1, 1)
	began := make(chan struct{}, 1)
	upstream := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		began <- struct{}{}
		<-r.Context().Done()
	}))
	t.Cleanup(upstream.Close)

	c := startCluster(t, 3)
	code := fmt.Appendf(nil, `export const scheduled = async () => { await fetch(%q) }`, upstream.URL)
	c.put("module/default/job", map[string]any{"payload": code, "schedule": "@yearly"})

	victim := c.nodes[0]
	go victim.ask(t.Context(), http.MethodPost, "/api/v1/schedule/run", `{"module": "job"}`) // it gets no response
	select {
	case <-began:
	case <-time.After(harness.Patience):
		t.Fatal("the job does not run")
	}
	c.must(victim.kill())

	for _, n := range c.running() {
		c.must(await(harness.Patience+20*time.Second, func() error { // a dead node's lock lasts that long
			runs, err := n.askOK(http.MethodGet, "/stats/runs", "")
			if err != nil {
				return err
			}

			got := string(runs.body)
			if strings.Count(got, "did not finish") != 1 {
				return fmt.Errorf("runs on %s = %s, want one that did not finish", n.name, got)
			}
			return nil
		}))
	}
}
