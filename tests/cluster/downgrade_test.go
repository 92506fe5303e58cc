package cluster

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// currentProgram, as the program of a node, is the Caddy under test.
const currentProgram = ""

// levelThatRecords is the feature level of 0.10.0, the first release that records which level its data requires.
// Earlier ones refuse that record because they cannot parse it, and later ones only if the level is above theirs.
const levelThatRecords = 20

// refusal is a part of the errors with which an old release refuses a data directory and a backup.
type refusal struct{ start, restore string }

// refusalAt returns the errors of a release with a feature level.
func refusalAt(level int) refusal {
	if level < levelThatRecords {
		return refusal{start: "pledge: invalid character '#'", restore: "unknown field 17"}
	}
	return refusal{start: "it needs feature level", restore: "it needs feature level"}
}

// isRefusedAt reports whether a release with a feature level refuses data that has the feature.
func (f feature) isRefusedAt(level int) bool {
	if level < levelThatRecords {
		return f.level >= state.LevelClientCertificates // lower levels are not recorded
	}
	return f.level > level
}

// startAlone starts a node without a cluster.
func startAlone(t *testing.T, program string) (*cluster, *node) {
	c := &cluster{t: t}
	n := c.add()
	n.Secret = ""
	n.Program = program
	c.must(n.start())
	return c, n
}

// store writes a feature, after the rows that it may refer to.
func (c *cluster) store(n *node, wanted feature) {
	c.t.Helper()
	referable := slices.DeleteFunc(slices.Clone(leveledFeatures), func(f feature) bool { return f.level > 1 })
	for _, f := range append(referable, wanted) {
		c.must(await(harness.Patience, func() error { // the leader raises the feature level in the background
			_, err := n.askOK(f.request())
			return err
		}))
	}
}

// checkStored checks that a node has a feature.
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

func (c *cluster) backup(n *node) string {
	c.t.Helper()
	got, err := n.askOK(http.MethodGet, "/cluster/backup", "")
	c.must(err)
	return string(got.body)
}

// checkRefusedBy checks that a program with a feature level does not start on the data of a node that has ended. It
// tries twice, as a service manager would, because the first attempt may leave traces.
func (c *cluster) checkRefusedBy(program string, level int, n *node) {
	c.t.Helper()
	n.Program = program
	for attempt := 1; attempt <= 2; attempt++ {
		err := n.start()
		if want := refusalAt(level).start; err == nil || !strings.Contains(err.Error(), want) {
			c.t.Fatalf("start %d of the old release = %v, want an error with %q", attempt, err, want)
		}
	}
	n.Program = currentProgram
}

func clientCAFeature() feature {
	isClientCA := func(f feature) bool { return f.marker == `"clientCA":` }
	return leveledFeatures[slices.IndexFunc(leveledFeatures, isClientCA)]
}

// An older release refuses the data directory and the backup of a node that has any of the recent features.
// With the previous release, there are no cases until a feature has the unreleased level.
func TestDowngradeIsRefused(t *testing.T) {
	old, level := oldRelease(t)
	rounds(t, 1, 1)
	oldCluster, oldNode := startAlone(t, old)

	for _, f := range leveledFeatures {
		if !f.isRefusedAt(level) {
			continue
		}
		name := strings.Trim(f.marker, `":{}`) // the Caddyfile has the test's directory, where braces are placeholders
		t.Run(name, func(t *testing.T) {
			c, n := startAlone(t, currentProgram)
			c.store(n, f)
			backup := c.backup(n)

			c.must(n.kill())
			c.checkRefusedBy(old, level, n)
			c.must(n.start())
			c.checkStored(n, f)

			if strings.HasPrefix(f.path, "/candidate") { // backups have no candidates
				return
			}
			got, err := oldNode.ask(t.Context(), http.MethodPost, "/cluster/restore", backup)
			c.must(err)
			if want := refusalAt(level).restore; !strings.Contains(string(got.body), want) {
				t.Errorf("the old release's restore = %s, want an error with %q", got, want)
			}
		})
	}
	oldCluster.noneHalted()
}

// The database and the snapshots are refused for their own sake, as when only some files are copied.
func TestDowngradeRefusesDatabaseAndSnapshot(t *testing.T) {
	old, level := oldRelease(t)
	if level >= levelThatRecords {
		t.Skip("needs a release before 0.10.0, which knows no required level: bash .ci/run downgrade")
	}
	rounds(t, 1, 1)

	c, n := startAlone(t, currentProgram)
	c.store(n, clientCAFeature())
	_, err := n.askOK(http.MethodPost, "/cluster/snapshot", "")
	c.must(err)
	c.must(n.Stop())
	c.must(os.Remove(filepath.Join(n.DataDir, "pledge")))

	n.Program = old
	err = n.start()
	if want := "state.db was written by a newer version"; err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("start of the old release = %v, want an error with %q", err, want)
	}

	_ = n.start() // it now rebuilds state.db, and can do so from the log
	if want := "the state metadata has the unknown field 17"; !strings.Contains(n.Log(), want) {
		t.Errorf("the log of the old release lacks %q:\n%s", want, n.Log())
	}
}

func TestDowngradeWithoutRecentFeatures(t *testing.T) {
	old, _ := oldRelease(t)
	rounds(t, 1, 1)
	plain := leveledFeatures[0]
	c, n := startAlone(t, currentProgram)
	c.store(n, plain)
	backup := c.backup(n)
	c.must(n.kill())

	n.Program = old
	c.must(n.start())
	c.must(await(harness.Patience, n.ready))
	c.checkStored(n, plain)
	_, err := n.askOK(http.MethodPost, "/cluster/restore", backup)
	c.must(err)
}

// What an older release has stored is protected too, whether it comes from its data directory or from its backup.
func TestUpgradeProtectsOldData(t *testing.T) {
	old, level := oldRelease(t)
	if level != state.LevelClientCertificates {
		t.Skip("needs release 0.9.0, which knows clientCA, but records no required level: bash .ci/run downgrade")
	}
	rounds(t, 1, 1)

	c, upgraded := startAlone(t, old)
	c.store(upgraded, clientCAFeature())
	backup := c.backup(upgraded)
	c.must(upgraded.Stop())

	upgraded.Program = currentProgram
	c.must(upgraded.start())
	c.must(await(harness.Patience, func() error {
		if !strings.Contains(upgraded.Log(), "cluster feature level raised") {
			return fmt.Errorf("%s has not raised the feature level", upgraded.name)
		}
		return nil
	}))
	c.must(upgraded.kill())
	c.checkRefusedBy(old, level, upgraded)

	_, restored := startAlone(t, currentProgram)
	_, err := restored.askOK(http.MethodPost, "/cluster/restore", backup)
	c.must(err)
	c.must(restored.kill())
	c.checkRefusedBy(old, level, restored)
}

// Until the last node is upgraded, the older ones can catch up from an upgraded leader's snapshot.
func TestMixedVersionsInstallSnapshot(t *testing.T) {
	old, level := oldRelease(t)
	if level < state.LevelClientCertificates {
		t.Skip("needs release 0.9.0 or later, which knows clientCA")
	}
	rounds(t, 1, 1)

	c := newCluster(t, 3)
	behind := c.nodes[2]
	behind.Program = old
	c.start()
	c.putCollection(collection)
	c.must(behind.Stop())

	leader := c.awaitLeader()
	c.store(leader, clientCAFeature())
	c.outgrowLog(leader)

	c.must(behind.start())
	c.checkStored(behind, clientCAFeature())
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
