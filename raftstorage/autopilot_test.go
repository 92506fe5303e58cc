package raftstorage

import (
	"testing"
	"time"
)

func TestFindVacancy(t *testing.T) {
	t.Parallel()
	up := candidate{id: "up", voter: true}
	restarting := candidate{id: "restarting", voter: true, downtime: 29 * time.Second}
	lost := candidate{id: "lost", voter: true, downtime: 31 * time.Second}

	tests := map[string]struct {
		servers  []candidate
		open     bool
		replaced string
	}{
		"all voters are up": {servers: []candidate{up, up, up}},
		"a voter restarts":  {servers: []candidate{up, up, restarting}},
		"a spare is lost":   {servers: []candidate{up, up, up, {id: "spare", downtime: time.Hour}}},
		"a voter is lost":   {servers: []candidate{up, up, lost}, open: true, replaced: "lost"},
		"too few voters":    {servers: []candidate{up, lost}, open: true},
		"more voters than the target": {
			servers: []candidate{up, up, up, restarting, lost}, open: true, replaced: "lost",
		},
	}

	for name, tt := range tests {
		if open, replaced := findVacancy(tt.servers, 3, 30*time.Second); open != tt.open || replaced != tt.replaced {
			t.Errorf("%s: got %t and %q, want %t and %q", name, open, replaced, tt.open, tt.replaced)
		}
	}
}

// role returns the role of the member id as node i sees it, or "" if there is no such member.
func (c *cluster) role(i int, id string) MemberRole {
	c.t.Helper()
	return members(c.t, c.nodes[i])[id].Role
}

// A rollout replaces machines one by one, as an autoscaling group does, and nobody removes the old ones.
func TestSparesReplaceStoppedVoters(t *testing.T) {
	t.Parallel()
	soon := func(_ int, cfg *Config) { cfg.timing.members.replaceVoterAfter = 300 * time.Millisecond }
	c := newCluster(t, 1, joining, soon, fixedPort(t))
	c.grow(3, 3, soon, fixedPort(t))
	ids := []string{c.nodes[0].Status().ID, c.nodes[1].Status().ID, c.nodes[2].Status().ID}

	for old, id := range ids {
		stop(t, c.nodes[old])
		fresh := c.add(joining, soon, func(i int, cfg *Config) { cfg.Cluster.Join = []string{c.address(i - 1)} })
		c.eventually("give the vote to the new node", func() bool {
			return c.role(old+1, c.nodes[fresh].Status().ID) == Voter && c.role(old+1, id) == NonVoter
		})
		c.awaitRejoined(fresh)
		write(t, c.nodes[fresh], service(numbered("after", old), "http://a"))
	}

	// The old machines return with their data, in which they are still voters.
	for old := range ids {
		c.open(old)
	}

	c.awaitSameState()
	for old := range ids {
		c.awaitRejoined(old)
	}
	c.awaitVoters(3)
	if got := resourceNames(t, c.nodes[0], "service"); len(got) != len(ids) {
		t.Errorf("services %v, want one for each replacement", got)
	}
}

func TestSpareHoldsRolloutWhileVoterIsDown(t *testing.T) {
	t.Parallel()
	never := func(_ int, cfg *Config) { cfg.timing.members.replaceVoterAfter = time.Hour }
	c := newCluster(t, 1, joining, never)
	c.grow(3, 3, never)
	c.grow(4, 3, never)
	const voter, spare = 1, 3
	c.awaitRejoined(spare)
	stop(t, c.nodes[voter])
	if c.probe(spare) == nil {
		t.Error("the spare passes its startup probe, so a rollout would stop a second voter")
	}

	c.open(voter)
	c.awaitRejoined(spare)
}

func TestDeadVoterStaysUntilReplaced(t *testing.T) {
	t.Parallel()
	soon := func(_ int, cfg *Config) {
		m := &cfg.timing.members
		m.deadCheckInterval, m.replaceVoterAfter, m.removeAfter = 50*time.Millisecond, 300*time.Millisecond, time.Second
	}

	c := newCluster(t, 1, joining, soon)
	c.grow(3, 3, soon)
	c.grow(4, 3, soon, func(_ int, cfg *Config) { cfg.Cluster.Edge = true })
	voter, edge := c.nodes[1].Status().ID, c.nodes[3].Status().ID
	stop(t, c.nodes[1])
	stop(t, c.nodes[3])
	c.eventually("remove the edge", func() bool { return c.role(0, edge) == "" })
	if got := c.role(0, voter); got != Voter {
		t.Fatalf("without a spare, the role of the stopped voter is %q", got)
	}

	spare := c.nodes[c.add(joining, soon)].Status().ID
	c.eventually(
		"replace and remove the voter",
		func() bool { return c.role(0, spare) == Voter && c.role(0, voter) == "" },
	)

	write(t, c.nodes[0], service("a", "http://a"))
}

// A joining server is in the raft configuration before its member record, which has its role, is written.
func TestEdgeWithoutRecordIsNotPromoted(t *testing.T) {
	t.Parallel()
	c := newSingleNodeCluster(t)
	c.grow(2, 1, func(_ int, cfg *Config) { cfg.Cluster.Edge = true })
	a := mustStore(t, c.nodes[0]).membership.autopilot
	var candidates []candidate
	c.eventually("be healthy", func() bool {
		candidates = a.collectCandidates(t.Context(), a.servers(), nil)
		return len(candidates) == 2 && candidates[1].healthProblem(a.usedFeatureLevel(), 0) == ""
	})

	candidates[1].reachProblem = ""
	if next, _ := pickPromotion(candidates, true, a.usedFeatureLevel(), 0); next != "" {
		t.Errorf("the edge %s would become a voter", next)
	}
}
