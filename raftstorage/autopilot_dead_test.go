package raftstorage

import (
	"testing"
	"time"
)

func TestEphemeralEdgeIsRemovedAndRejoins(t *testing.T) {
	t.Parallel()
	soon := func(i int, cfg *Config) {
		cfg.timing.members.deadCheckInterval, cfg.timing.members.removeEphemeralAfter = 50*time.Millisecond, time.Second
		cfg.Cluster.Edge, cfg.Cluster.LeaveOnExit = i > 0, i == 2
	}

	c := newCluster(t, 1, joining, soon)
	c.grow(3, 1, soon)
	lasting, ephemeral := c.nodes[1].Status().ID, c.nodes[2].Status().ID
	c.eventually("admit both", func() bool { return c.role(0, lasting) == Edge && c.role(0, ephemeral) == Edge })
	c.awaitConfirmed(2)
	c.isolate(1, true)
	c.isolate(2, true)
	c.eventually("remove the edge", func() bool { return c.role(0, ephemeral) == "" })
	write(t, c.nodes[0], service("a", "http://a"))
	if err := c.probe(0); err != nil || c.role(0, lasting) != Edge {
		t.Errorf("probe: %v; the edge without LeaveOnExit has the role %q", err, c.role(0, lasting))
	}

	c.isolate(1, false)
	c.isolate(2, false)
	c.eventually("rejoin", func() bool { return c.role(0, ephemeral) == Edge && !c.nodes[2].Status().Removed })
	write(t, c.nodes[2], service("b", "http://a"))
	c.awaitSameState()
}

func TestEphemeralEdgeStaysOutIfRemovedByOperator(t *testing.T) {
	t.Parallel()
	c := newSingleNodeCluster(t)
	c.grow(2, 1, func(_ int, cfg *Config) { cfg.Cluster.Edge, cfg.Cluster.LeaveOnExit = true, true })
	c.awaitConfirmed(1)
	id, ms := c.nodes[1].Status().ID, mustStore(t, c.nodes[1]).membership
	must(t, c.nodes[0].Remove(t.Context(), id, false))
	c.eventually("learn of the removal", ms.isRemoved)
	ms.sendPulses(t.Context())
	if role := c.role(0, id); role != "" {
		t.Errorf("it is back as %q", role)
	}
}

func TestFormerMembersAreNotPassedOn(t *testing.T) {
	t.Parallel()
	c := newSingleNodeCluster(t)
	known := mustStore(t, c.nodes[0]).membership.contacts
	known.recordAddress("former", c.address(0), time.Now().Add(-time.Hour))
	known.recordAddress("recent", c.address(0), time.Now())
	c.grow(2, 2)
	c.awaitConfirmed(1)
	heard := mustStore(t, c.nodes[1]).membership.contacts
	if former, recent := heard.get("former").address, heard.get("recent").address; former != "" || recent == "" {
		t.Errorf("the new node has the addresses %q and %q", former, recent)
	}
}

// awaitConfirmed waits until a leader has told a node that it is a member.
func (c *cluster) awaitConfirmed(i int) {
	ms := mustStore(c.t, c.nodes[i]).membership
	c.eventually("confirm the membership", func() bool {
		ms.mu.Lock()
		defer ms.mu.Unlock()
		return ms.confirmed
	})
}
