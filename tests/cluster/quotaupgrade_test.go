//go:build cluster

package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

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

// sharedQuota is the quota of a consumer, and what its client has counted.
type sharedQuota struct {
	t       *testing.T
	cluster *cluster
	sent    int
}

// addSharedQuota stores the route of [cluster.putQuota], and a key for it.
func (c *cluster) addSharedQuota(t *testing.T) *sharedQuota {
	t.Helper()
	c.putQuota(1)
	c.put("consumer/default/ada", map[string]any{"tags": []string{"quota"}})
	c.put("key/default/k", map[string]any{"consumer": "ada", "value": quotaKey})
	return &sharedQuota{t: t, cluster: c}
}

// check sends requests until each running node has learned of those that the one before it has admitted.
func (q *sharedQuota) check() {
	q.t.Helper()
	running := q.cluster.running()
	for _, n := range append(running, running[0]) {
		q.cluster.must(await(harness.Patience, func() error {
			q.sent++
			if got := n.useQuota(q.t); got != q.sent {
				return fmt.Errorf("%s counts %d requests, want %d", n.name, got, q.sent)
			}
			return nil
		}))
	}
}

// TestMixedVersionsShareQuotas counts one quota exactly through a rolling upgrade with a rollback, then moves it in its
// list and resets it while a node is down.
func TestMixedVersionsShareQuotas(t *testing.T) {
	old := previousRelease(t)
	rounds(t, 1, 1)
	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.Program = old
	}

	c.start()
	quota := c.addSharedQuota(t)

	restartAll := func(programs ...string) { // no node can learn from the memory of another
		c.must(each(c.nodes, (*node).Stop))
		for i, n := range c.nodes {
			n.Program = programs[i]
		}
		c.start()
	}
	reset := func() {
		c.must(await(harness.Patience, func() error {
			_, err := c.nodes[0].askOK(http.MethodDelete, usagePath, "")
			return err
		}))
		quota.sent = 0
	}

	quota.check()
	restartAll(currentProgram, old, old)
	quota.check()
	c.awaitUsage(quota.sent)
	reset()
	c.awaitUsage(0)
	quota.check()

	restartAll(old, currentProgram, currentProgram)
	quota.check()

	c.must(c.nodes[0].Stop())
	c.nodes[0].Program = currentProgram
	c.start()
	c.awaitRaisedLevel()
	c.putQuota(2)
	c.awaitUsage(quota.sent)
	quota.check()
	restartAll(currentProgram, currentProgram, currentProgram)
	c.putQuota(0)
	c.awaitUsage(quota.sent)

	c.must(c.nodes[2].Stop())
	reset()
	c.nodes[0].useQuota(t)
	c.start()
	c.awaitUsage(1)
}
