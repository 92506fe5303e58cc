package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

const (
	quotaLimit = 1_000_000
	quotaKey   = "the-key-of-ada-for-quotas"
	usagePath  = "/api/v1/consumer/default/ada/usage"
)

// putQuota stores a route with a quota, behind so many other limits.
func (c *cluster) putQuota(before int) {
	c.t.Helper()
	var index string
	c.must(await(harness.Patience, func() error {
		a, err := c.nodes[0].askOK(http.MethodPut, "/api/v1/route/default/limited", fmt.Sprintf(
			`{"paths": ["/limited"], "methods": ["GET"], "use": [{"key-auth": {}}, %s{"rate-limit": {"limit": %d, "window": "30d"}}, {"caddy": "respond ok"}]}`,
			strings.Repeat(`{"rate-limit": {"limit": 1000000, "window": "1s"}}, `, before),
			quotaLimit,
		))
		if err == nil {
			index = a.header.Get("X-DGate-Index")
		}
		return err
	}))

	c.awaitServing(index)
}

// useQuota sends a request, and returns the count that its response reports.
func (n *node) useQuota(t *testing.T) int {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, n.Site+"/limited", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}

	req.Header.Set("X-API-Key", quotaKey)
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close() //nolint:errcheck // only its header counts

	_, item, _ := strings.Cut(strings.Join(resp.Header.Values("RateLimit"), ","), `/2592000s";r=`)
	var left int
	if _, err := fmt.Sscanf(item, "%d;", &left); err != nil {
		t.Fatalf("%s: %s with RateLimit: %q", n.name, resp.Status, resp.Header.Values("RateLimit"))
	}
	return quotaLimit - left
}

// awaitUsage waits until every node reports a count.
func (c *cluster) awaitUsage(want int) {
	c.t.Helper()
	for _, n := range c.nodes {
		c.must(await(harness.Patience, func() error {
			got, err := n.askOK(http.MethodGet, usagePath, "")
			if err != nil {
				return err
			}
			var usage struct{ Data []struct{ Used int } }
			if json.Unmarshal(got.body, &usage) != nil || len(usage.Data) != 1 || usage.Data[0].Used != want {
				return fmt.Errorf("%s reports %s, want %d used", n.name, got, want)
			}
			return nil
		}))
	}
}

// TestMixedVersionsShareQuotas counts one quota exactly through a rolling upgrade with a rollback, then moves it in its
// list and resets it while a node is down.
func TestMixedVersionsShareQuotas(t *testing.T) {
	const current = ""
	old, level := oldRelease(t)
	rounds(t, 1, 1)
	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.Program = old
	}

	c.start()
	c.putQuota(1)
	c.put("consumer/default/ada", map[string]any{})
	c.put("key/default/k", map[string]any{"consumer": "ada", "value": quotaKey})
	c.awaitSameState()

	sent := 0
	shared := func() { // each node learns of the requests that the one before it has admitted
		t.Helper()
		for _, n := range append(c.nodes[:3:3], c.nodes[0]) {
			c.must(await(harness.Patience, func() error {
				sent++
				if n.useQuota(t) != sent {
					return fmt.Errorf("%s does not count exactly %d requests", n.name, sent)
				}
				return nil
			}))
		}
	}

	restartAll := func(programs ...string) { // no node can learn from the memory of another
		c.must(each(c.nodes, func(n *node) error { return n.Stop() }))
		for i, n := range c.nodes {
			n.Program = programs[i]
		}
		c.start()
		c.awaitComplete(3)
	}

	shared()
	restartAll(current, old, old)
	shared()
	if level < state.LevelQuotas {
		if got, err := c.nodes[0].ask(t.Context(), http.MethodDelete, usagePath, ""); err != nil ||
			got.status != http.StatusConflict {
			t.Errorf("a reset that old nodes would miss: %s, %v", got, err)
		}
	} else {
		c.awaitUsage(sent)
		c.must(await(harness.Patience, func() error {
			_, err := c.nodes[0].askOK(http.MethodDelete, usagePath, "")
			return err
		}))
		sent = 0
		c.awaitUsage(0)
		shared()
	}

	restartAll(old, current, current)
	shared()

	c.must(c.nodes[0].Stop())
	c.nodes[0].Program = current
	c.must(c.nodes[0].start())
	c.awaitComplete(3)
	c.acceptsFeaturesUpTo(state.FeatureLevel, c.nodes[0])
	c.putQuota(2)
	c.awaitUsage(sent)
	shared()
	restartAll(current, current, current)
	c.putQuota(0)
	c.awaitUsage(sent)

	c.must(c.nodes[2].Stop())
	c.must(await(harness.Patience, func() error {
		_, err := c.nodes[0].askOK(http.MethodDelete, usagePath, "")
		return err
	}))

	c.nodes[0].useQuota(t)
	c.must(c.nodes[2].start())
	c.awaitComplete(3)
	c.awaitUsage(1)
}
