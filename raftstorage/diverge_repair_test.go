package raftstorage

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/disk"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// fixedPort keeps a node's address when it is repaired or restarted.
func fixedPort(t *testing.T) func(int, *Config) {
	return func(_ int, cfg *Config) { cfg.Cluster.Listen = ports.Free(t) }
}

// newThreeVoterCluster returns a cluster whose first node has no join list.
func newThreeVoterCluster(t *testing.T) *cluster {
	t.Helper()
	c := newCluster(t, 1, joining, fixedPort(t))
	c.grow(3, 3, fixedPort(t))
	c.awaitSameState()
	return c
}

// diskSnapshot copies a running node's directory. The commit index comes first, so it never exceeds the copied log.
func (c *cluster) diskSnapshot(i int) (dir string) {
	c.t.Helper()
	c.eventually("copy a log that is not being written", func() bool {
		before, _ := os.ReadFile(c.cfgs[i].path(disk.LogFile))
		dir = c.t.TempDir()
		err := os.CopyFS(dir, os.DirFS(c.cfgs[i].Dir))
		after, _ := os.ReadFile(c.cfgs[i].path(disk.LogFile))
		return err == nil && bytes.Equal(before, after)
	})
	return dir
}

// restoreDisks stops all nodes, and gives them these directories.
func (c *cluster) restoreDisks(dirs ...string) {
	for i, dir := range dirs {
		stop(c.t, c.nodes[i])
		c.cfgs[i].Dir = dir
	}
}

// moveLeader has another node elected.
func (c *cluster) moveLeader() {
	c.t.Helper()
	c.eventually(
		"move the leadership",
		func() bool { return c.nodes[c.awaitLeaderAmong()].Transfer(c.t.Context(), "") == nil },
	)
	c.awaitLeaderAmong()
}

// awaitRepaired waits until a node has set aside the files of the server id.
func (c *cluster) awaitRepaired(i int, id string) {
	c.t.Helper()
	c.eventually("be repaired", func() bool {
		st := c.nodes[i].Status()
		return st.ID != id && st.Diverged == "" && strings.Contains(st.Rebuilt, "rejoined")
	})
	kept, _ := filepath.Glob(c.cfgs[i].path(damagedDirPrefix + "*/" + disk.LogFile))
	if kept == nil &&
		!c.cfgs[i].Memory {
		c.t.Error("the old log was not kept")
	}
}

// expectServices checks that a node has some services, if it is ready and says that it has caught up.
func (c *cluster) expectServices(i int, want []string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
	defer cancel()
	n := c.nodes[i]
	if st := n.Status(); st.Leader == "" || st.Diverged != "" || n.Barrier(ctx) != nil {
		return
	}

	got := resourceNames(c.t, n, "service")
	for _, name := range want {
		if !slices.Contains(got, name) {
			c.t.Fatalf("node %d is ready, but lacks %s: %+v", i, name, n.Status())
		}
	}
}

// Every node that is ready has every write that was acknowledged since the disks were restored.
func TestRestoredDisks(t *testing.T) {
	mark.Thorough(t)
	if testing.Short() {
		t.Skip("runs clusters for seconds")
	}
	t.Parallel()
	for round := range uint64(4) {
		random := seedtest.Rand(3, round)
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			t.Parallel()
			restoreAtRandom(t, random)
		})
	}
}

func restoreAtRandom(t *testing.T, random *rand.Rand) {
	c := newThreeVoterCluster(t)
	dirs := make([]string, 3)
	for _, i := range random.Perm(3) {
		for range random.IntN(3) {
			c.moveLeader()
		}
		for range random.IntN(3) * 10 {
			write(t, c.nodes[i], service(numbered("old", random.IntN(1000)), "http://a"))
		}
		dirs[i] = c.diskSnapshot(i)
	}

	c.restoreDisks(dirs...)
	order := random.Perm(3)
	var acknowledged []string
	writeSome := func() {
		for range 1 + random.IntN(8) {
			name := numbered("new", len(acknowledged))
			write(t, c.nodes[order[0]], service(name, "http://a"))
			acknowledged = append(acknowledged, name)
			for i := range c.nodes {
				c.expectServices(i, acknowledged)
			}
		}
	}

	c.open(order[0])
	c.open(order[1])
	if random.IntN(4) > 0 {
		writeSome()
	}

	c.open(order[2])
	for range 3 {
		writeSome()
		c.moveLeader()
	}

	c.awaitSameState()
	c.awaitVoters(3)
	writeSome()
}

// The newest disk returns while there is no leader. Its log is the longest, and its last term is lower than, equal to
// or higher than that of the writes since the restore.
func TestNewestDiskIsNotElected(t *testing.T) {
	mark.Thorough(t)
	if testing.Short() {
		t.Skip("runs clusters for seconds")
	}
	t.Parallel()

	for _, elections := range []int{0, 1, 4} {
		t.Run(fmt.Sprint(elections, " elections"), func(t *testing.T) {
			t.Parallel()
			c := newThreeVoterCluster(t)
			id, second, third := c.nodes[0].Status().ID, c.diskSnapshot(1), c.diskSnapshot(2)
			for range elections {
				c.moveLeader()
			}

			for i := range 30 {
				write(t, c.nodes[0], service(numbered("old", i), "http://a"))
			}
			c.restoreDisks(c.diskSnapshot(0), second, third)
			c.open(1)
			c.open(2)

			follower := 3 - c.awaitLeaderAmong()
			write(t, c.nodes[follower], service("new", "http://a"))
			stop(t, c.nodes[follower])
			c.eventually("lose the quorum", func() bool { return c.leader() < 0 })
			c.open(0)
			term := func() uint64 { return max(c.nodes[0].Status().Term, c.nodes[3-follower].Status().Term) }
			before := term()
			c.eventually("hold an election", func() bool { return term() > before || c.leader() >= 0 })
			c.open(follower)
			c.awaitRepaired(0, id)
			c.awaitVoters(3)
			c.awaitSameState()
			stop(t, c.nodes[0])
			c.open(0)
			if got := resourceNames(t, c.nodes[0], "service"); !slices.Equal(got, []string{"new"}) {
				t.Errorf("services: %v", got)
			}
		})
	}
}

func TestFindConflict(t *testing.T) {
	t.Parallel()
	n := start(t, Config{Dir: t.TempDir(), noBackgroundTasks: true})
	m := n.store.raftNode.Load()
	e := m.entryAt(write(t, n, service("a", "http://a")).Index)
	twin, beyond := entryID{e.Index, e.Term, e.Appended + 1}, entryID{e.Index + 100, e.Term, 1}

	for name, tt := range map[string]struct {
		applied, last entryID
		conflict      bool
	}{
		"no entries":                            {},
		"the same":                              {e, e, false},
		"applied from a snapshot":               {entryID{e.Index, e.Term, 0}, entryID{}, false},
		"applied more":                          {beyond, entryID{}, true},
		"applied in another term":               {entryID{e.Index, e.Term - 1, 0}, entryID{}, true},
		"applied in a reused term":              {twin, entryID{}, true},
		"uncommitted entries of an old term":    {e, entryID{e.Index + 100, e.Term - 1, 1}, false},
		"uncommitted entry of a reused term":    {entryID{}, twin, true},
		"more entries than their term's leader": {e, beyond, true},
	} {
		why := m.findConflict(nodeInfo{AppliedEntry: tt.applied, LastEntry: tt.last}, e.Term)
		if (why != "") != tt.conflict {
			t.Errorf("%s: findConflict = %q, want a conflict: %t", name, why, tt.conflict)
		}
	}
}

func TestEdgesFollowRecovery(t *testing.T) {
	t.Parallel()
	c := newSingleNodeCluster(t)
	c.grow(2, 2)
	const onDisk, inMemory, wornOut = 2, 3, 4
	c.grow(5, 2, func(i int, cfg *Config) { cfg.Cluster.Edge, cfg.Memory = true, i == inMemory })
	for i := range maxDamaged {
		must(t, os.Mkdir(c.cfgs[wornOut].path(numbered(damagedDirPrefix, i)), 0o700))
	}

	write(t, c.nodes[0], service("before", "http://a"))
	c.awaitSameState()
	ids := map[int]string{}
	for _, i := range []int{onDisk, inMemory} {
		ids[i] = c.nodes[i].Status().ID
		c.eventually("serve", func() bool { _, err := c.nodes[i].CaughtUp(t.Context()); return err == nil })
	}

	stop(t, c.nodes[1])
	refusal := ""
	c.eventually("recover", func() bool {
		err := c.nodes[0].Recover(t.Context(), 0)
		if err != nil && err.Error() != refusal {
			refusal = err.Error()
			t.Log(refusal)
		}
		return err == nil
	})

	c.eventually("follow the new leader", func() bool {
		all := true
		for i := range ids {
			n := c.nodes[i]
			if _, err := n.CaughtUp(t.Context()); err != nil {
				t.Fatalf("CaughtUp on edge %d after Recover = %v, want success; status %+v", i, err, n.Status())
			}
			if resourceNames(t, n, "service") == nil {
				t.Fatalf("edge %d has no services after Recover, want it to keep serving; status %+v", i, n.Status())
			}
			if st := n.Status(); st.Removed {
				t.Fatalf("edge %d counts as removed after Recover, want it to stay; status %+v", i, st)
			}

			all = all && n.Status().ClusterID == c.nodes[0].Status().ClusterID && n.Status().Members == 3
		}
		return all
	})

	for i, id := range ids {
		c.awaitRepaired(i, id)
		write(t, c.nodes[i], service(numbered("after", i), "http://a"))
	}
	c.eventually("give up", func() bool {
		st := c.nodes[wornOut].Status()
		return st.Superseded && strings.Contains(st.Diverged, "already exist")
	})
}

// A server keeps its files for as long as the quorum needs its vote.
func TestRepairKeepsQuorum(t *testing.T) {
	t.Parallel()
	c := newThreeVoterCluster(t)
	stop(t, c.nodes[c.follower()])
	c.eventually("be refused", func() bool {
		l, f := c.awaitLeaderAmong(), slices.IndexFunc(c.nodes, (*Node).Follows)
		if f < 0 {
			return false
		}
		err := c.nodes[f].store.rejoin(t.Context(), c.nodes[l].store.membership.nodeInfo())
		if err == nil {
			t.Fatal("one of two running voters has set its files aside")
		}
		return strings.Contains(err.Error(), "quorum")
	})

	write(t, c.nodes[c.awaitLeaderAmong()], service("a", "http://a"))
}

func TestRestartDuringRepair(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, joining, fixedPort(t))
	c.grow(2, 1, fixedPort(t), func(_ int, cfg *Config) { cfg.Cluster.Edge = true })
	c.awaitSameState()
	s, id := c.nodes[1].store, c.nodes[1].ID()
	s.configureMu.Lock() // holds the repair back before it replaces the files
	s.startRepair("a test says so", c.nodes[0].store.membership.nodeInfo())
	c.eventually("fetch the state", func() bool {
		found, _ := filepath.Glob(c.cfgs[1].path("resync-*"))
		return found != nil
	})

	interrupted := c.diskSnapshot(1)
	c.isolate(1, true)
	s.configureMu.Unlock()
	stop(t, c.nodes[1])
	c.cfgs[1].Dir = interrupted
	c.open(1)
	c.isolate(1, false)
	c.awaitRepaired(1, id)
	write(t, c.nodes[0], service("after", "http://a"))
	c.awaitSameState()
	stop(t, c.nodes[1])
	c.open(1)
	if why := c.nodes[1].Status().Diverged; why != "" {
		t.Errorf("the repair begins again: %s", why)
	}
}

func TestOlderSnapshotKeepsState(t *testing.T) {
	t.Parallel()
	n := start(t, Config{Dir: t.TempDir()})
	var older bytes.Buffer
	_, err := n.DB().Snapshot(&older)
	must(t, err)
	write(t, n, service("a", "http://a"))
	must(t, (&fsm{node: n.store.raftNode.Load()}).Restore(io.NopCloser(&older)))
	if resourceNames(t, n, "service") == nil {
		t.Error("the state has moved backwards")
	}
}

// A node that stops while it asks to be removed cannot know the outcome, so it resumes the repair after its restart.
func TestRepairSurvivesShutdownWhileLeaving(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, joining)
	leader := c.awaitLeaderAmong()
	s := mustStore(t, c.nodes[c.follower()])

	stopped, cancel := context.WithCancel(t.Context())
	cancel()
	err := s.leaveForRepair(stopped, nodeInfo{LeaderAddress: c.address(leader)})
	if isMarked := s.hasMarker(repairingFile); err == nil || !isMarked {
		t.Errorf("got the error %v and a marker: %t; want an error and a marker", err, isMarked)
	}
}
