package cluster

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// newFeatures are resources that the previous release would misread. The marker is part of the stored resource.
var newFeatures = []struct{ path, body, marker string }{
	{"/api/v1/namespace/strict", `{"strictPaths": true}`, `"strictPaths":true`},
	{"/api/v1/namespace/either", `{"use": [{"auth": {"any": [{"key-auth": {}}]}}]}`, `"auth":`},
	{"/api/v1/namespace/roles", `{"use": [{"jwt": {"secret": "k", "claims": {"role": ["a", "b"]}}}]}`, `"role":["a","b"]`},
	{"/api/v1/namespace/named", `{"use": [{"rate-limit": {"limit": 1, "window": "1h", "name": "api"}}]}`, `"name":"api"`},
	{"/api/v1/namespace/monthly", `{"use": [{"rate-limit": {"limit": 1, "window": "month"}}]}`, `"window":"month"`},
	{"/api/v1/namespace/described", `{"use": [{"validate": {"body": {"nullable": true}, "openapi": true}}]}`, `"openapi":true`},
	{"/api/v1/namespace/models", `{"use": [{"llm": {}}]}`, `"llm":`},
	{"/api/v1/namespace/counted", `{"use": [{"rate-limit": {"limit": 1, "window": "1h", "count": "requests"}}]}`, `"count":"requests"`},
	{"/api/v1/namespace/mcp", `{"use": [{"jwt": {"issuer": "https://id.test", "secret": "k", "resource": "https://a.test/mcp"}}]}`, `"resource":`},
	{"/api/v1/namespace/problems", `{"errors": "json"}`, `"errors":"json"`},
	{"/api/v1/route/default/host", `{"hosts": ["a.test"], "paths": ["/host"]}`, `"hosts":["a.test"]`},
	{"/api/v1/route/default/when", `{"paths": ["/when"], "when": "method('GET')"}`, `"when":"method(`},
	{"/api/v1/route/default/param", `{"paths": ["/param/{id}"], "use": [{"caddy": "header X-Id {path.id}"}]}`, `{path.id}`},
	{"/api/v1/module/default/days", `{"payload": "ZXhwb3J0IGNvbnN0IHNjaGVkdWxlZCA9ICgpID0+IHt9", "schedule": "@every 1d"}`, `"schedule":"@every 1d"`},
	{"/api/v1/module/default/step", `{"payload": "ZXhwb3J0IGNvbnN0IHNjaGVkdWxlZCA9ICgpID0+IHt9", "schedule": "0 */24 * * *"}`, `"schedule":"0 */24 * * *"`},
}

// TestMixedVersions upgrades a cluster node by node while clients write, after an upgrade that is rolled
// back before the last node. No write is lost, no node halts, and new features are rejected until all nodes
// are upgraded. DGATE_OLD_CADDY names the Caddy of the previous release.
func TestMixedVersions(t *testing.T) {
	const current = ""
	old := os.Getenv("DGATE_OLD_CADDY")
	if old == "" {
		t.Skip("needs the previous release in DGATE_OLD_CADDY: bash .ci/run faults")
	}
	count := rounds(t, 1, 3)
	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.Program = old
	}
	c.start()
	c.collect(collection)
	w := startWorkload(t, c.nodes, 6)
	restart := func(n *node, program string) {
		c.must(n.Stop())
		n.Program = program
		c.must(n.start())
		c.complete(3)
		w.more(20)
		c.noneHalted()
	}
	upgradeSome := func(nodes []*node) {
		for _, n := range nodes {
			restart(n, current)
			c.rejectsNewFeatures(n)
			_, err := n.want(http.MethodPut, "/api/v1/namespace/"+n.name, `{"use": [{"key-auth": {}}]}`)
			c.must(err) // released features stay available
		}
	}

	w.more(20)
	last := c.leader()
	followers := c.followers(last)
	for range count {
		upgradeSome(followers)
		for _, n := range followers {
			restart(n, old)
		}
	}
	upgradeSome(followers)

	// An upgraded node now leads, and must not forget the old node while that is down.
	c.must(last.Stop())
	c.rejectsNewFeatures(c.leader())
	last.Program = current
	c.must(last.start())
	c.complete(3)
	w.more(20)
	c.settle(w)
	c.acceptsNewFeatures()
	c.noneHalted()
}

func (c *cluster) noneHalted() {
	c.t.Helper()
	for _, n := range c.nodes {
		s, err := n.status()
		c.must(err)
		if s.Halted != "" {
			c.t.Fatalf("%s has stopped applying changes: %s", n.name, s.Halted)
		}
	}
}

// rejectsNewFeatures checks that n responds to each new feature by asking for an upgrade.
func (c *cluster) rejectsNewFeatures(n *node) {
	c.t.Helper()
	for _, feature := range newFeatures {
		c.must(await(harness.Patience, func() error { // an election gives other errors for a moment
			got, err := n.ask(c.t.Context(), http.MethodPut, feature.path, feature.body)
			switch {
			case err != nil:
				return err
			case got.status/100 == 2:
				c.t.Fatalf("%s accepted %s before all nodes were upgraded: %s", n.name, feature.body, got)
			case got.code() != "conflict" || !strings.Contains(string(got.body), "upgrade"):
				return fmt.Errorf("%s on %s: got %s, want a conflict that asks for an upgrade", feature.body, n.name, got)
			}
			return nil
		}))
	}
}

// acceptsNewFeatures checks that each new feature can be written, and reaches all nodes.
func (c *cluster) acceptsNewFeatures() {
	c.t.Helper()
	for _, feature := range newFeatures {
		c.must(await(harness.Patience, func() error { // the leader raises the feature level in the background
			_, err := c.nodes[0].want(http.MethodPut, feature.path, feature.body)
			return err
		}))
		c.converged()
		for _, n := range c.nodes {
			got, err := n.want(http.MethodGet, feature.path, "")
			c.must(err)
			if !strings.Contains(string(got.body), feature.marker) {
				c.t.Errorf("%s has %s, want %s in it", n.name, got, feature.marker)
			}
		}
	}
}
