package raftstorage

import (
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/form"
)

// openOne opens one of the nodes that are not open yet.
func (c *cluster) openOne(i int) {
	c.t.Helper()
	n := c.nodes[i]
	if err := n.Open(c.t.Context()); err != nil {
		c.t.Fatalf("node %d: %v", i, err)
	}
	c.t.Cleanup(func() { stop(c.t, n) })
}

// Who sees a cluster forms no second one, also if that has no leader and lets nobody in.
func TestNoSecondClusterBesideOne(t *testing.T) {
	t.Parallel()
	c := newUnopenedCluster(t, 6, 3)
	var first []string
	for i := range 3 {
		first = append(first, c.cfgs[i].Cluster.Listen)
	}

	for i := range 3 {
		c.cfgs[i].Cluster.Join = first
		c.nodes[i] = New(c.cfgs[i])
		c.openOne(i)
	}

	c.eventually("form a cluster", func() bool {
		return c.nodes[2].Status().FaultTolerance == 1 && c.nodes[2].Status().ClusterID != ""
	})
	id := c.nodes[2].Status().ClusterID
	stop(t, c.nodes[0])
	stop(t, c.nodes[1])
	c.eventually("have no leader", func() bool { return c.nodes[2].Status().Leader == "" })

	rest := append([]string{first[2]}, c.cfgs[3].Cluster.Join[3:]...) // four: fewer than two times expect
	for i := 3; i < 6; i++ {
		c.cfgs[i].Cluster.Join = rest
		c.nodes[i] = New(c.cfgs[i])
		c.openOne(i)
	}

	for range 12 { // of their rounds
		for i, n := range c.nodes[3:] {
			wake(n.store.membership.wakeMaintenance)
			if got := n.store.membership.boundClusterID(); got != "" && got != id {
				t.Fatalf("node %d is bound to cluster %s beside %s", i+3, got, id)
			}
		}
		sleepUnlessDone(t.Context(), 50*time.Millisecond)
	}

	c.open(0)
	c.eventually("be let in", func() bool {
		for _, n := range c.nodes[2:] {
			if n.Status().ClusterID != id {
				return false
			}
		}
		return true
	})
}

// With too many servers in the join list, no part of them begins.
func TestExpectIsTooSmall(t *testing.T) {
	t.Parallel()
	c := newUnopenedCluster(t, 6, 3)
	c.openAll(0)
	c.eventually("say that expect is too small", func() bool {
		for _, n := range c.nodes {
			if !strings.Contains(
				n.Status().Joining, "the join list has 6 servers, so any 3 could bootstrap a separate cluster",
			) {
				return false
			}
		}
		return true
	})
}

// A proposal that is given up is never begun, and one that is being begun is not given up.
func TestProposalGivenUpIsNotBegun(t *testing.T) {
	t.Parallel()
	c := newUnopenedCluster(t, 3, 3)
	c.openOne(0)
	s := c.nodes[0].store
	servers := []form.Server{{ID: string(s.id()), Address: c.cfgs[0].Cluster.Listen}}
	for i := 1; i < 3; i++ {
		servers = append(servers, form.Server{ID: numbered("z", i), Address: c.cfgs[i].Cluster.Listen})
	}

	host := formHost{s.membership}
	propose := func(p form.Proposal) form.Proposal {
		p.Proposer, p.Servers = string(s.id()), servers
		must(t, s.clusterPledge.Change(func(v *form.Promises) error { v.Promised = &p; return nil }))
		return p
	}

	giveUp := func(p form.Proposal) error {
		_, err := s.membership.bootstrapper.HandleRPC("release", p.Proposer, p)
		return err
	}
	p := propose(form.Proposal{Cluster: "first", Number: 1})
	s.configureMu.Lock() // a reload is under way
	must(t, host.Begin(p))
	must(t, giveUp(p))
	s.configureMu.Unlock()
	c.eventually("give up", func() bool { return !s.membership.forming.Load() })
	if got := s.membership.servers(); len(got) > 0 {
		t.Errorf("cluster %s was given up and is begun: %v", p.Cluster, got)
	}

	p = propose(form.Proposal{Cluster: "second", Number: 2})
	must(t, host.Begin(p))
	c.eventually("begin", func() bool { return !s.membership.forming.Load() && len(s.membership.servers()) == 3 })
	if err := giveUp(p); err == nil {
		t.Error("a cluster that has begun was given up")
	}
	if got := s.clusterPledge.Promises().Promised; got == nil || got.Cluster != p.Cluster {
		t.Errorf("it has promised %v", got)
	}
}

// Who is asked again for a promise that it has kept does not refuse it.
func TestPromiseIsAskedForAgain(t *testing.T) {
	t.Parallel()
	c := newUnopenedCluster(t, 3, 3)
	c.openAll(0)
	c.awaitVoters(3)
	leader, other := c.nodes[c.awaitLeaderAmong()].store, c.nodes[c.follower()].store
	c.awaitSameState()
	c.awaitCaughtUp(0)
	c.eventually("have a name", func() bool { return leader.db.ClusterID() != "" })

	p := form.Proposal{Cluster: leader.db.ClusterID(), Proposer: string(leader.id()), Number: 1}
	if err := leader.rpc.callPeer(t.Context(), other.membership.advertisedAddress(), "promise", p, nil); err != nil {
		t.Errorf("the same cluster: %v", err)
	}
	p.Cluster = "another"
	err := leader.rpc.callPeer(t.Context(), other.membership.advertisedAddress(), "promise", p, nil)
	if resource.CodeOf(err) != resource.Conflict {
		t.Errorf("another cluster: %v", err)
	}
}
