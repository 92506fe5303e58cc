package raftstorage

import (
	"context"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// These tests change the membership of a cluster in which a voter is already faulty.

func TestFullDiskDoesNotCountForQuorum(t *testing.T) {
	t.Parallel()
	c, disk := newSingleNodeCluster(t), &faultyDisk{terms: true}
	c.grow(2, 2)
	c.grow(3, 3, func(_ int, cfg *Config) { cfg.injectFaults = disk.between })
	disk.fail(syscall.ENOSPC)
	defer disk.fail(nil)
	write(t, c.nodes[0], service("a", "http://a"))
	c.eventually("report the full disk", func() bool { return c.nodes[2].Status().StorageFailed != "" })
	if err := c.nodes[1].Leave(t.Context()); resource.CodeOf(err) != resource.Conflict {
		t.Fatalf("got %v, want a conflict", err)
	}

	write(t, c.nodes[0], service("b", "http://a"))
}

func TestDemotionKeepsQuorum(t *testing.T) {
	t.Parallel()
	c := newSingleNodeCluster(t)
	c.grow(3, 3)
	stop(t, c.nodes[2])
	c.reopen(func(_ int, cl *Cluster) { cl.Edge = true }, 1)
	c.eventually("postpone the demotion", func() bool {
		return strings.Contains(members(t, c.nodes[0])[c.nodes[1].ID()].Problem, "remains a voter")
	})
	write(t, c.nodes[0], service("a", "http://a"))
	c.open(2)
	c.awaitVoters(2)
}

func TestStoppedVoterBlocksNeitherTransferNorPromotion(t *testing.T) {
	t.Parallel()
	c := newUnopenedCluster(t, 5, 5)
	c.openAll(0)
	c.awaitVoters(5)
	c.awaitSameState()

	l := c.awaitLeaderAmong()
	s, stopped := mustStore(t, c.nodes[l]), c.nodes[(l+1)%5].ID()
	stop(t, c.nodes[(l+1)%5])
	c.eventually("find a successor", func() bool {
		next, found := mustStore(t, c.nodes[c.awaitLeaderAmong()]).currentRaftNode().findSuccessor(t.Context())
		if string(next.ID) == stopped {
			t.Fatal("the successor is the stopped voter")
		}
		return found
	})

	wiped := (l + 2) % 5
	stop(t, c.nodes[wiped])
	c.cfgs[wiped].Dir = t.TempDir()
	c.open(wiped)
	c.eventually("promote the replacement", func() bool {
		_, votes := findServer(votersOf(s.membership.servers()), c.nodes[wiped].ID())
		return votes
	})
}

func TestNoRecoveryBesideWorkingCluster(t *testing.T) {
	t.Parallel()
	c := newSingleNodeCluster(t)
	c.grow(3, 1, func(_ int, cfg *Config) { cfg.Cluster.Edge = true })
	c.awaitSameState()

	rejects := func(reason string) {
		t.Helper()
		s := mustStore(t, c.nodes[2])
		c.eventually("reject the recovery with "+reason, func() bool {
			return strings.Contains(errorText(s.checkNoLeader(t.Context(), s.membership.servers())), reason)
		})
	}

	c.cuts.set(0, c.address(2), true)
	c.cuts.set(2, c.address(0), true)
	rejects("follows the leader")
	c.eventually("report the leader of the other node", func() bool {
		return strings.HasPrefix(members(t, c.nodes[2])[c.nodes[1].ID()].Problem, "it follows the leader ")
	})

	c.isolate(2, false)
	c.reopen(func(_ int, cl *Cluster) { cl.Secret = peer.NewSecret() }, 2)
	rejects("cluster secret")
}

func TestStuckRemovalReturns(t *testing.T) {
	t.Parallel()
	c := newSingleNodeCluster(t)
	a := mustStore(t, c.nodes[0]).membership.autopilot
	a.changeMu.Lock() // as if an earlier change could not commit
	defer a.changeMu.Unlock()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := c.nodes[0].Remove(ctx, "other", false); resource.CodeOf(err) != resource.OutcomeUnknown {
		t.Errorf("got %v, want an unknown outcome", err)
	}
}

func TestFirstNodeLosesItsData(t *testing.T) {
	t.Parallel()
	c := newSingleNodeCluster(t)
	c.grow(3, 3)
	c.awaitSameState()
	stop(t, c.nodes[0])

	c.cfgs[0].Dir = t.TempDir()
	c.awaitLeaderAmong(1, 2)
	c.open(0)
	c.eventually("report the second cluster", func() bool {
		s := c.nodes[0].Status()
		return s.Elsewhere != "" && strings.Contains(s.Joining, "has started a new cluster")
	})

	c.reopen(func(_ int, cl *Cluster) { cl.Join = []string{c.address(1)} }, 0)
	c.eventually("rejoin", func() bool {
		s := c.nodes[0].Status()
		return s.ClusterID == c.nodes[1].Status().ClusterID && s.Joining == "" && s.Elsewhere == ""
	})
}
