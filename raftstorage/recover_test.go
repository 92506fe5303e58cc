package raftstorage

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/form"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
)

func TestRecover(t *testing.T) {
	t.Parallel()
	c := newSingleNodeCluster(t)
	if err := c.nodes[0].Recover(t.Context(), 0); resource.CodeOf(err) != resource.Conflict {
		t.Errorf("Recover on a leader = %v, want Conflict", err)
	}

	c.grow(3, 3)
	write(t, c.nodes[0], service("a", "http://a"))
	c.awaitSameState()
	if err := c.nodes[1].Recover(t.Context(), 0); resource.CodeOf(err) != resource.Conflict {
		t.Errorf("Recover in a cluster with a leader = %v, want Conflict", err)
	}

	before := c.nodes[2].Status().ClusterID
	stop(t, c.nodes[0])
	stop(t, c.nodes[1])
	n := c.nodes[2]
	c.eventually("have no leader", func() bool { return n.Status().Leader == "" })
	if err := n.Recover(t.Context(), n.Status().LastIndex+1); resource.CodeOf(err) != resource.Conflict ||
		!strings.Contains(err.Error(), "check the status again") {
		t.Errorf("Recover with the wrong last index = %v, want a Conflict that says to check the status again", err)
	}

	must(t, n.Recover(t.Context(), n.Status().LastIndex))
	write(t, n, service("b", "http://a"))
	now := n.Status()
	if now.ClusterID == before {
		t.Errorf("the cluster id is still %s after Recover, want a new one", before)
	}
	if now.Members != 1 {
		t.Errorf("%d members after Recover, want 1", now.Members)
	}
	if now.FaultTolerance != 0 {
		t.Errorf("fault tolerance after Recover = %d, want 0", now.FaultTolerance)
	}

	// The others come back. They have a majority among them, and keep out of it.
	c.open(0)
	c.open(1)
	c.awaitLeaderAmong(0, 1)
	write(t, c.nodes[0], service("old", "http://a"))
	write(t, n, service("c", "http://a"))
	if st := n.Status(); st.ClusterID != now.ClusterID || st.Term != now.Term {
		t.Errorf(
			"status after the old cluster returned = %+v, want cluster %s and term %d",
			st,
			now.ClusterID,
			now.Term,
		)
	}

	members, err := c.nodes[0].Members(t.Context())
	must(t, err)
	for _, m := range members {
		recovered := m.ID == now.ID
		if m.Reachable == recovered {
			t.Errorf("the old cluster lists %+v, want it reachable: %t", m, !recovered)
		}
		if m.Leader && recovered {
			t.Errorf("the old cluster lists the recovered node as %+v, want it not to lead", m)
		}
		if recovered != (m.Cluster == now.ClusterID) {
			t.Errorf("the old cluster lists %+v, want it in the new cluster %s: %t", m, now.ClusterID, recovered)
		}
	}

	// One that comes back alone says where the others are.
	stop(t, c.nodes[0])
	c.eventually("know of the other cluster", func() bool {
		why := c.nodes[1].Status().Elsewhere
		return strings.Contains(why, now.ClusterID) && strings.Contains(why, before)
	})

	stop(t, c.nodes[1])
	// After a restart it is the same; a node with a fresh directory joins.
	stop(t, n)
	c.cfgs[2].Cluster.Listen = ports.Free(t)
	c.open(2)
	write(t, c.nodes[2], service("d", "http://a"))

	c.cfgs[0].Dir = t.TempDir()
	c.cfgs[0].Cluster.Join = []string{c.nodes[2].Status().Address}
	c.open(0)
	c.nodes[1] = c.nodes[0]
	c.awaitVoters(2)
	c.awaitSameState()
	if got := resourceNames(t, c.nodes[0], "service"); len(got) != 4 {
		t.Errorf("services of a node that joined the recovered cluster = %v, want 4", got)
	}
}

// A recovery that was interrupted before it was in the log leaves the server what it was.
func TestInterruptedRecovery(t *testing.T) {
	t.Parallel()
	c := newSingleNodeCluster(t)
	c.grow(3, 3)
	write(t, c.nodes[0], service("a", "http://a"))
	c.awaitSameState()

	i := c.follower()
	stop(t, c.nodes[i])
	p, err := form.Open(c.cfgs[i].path(form.File))
	must(t, err)
	must(t, p.Change(func(v *form.Promises) error { v.Recovering = form.NewID(); return nil }))
	c.open(i)
	write(t, c.nodes[(i+1)%3], service("b", "http://a"))
	c.awaitSameState()
	if v := c.nodes[i].store.clusterPledge.Promises(); v.Recovering != "" {
		t.Errorf("it still recovers: %+v", v)
	}

	stop(t, c.nodes[i])
	c.open(i) // it does not come up again
	write(t, c.nodes[(i+1)%3], service("c", "http://a"))
	c.awaitSameState()
}

func TestRecoveryWaitsForClusterIDFile(t *testing.T) {
	t.Parallel()
	s := start(t, withoutLogs(Config{Dir: t.TempDir(), timing: quickTiming()})).store
	id, path := form.NewID(), s.cfg.path(clusterIDFile)
	must(t, os.MkdirAll(filepath.Join(path+".new", "obstacle"), 0o700))
	must(t, s.clusterPledge.Change(func(v *form.Promises) error { v.Recovering = id; return nil }))

	for range 2 {
		if s.finishRecovery(t.Context()) == nil {
			t.Fatal("the recovery finished with an outdated cluster-id file")
		}
	}

	must(t, os.RemoveAll(path+".new"))
	must(t, s.finishRecovery(t.Context()))
	if got, err := os.ReadFile(path); string(got) != id+"\n" {
		t.Errorf("the file has %q (%v), want %s", got, err, id)
	}
}
