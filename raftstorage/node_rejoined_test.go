package raftstorage

import (
	"context"
	"errors"
	"testing"
	"time"
)

// probe has the deadline of a startup probe.
func (c *cluster) probe(i int) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Second)
	defer cancel()
	return c.nodes[i].Rejoined(ctx)
}

func (c *cluster) awaitRejoined(i int) {
	c.t.Helper()
	c.eventually("pass the startup probe", func() bool { return c.probe(i) == nil })
}

// While three nodes are scaled to five, the leader promotes none until the rollout has replaced it.
func TestSpareHasRejoined(t *testing.T) {
	t.Parallel()
	c := newSingleNodeCluster(t)
	c.grow(3, 3)
	c.grow(4, 3, func(_ int, cfg *Config) { cfg.Cluster.Expect = 5 })
	for i := range c.nodes {
		c.awaitRejoined(i)
	}
}

// A node that cannot write holds a rollout only while others can.
func TestRejoinedWithFullDisks(t *testing.T) {
	takesLong(t)
	t.Parallel()
	var disks [3]faultyDisk
	c := newCluster(t, len(disks), func(i int, cfg *Config) {
		cfg.injectFaults, cfg.timing.members.peerWait = disks[i].between, 0
	})

	full, f := errors.New("no space left"), c.follower()
	disks[f].fail(full)
	write(t, c.nodes[(f+1)%3], service("a", "http://a"))
	c.eventually("hold the rollout", func() bool {
		return c.nodes[f].Status().StorageFailed != "" && c.probe(f) != nil
	})

	leader := c.raft(c.awaitLeaderAmong())
	for i := range disks {
		disks[i].fail(full)
		t.Cleanup(func() { disks[i].fail(nil) })
	}

	leader.Barrier(0) // writes to the log
	for i := range disks {
		c.awaitRejoined(i)
	}
}
