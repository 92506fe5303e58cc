package raftstorage

import "testing"

// block cuts the connections that one node opens to others, but not those in the other direction.
func (c *cluster) block(from int, to ...int) {
	c.isolate(from, false)
	c.cuts.mu.Lock()
	defer c.cuts.mu.Unlock()
	for _, i := range to {
		c.cuts.cut[cutTo{from, c.address(i)}] = true
	}
}

func TestOneWayPartitions(t *testing.T) {
	takesLong(t)
	t.Parallel()
	c := newSingleNodeCluster(t)
	c.grow(3, 3)
	l := c.awaitLeaderAmong()
	f, third := (l+1)%3, (l+2)%3

	c.block(f, l, third)
	c.eventually("report the unreachable leader", func() bool { return c.nodes[f].Status().LeaderUnreachable != "" })
	if c.probe(f) == nil && c.nodes[f].Follows() {
		t.Error("a node that cannot call its leader has rejoined")
	}

	ms := mustStore(t, c.nodes[l]).membership
	if best := ms.autopilot.bestConnected(t.Context(), ms.servers()); best.ID != ms.id() {
		t.Errorf("a follower that can call no server makes %s the leader", best.ID)
	}

	c.block(f, l)
	c.awaitLeaderAmong(third) // which both others reach
	write(t, c.nodes[f], service("a", "http://a"))
	c.eventually("rejoin", func() bool {
		return c.probe(f) == nil && c.nodes[f].Status().LeaderUnreachable == ""
	})
}
