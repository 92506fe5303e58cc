package raftstorage

import (
	"fmt"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
)

// newClusterFromCopies prepares a cluster from snapshots of all disks, with its own addresses and join list.
func (c *cluster) newClusterFromCopies(t *testing.T) *cluster {
	t.Helper()
	c.eventually("record all members", func() bool {
		records, _, _ := c.nodes[0].store.membership.readMemberRecords()
		return len(records) == len(c.nodes)
	})

	c.awaitSameState()
	staging := &cluster{t: t, nodes: make([]*Node, len(c.nodes))}
	join := make([]string, len(c.nodes))
	for i, cfg := range c.cfgs {
		cl := *cfg.Cluster
		join[i] = ports.Free(t)
		cl.Listen, cl.Join = join[i], join
		cfg.Dir, cfg.Cluster = c.diskSnapshot(i), &cl
		staging.cfgs = append(staging.cfgs, cfg)
	}

	return staging
}

// longQueryTimeout keeps a starved original from passing for a stopped one.
func longQueryTimeout(_ int, cfg *Config) { cfg.timing.members.queryTimeout = 20 * time.Second }

func TestCopiedCluster(t *testing.T) {
	t.Parallel()
	for _, voters := range []int{1, 3} {
		t.Run(fmt.Sprint(voters, " voters"), func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 1, joining, longQueryTimeout)
			c.grow(3, voters, longQueryTimeout, func(i int, cfg *Config) { cfg.Cluster.Edge = i >= voters })
			staging := c.newClusterFromCopies(t)
			for i := range staging.nodes {
				staging.open(i)
			}

			for i, n := range staging.nodes {
				c.eventually("refuse the copy", func() bool { return n.Status().Superseded })
				if _, err := n.Propose(t.Context(), service("staging", "http://a")); err == nil {
					t.Errorf("copy %d accepts a write", i)
				}
				write(t, c.nodes[i], service(numbered("s", i), "http://a"))
				if got := members(t, c.nodes[0])[n.ID()].Address; got != c.address(i) {
					t.Errorf("node %d has moved to %s", i, got)
				}
			}

			c.awaitSameState()
		})
	}
}

// The leader refuses a copy that cannot see its original, and accepts it once the original has stopped.
func TestLeaderRefusesCopy(t *testing.T) {
	changesAddresses(t)
	t.Parallel()
	c := newCluster(t, 1, joining, longQueryTimeout)
	c.grow(2, 1, longQueryTimeout, func(_ int, cfg *Config) { cfg.Cluster.Edge = true })
	staging := c.newClusterFromCopies(t)
	c.cuts.set(1, c.address(1), true)
	staging.open(1)
	c.eventually("refuse the copy", func() bool { return staging.nodes[1].Status().Superseded })
	if c.nodes[1].Status().Superseded {
		t.Fatal("the original is excluded")
	}

	stop(t, c.nodes[1])
	stop(t, staging.nodes[1])
	staging.open(1)
	staging.awaitCaughtUp(1)
	write(t, staging.nodes[1], service("moved", "http://a"))
}
