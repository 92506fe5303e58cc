//go:build cluster

package cluster

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// limit is how many requests clients can send in a window.
const limit = 200

// requestLimited sends a request to a route with a limit, and returns how many are left; refused if it did not pass.
func (n *node) requestLimited(t testing.TB) (left int, refused bool) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, n.Site+"/limited", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}

	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close() //nolint:errcheck // only its header counts
	_, params, _ := strings.Cut(resp.Header.Get("RateLimit"), ";r=")
	if _, err := fmt.Sscanf(params, "%d;", &left); err != nil {
		t.Fatalf("%s: %s with RateLimit: %q", n.name, resp.Status, resp.Header.Get("RateLimit"))
	}

	return left, resp.StatusCode == http.StatusTooManyRequests
}

// startLimited starts three nodes that all have the route.
func startLimited(t testing.TB, window time.Duration) *cluster {
	t.Helper()
	c := startCluster(t, 3)
	c.put("service/default/none", map[string]any{"urls": []string{"http://127.0.0.1:1"}})
	var index string

	c.must(await(harness.Patience, func() error { // policies need a level that is agreed on soon
		a, err := c.nodes[0].askOK(http.MethodPut, "/api/v1/route/default/limited", fmt.Sprintf(`{
			"paths": ["/limited"], "methods": ["GET"], "service": "none",
			"use": [{"rate-limit": {"limit": %d, "window": %q}}, {"caddy": "respond ok"}]
		}`, limit, window))
		if err == nil {
			index = a.header.Get("X-DGate-Index")
		}
		return err
	}))

	c.awaitServing(index)
	return c
}

// TestRateLimit: what one node lets through counts on the others, on one that was killed as soon as it is back, and on
// all when all were stopped.
func TestRateLimit(t *testing.T) {
	count := rounds(t, 1, 10)
	c := startLimited(t, time.Hour)
	one, two := c.nodes[0], c.nodes[1]
	for range limit / 2 {
		one.requestLimited(t)
	}

	sent := limit / 2
	c.must(await(timeLimit(10*time.Second), func() error {
		left, _ := two.requestLimited(t)
		sent++
		if left != limit-sent {
			return fmt.Errorf("%d are left on the second node after %d requests", left, sent)
		}
		return nil
	}))

	for refused := false; !refused; sent++ {
		_, refused = two.requestLimited(t)
	}
	sent--
	if sent != limit {
		t.Errorf("%d passed, want %d", sent, limit)
	}

	for range count {
		c.must(one.kill())
		c.start()
		for _, n := range c.nodes {
			c.must(await(timeLimit(10*time.Second), func() error {
				if _, refused := n.requestLimited(t); !refused {
					return fmt.Errorf("%s lets requests through", n.name)
				}
				return nil
			}))
		}
	}

	c.must(each(c.nodes, func(n *node) error { return n.Stop() }))
	c.start()
	for _, n := range c.nodes {
		if left, refused := n.requestLimited(t); !refused {
			t.Errorf("%s lets requests through after a restart of all, and %d more", n.name, left)
		}
	}
}

// TestRateLimitFlood: clients send each node at least three times the limit. Apart from the first window, no more
// passes than the limit; without the messages of the nodes it would be three times as much.
func TestRateLimitFlood(t *testing.T) {
	count := rounds(t, 3, 30)
	const window = 2 * time.Second
	c := startLimited(t, window)
	var passed, sent atomic.Int64
	began := time.Now()

	c.must(each(slices.Repeat(c.nodes, 3), func(n *node) error {
		pace := time.Tick(window / limit)
		for time.Since(began) < time.Duration(count)*window {
			if !long { // the long form sends as much as it can
				<-pace
			}
			sent.Add(1)
			if _, refused := n.requestLimited(t); !refused {
				passed.Add(1)
			}
		}
		return nil
	}))

	windows := float64(time.Since(began))/float64(window) + 1
	if most := 2 * windows * limit; float64(passed.Load()) > most { // by far, as messages can be late on a busy machine
		t.Errorf("%d passed in %.1f windows, want at most %g", passed.Load(), windows, most)
	}
	t.Logf(
		"%d of %d requests passed in %s, the limit is %d in %s", passed.Load(), sent.Load(),
		time.Since(began).Round(time.Millisecond), limit, window,
	)
}
