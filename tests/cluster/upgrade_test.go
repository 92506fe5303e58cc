//go:build cluster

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

// feature is a resource that needs some feature level. The marker is part of the stored resource.
type feature struct{ path, body, marker string }

// leveledFeatures are resources that the previous release would misread. Each feature of the open level needs a row.
// When that level is released, its rows replace those of [releasedFeatures].
var leveledFeatures = []feature{
	{
		"/api/v1/namespace/models",
		`{"use": [{"llm": {"models": {"m": [{"price": {"input": 1, "output": 4, "cache_write_12h": 2.5}}]}}}]}`,
		`"cache_write_12h"`,
	},
}

// releasedFeatures are the newest that the previous release knows. Both releases must accept them at all times.
var releasedFeatures = []feature{
	{
		"/api/v1/namespace/streams",
		`{"use": [{"jwt": {"issuer": "https://id.test", "audience": "any", "key_query": "token"}}]}`,
		`"key_query":"token"`,
	},
	{
		"/api/v1/namespace/enterprise",
		`{"use": [{"rate-limit": {"limit": 1, "window": "1m", "plans": {"gold": "unlimited"}}}]}`,
		`"gold":"unlimited"`,
	},
	{"/api/v1/namespace/gone", `{"use": [{"caddy": "respond 410", "guard": "never"}]}`, `"guard":"never"`},
	{"/api/v1/namespace/once", `{"use": [{"idempotency": {}}]}`, `"idempotency"`},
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

// TestMixedVersions upgrades a cluster node by node while clients write and pay, after an upgrade that is rolled back
// before the last node. No write is lost, no payment is executed twice, and no node halts. The features of the previous
// release work throughout, and new ones are rejected until all nodes are upgraded.
func TestMixedVersions(t *testing.T) {
	old := previousRelease(t)
	count := rounds(t, 1, 3)
	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.Program = old
	}

	c.start()
	c.putCollection(collection)
	c.acceptsFeatures(releasedFeatures, c.nodes[0])
	bank := c.serveBank()
	c.awaitPayment(c.nodes, "before", "replayed")
	payers := c.startPayers()
	w := startWorkload(t, c.nodes, 6)

	restarts := 0
	startAs := func(n *node, program string) {
		n.Program = program
		c.must(n.start())
		c.awaitComplete(3)
		c.noneHalted()
		c.replaceFeatures(releasedFeatures, n)

		// Each release reads the outcomes that the other has stored.
		restarts++
		key := fmt.Sprint("after restart ", restarts)
		c.awaitPayment([]*node{n}, key, "replayed")
		c.awaitPayment(c.nodes, key, "replayed")
		c.awaitPayment(c.nodes, "before", "replayed")

		c.awaitMorePayments(payers)
		w.awaitMoreWrites(20)
	}

	upgradeSome := func(nodes []*node) {
		for _, n := range nodes {
			c.must(n.Stop())
			startAs(n, currentProgram)
			c.rejectsFeatures(leveledFeatures, n)
		}
	}

	w.awaitMoreWrites(20)
	last := c.awaitLeader()
	followers := c.followers(last)
	for range count {
		upgradeSome(followers)
		for _, n := range followers {
			c.must(n.Stop())
			startAs(n, old)
		}
	}

	upgradeSome(followers)

	// An upgraded node now leads, and must not forget the old node while that is down.
	c.must(last.Stop())
	c.rejectsFeatures(leveledFeatures, c.awaitLeader())
	w.awaitMoreWrites(20)
	if c.hasRaisedLevel() {
		t.Errorf("the feature level has risen, want %d until the last node is upgraded", state.BaseLevel)
	}

	startAs(last, currentProgram)
	c.awaitRaisedLevel()
	w.awaitMoreWrites(20)
	payers.stop()
	c.stopAndCheck(w)
	bank.checkAtMostOnce(t)
	t.Logf("%d payments through %d restarts", payers.paid.Load(), restarts)

	c.acceptsFeatures(leveledFeatures, c.nodes[0])
	c.noneHalted()
}

// hasRaisedLevel reports whether a leader has raised the cluster's feature level to that of this release. Only its log
// tells.
func (c *cluster) hasRaisedLevel() bool {
	level := fmt.Sprintf(`"level":%d`, state.FeatureLevel)
	for _, n := range c.nodes {
		for line := range strings.Lines(n.Log()) {
			if strings.Contains(line, "cluster feature level raised") && strings.Contains(line, level) {
				return true
			}
		}
	}
	return false
}

// awaitRaisedLevel waits until an upgrade has ended, which the leader notices in the background.
func (c *cluster) awaitRaisedLevel() {
	c.t.Helper()
	c.must(await(harness.Patience, func() error {
		if !c.hasRaisedLevel() {
			return fmt.Errorf("no leader has raised the feature level to %d", state.FeatureLevel)
		}
		return nil
	}))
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

// rejectsFeatures checks that n responds to each feature by asking for an upgrade.
func (c *cluster) rejectsFeatures(features []feature, n *node) {
	c.t.Helper()
	for _, feature := range features {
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

// acceptsFeatures checks that each feature can be written through a node, and reaches all running nodes.
func (c *cluster) acceptsFeatures(features []feature, writer *node) {
	c.t.Helper()
	for _, f := range features {
		c.must(await(harness.Patience, func() error { // the leader raises the feature level in the background
			_, err := writer.askOK(http.MethodPut, f.path, f.body)
			return err
		}))

		for _, n := range c.running() {
			c.checkStored(n, f)
		}
	}
}

// replaceFeatures checks that a node has the features, and can delete them and write them again. Without the deletion,
// the write would change nothing.
func (c *cluster) replaceFeatures(features []feature, writer *node) {
	c.t.Helper()
	for _, f := range features {
		c.checkStored(writer, f)
		c.must(await(harness.Patience, func() error { // an election gives errors for a moment
			got, err := writer.ask(c.t.Context(), http.MethodDelete, f.path, "")
			if err == nil && got.status/100 != 2 && got.status != http.StatusNotFound {
				err = fmt.Errorf("DELETE %s on %s: got %s, want success", f.path, writer.name, got)
			}
			return err
		}))
	}
	c.acceptsFeatures(features, writer)
}

// checkStored waits until a node has a feature.
func (c *cluster) checkStored(n *node, f feature) {
	c.t.Helper()
	c.must(await(harness.Patience, func() error {
		got, err := n.askOK(http.MethodGet, f.path, "")
		if err == nil && !strings.Contains(string(got.body), f.marker) {
			err = fmt.Errorf("%s has %s, want %s in it", n.name, got, f.marker)
		}
		return err
	}))
}
