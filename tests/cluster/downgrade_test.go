//go:build cluster

package cluster

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// currentProgram, as the program of a node, is the Caddy under test.
const currentProgram = ""

// startAlone starts a node without a cluster.
func startAlone(t *testing.T, program string) (*cluster, *node) {
	c := &cluster{t: t}
	n := c.add()
	n.Secret = ""
	n.Program = program
	c.must(n.start())
	return c, n
}

func (c *cluster) backup(n *node) string {
	c.t.Helper()
	got, err := n.askOK(http.MethodGet, "/cluster/backup", "")
	c.must(err)
	return string(got.body)
}

// checkRefusedBy checks that a program does not start on the data of a node that has ended. It
// tries twice, as a service manager would, because the first attempt may leave traces.
func (c *cluster) checkRefusedBy(program string, n *node, want string) {
	c.t.Helper()
	n.Program = program
	for attempt := 1; attempt <= 2; attempt++ {
		err := n.start()
		if err == nil || !strings.Contains(err.Error(), want) {
			c.t.Fatalf("start %d of the old release = %v, want an error with %q", attempt, err, want)
		}
	}
	n.Program = currentProgram
}

// The previous release opens the data directory and the backup of a node, unless that has a feature of the open level.
func TestDowngrade(t *testing.T) {
	old := previousRelease(t)
	rounds(t, 1, 1)
	c, n := startAlone(t, currentProgram)
	c.acceptsFeatures(releasedFeatures, n)
	backup := c.backup(n)
	c.must(n.kill())

	n.Program = old
	c.must(n.start())
	c.must(await(harness.Patience, n.ready))
	for _, f := range releasedFeatures {
		c.checkStored(n, f)
	}
	_, err := n.askOK(http.MethodPost, "/cluster/restore", backup)
	c.must(err)

	for _, f := range leveledFeatures {
		name := strings.Trim(f.marker, `":{}`) // the Caddyfile has the test's directory, where braces are placeholders
		t.Run(name, func(t *testing.T) { testRefusedDowngrade(t, f, n) })
	}
	c.noneHalted()
}

// testRefusedDowngrade checks that the release of oldNode refuses the data directory and the backup with a feature.
func testRefusedDowngrade(t *testing.T, f feature, oldNode *node) {
	const want = "it needs feature level"
	c, n := startAlone(t, currentProgram)
	c.acceptsFeatures([]feature{f}, n)
	backup := c.backup(n)

	c.must(n.kill())
	c.checkRefusedBy(oldNode.Program, n, want)
	c.must(n.start())
	c.checkStored(n, f)

	got, err := oldNode.ask(t.Context(), http.MethodPost, "/cluster/restore", backup)
	c.must(err)
	if !strings.Contains(string(got.body), want) {
		t.Errorf("the old release's restore = %s, want an error with %q", got, want)
	}
}

// Until the last node is upgraded, the older ones can catch up from an upgraded leader's snapshot.
func TestMixedVersionsInstallSnapshot(t *testing.T) {
	old := previousRelease(t)
	rounds(t, 1, 1)

	c := newCluster(t, 3)
	behind := c.nodes[2]
	behind.Program = old
	c.start()
	c.putCollection(collection)
	c.must(behind.Stop())

	leader := c.awaitLeader()
	c.acceptsFeatures(releasedFeatures, leader)
	c.outgrowLog(leader)

	c.must(behind.start())
	c.awaitSameState() // the features alone can arrive in log entries, ahead of the snapshot
	for _, f := range releasedFeatures {
		c.checkStored(behind, f)
	}
	c.noneHalted()
	snapshots, err := filepath.Glob(filepath.Join(behind.DataDir, "snapshots", "*"))
	if err != nil || len(snapshots) == 0 {
		t.Errorf("the old node has the snapshots %q (%v), want the leader's", snapshots, err)
	}
}

// outgrowLog writes more entries than the running nodes keep after a snapshot, and has them take one.
func (c *cluster) outgrowLog(leader *node) {
	c.t.Helper()
	const writers, writesEach = 50, 210
	c.must(each(slices.Repeat([]*node{leader}, writers), func(n *node) error {
		for i := range writesEach {
			err := await(harness.Patience, func() error {
				_, err := n.askOK(
					http.MethodPut,
					"/api/v1/document/default/"+collection+"/a",
					fmt.Sprintf(`{"n": %d}`, i),
				)
				return err
			})
			if err != nil {
				return err
			}
		}
		return nil
	}))

	for _, n := range c.running() {
		_, err := n.askOK(http.MethodPost, "/cluster/snapshot", "")
		c.must(err)
	}
}
