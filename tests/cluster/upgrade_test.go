package cluster

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

type feature struct {
	level              int
	path, body, marker string
}

// leveledFeatures are resources that a release below their level would misread. The marker is part of the stored
// resource. Each feature of the open level needs a row.
var leveledFeatures = []feature{
	// The previous release must accept these two, also through an upgraded node. Later rows may refer to them.
	{
		state.BaseLevel,
		"/api/v1/service/default/plain",
		`{"urls": ["h2c://localhost:1"], "http2Window": "512KiB"}`,
		`"http2Window":"512KiB"`,
	},
	{state.BaseLevel, "/api/v1/namespace/hasty", `{"use": [{"cache": {"max_wait": "5s"}}]}`, `"max_wait"`},

	{
		22,
		"/api/v1/namespace/anyone",
		`{"use": [{"jwt": {"issuer": "https://id.test", "audience": "any"}}]}`,
		`"audience":"any"`,
	},
	{
		22,
		"/api/v1/namespace/anyone-or-key",
		`{"use": [{"auth": {"any": [{"key-auth": {}}, {"jwt": {"jwks": "https://id.test", "audience": ["any"]}}]}}]}`,
		`"audience":["any"]`,
	},
	{
		22,
		"/api/v1/namespace/streams",
		`{"use": [{"jwt": {"issuer": "https://id.test", "audience": "shop", "key_query": "token"}}]}`,
		`"key_query":"token"`,
	},
	{
		22,
		"/api/v1/namespace/enterprise",
		`{"use": [{"rate-limit": {"limit": 1, "window": "1m", "plans": {"gold": "unlimited"}}}]}`,
		`"gold":"unlimited"`,
	},
	{22, "/api/v1/namespace/gone", `{"use": [{"caddy": "respond 410", "guard": "never"}]}`, `"guard":"never"`},
	{22, "/api/v1/namespace/once", `{"use": [{"idempotency": {}}]}`, `"idempotency"`},
}

// previousRelease returns the Caddy that DGATE_OLD_CADDY names.
func previousRelease(t *testing.T) string {
	t.Helper()
	program := os.Getenv("DGATE_OLD_CADDY")
	if program == "" {
		t.Skip("needs the previous release in DGATE_OLD_CADDY: bash .ci/run faults")
	}

	text, err := os.ReadFile(filepath.Join(filepath.Dir(program), "level"))
	if level := strings.TrimSpace(string(text)); level != strconv.Itoa(state.BaseLevel) {
		t.Fatalf("%s has the feature level %q (%v), want state.BaseLevel, %d", program, level, err, state.BaseLevel)
	}
	return program
}

// TestMixedVersions upgrades a cluster node by node while clients write, after an upgrade that is rolled
// back before the last node. No write is lost, no node halts, and new features are rejected until all nodes
// are upgraded.
func TestMixedVersions(t *testing.T) {
	old := previousRelease(t)
	count := rounds(t, 1, 3)
	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.Program = old
	}

	c.start()
	c.putCollection(collection)
	w := startWorkload(t, c.nodes, 6)
	restart := func(n *node, program string) {
		c.must(n.Stop())
		n.Program = program
		c.must(n.start())
		c.awaitComplete(3)
		w.awaitMoreWrites(20)
		c.noneHalted()
	}

	upgradeSome := func(nodes []*node) {
		for _, n := range nodes {
			restart(n, currentProgram)
			c.acceptsFeaturesUpTo(state.BaseLevel, n)
			c.rejectsFeaturesAbove(state.BaseLevel, n)
		}
	}

	w.awaitMoreWrites(20)
	last := c.awaitLeader()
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
	c.rejectsFeaturesAbove(state.BaseLevel, c.awaitLeader())
	last.Program = currentProgram
	c.must(last.start())
	c.awaitComplete(3)
	w.awaitMoreWrites(20)
	c.stopAndCheck(w)
	c.acceptsFeaturesUpTo(state.FeatureLevel, c.nodes[0])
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

// rejectsFeaturesAbove checks that n responds to each feature above a level by asking for an upgrade.
func (c *cluster) rejectsFeaturesAbove(level int, n *node) {
	c.t.Helper()
	for _, feature := range leveledFeatures {
		if feature.level <= level {
			continue
		}
		c.must(await(harness.Patience, func() error { // an election gives other errors for a moment
			got, err := n.ask(c.t.Context(), http.MethodPut, feature.path, feature.body)
			switch {
			case err != nil:
				return err
			case got.status/100 == 2:
				c.t.Fatalf("%s accepted %s before all nodes were upgraded: %s", n.name, feature.body, got)
			case got.code() != "conflict" || !strings.Contains(string(got.body), "upgrade"):
				return fmt.Errorf(
					"%s on %s: got %s, want a conflict that asks for an upgrade", feature.body, n.name, got,
				)
			}

			return nil
		}))
	}
}

// acceptsFeaturesUpTo checks that each feature up to a level can be written through a node, and reaches all nodes.
func (c *cluster) acceptsFeaturesUpTo(level int, writer *node) {
	c.t.Helper()
	for _, feature := range leveledFeatures {
		if feature.level > level {
			continue
		}
		c.must(await(harness.Patience, func() error { // the leader raises the feature level in the background
			_, err := writer.askOK(http.MethodPut, feature.path, feature.body)
			return err
		}))

		c.awaitSameState()
		for _, n := range c.nodes {
			got, err := n.askOK(http.MethodGet, feature.path, "")
			c.must(err)
			if !strings.Contains(string(got.body), feature.marker) {
				c.t.Errorf("%s has %s, want %s in it", n.name, got, feature.marker)
			}
		}
	}
}
