//go:build cluster

package cluster

import (
	"net/http"
	"strings"
	"testing"
)

// TestMixedVersionsKeepRevocations revokes keys before, during and after an upgrade. No node halts, and neither files
// nor a backup bring a key back, through a node of either release.
func TestMixedVersionsKeepRevocations(t *testing.T) {
	old := previousRelease(t)
	rounds(t, 1, 1)
	c := newCluster(t, 3)
	for _, n := range c.nodes {
		n.Program = old
	}
	c.start()

	const files = `{"operations": [
		{"kind": "consumer", "project": "shop", "put": {"name": "ada"}},
		{"kind": "key", "project": "shop",
			"put": {"name": "before", "consumer": "ada", "value": "the-first-key-of-ada"}},
		{"kind": "key", "project": "shop",
			"put": {"name": "during", "consumer": "ada", "value": "the-other-key-of-ada"}},
		{"kind": "key", "project": "shop",
			"put": {"name": "after", "consumer": "ada", "value": "the-third-key-of-ada"}}
	]}`
	writer := c.nodes[0]
	send := func(method, path, body string) string {
		t.Helper()
		got, err := writer.askOK(method, path, body)
		c.must(err)
		return string(got.body)
	}
	upgrade := func(n *node) {
		c.must(n.Stop())
		n.Program = currentProgram
		c.must(n.start())
		c.awaitComplete(3)
	}

	send(http.MethodPost, "/api/v1/apply", files)
	backup := c.backup(writer)
	wantKeys := func(when string, want int) {
		t.Helper()
		for _, n := range c.nodes {
			_, err := n.askOK(http.MethodPost, "/api/v1/apply", files)
			c.must(err)
		}

		c.awaitSameState()
		c.noneHalted()
		if got := send(http.MethodGet, "/api/v1/key", ""); strings.Count(got, `"hash"`) != want {
			t.Errorf("%s: got %s, want %d keys", when, got, want)
		}
	}

	send(http.MethodDelete, "/api/v1/key/default/before", "")
	upgrade(writer)
	send(http.MethodDelete, "/api/v1/key/default/during", "")
	wantKeys("during the upgrade", 1)

	for _, n := range c.others(writer) {
		upgrade(n)
	}
	c.awaitRaisedLevel()
	send(http.MethodDelete, "/api/v1/key/default/after", "")
	wantKeys("after the upgrade", 0)

	send(http.MethodPost, "/cluster/restore", backup)
	wantKeys("after a restore", 0)
}
