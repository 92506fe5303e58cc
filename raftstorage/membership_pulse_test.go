package raftstorage

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
)

// reopen closes nodes, and opens them with a changed configuration.
func (c *cluster) reopen(change func(i int, cl *Cluster), which ...int) {
	c.t.Helper()
	for _, i := range which {
		stop(c.t, c.nodes[i])
	}
	for _, i := range which {
		cl := *c.cfgs[i].Cluster
		change(i, &cl)
		c.cfgs[i].Cluster = &cl
		c.open(i)
	}
}

// All nodes come back with other addresses, and know only some of those of the others.
func TestNewAddresses(t *testing.T) {
	changesAddresses(t)
	t.Parallel()
	c := newSingleNodeCluster(t)
	c.grow(3, 3)
	write(t, c.nodes[0], service("a", "http://a"))
	c.awaitSameState()

	meet := ports.Free(t)
	c.reopen(func(i int, cl *Cluster) {
		cl.Listen, cl.Join = "127.0.0.1:0", []string{meet}
		if i == 0 {
			cl.Listen = meet
		}
	}, 0, 1, 2)

	write(t, c.nodes[1], service("b", "http://a"))
	c.eventually("write the addresses into the configuration", func() bool {
		for _, n := range c.nodes {
			for _, server := range mustStore(t, n).membership.servers() {
				known := false
				for _, other := range c.nodes {
					known = known || string(server.Address) == other.Status().Address
				}
				if !known {
					return false
				}
			}
		}

		return true
	})

	c.awaitSameState()
}

func mustStore(t testing.TB, n *Node) *store {
	t.Helper()
	s, err := n.currentStore()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// copyDir copies the data directory of a node that is closed.
func copyDir(t testing.TB, from string) string {
	t.Helper()
	to := t.TempDir()
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
	return to
}

func TestCopiedDirectory(t *testing.T) {
	changesAddresses(t)
	t.Parallel()
	c := newSingleNodeCluster(t)
	c.grow(3, 3)
	write(t, c.nodes[0], service("a", "http://a"))
	c.awaitSameState()
	c.awaitLeaderAmong(0)
	stop(t, c.nodes[2])

	clone := copyDir(t, c.cfgs[2].Dir)
	c.open(2)
	c.eventually("be noted", func() bool {
		m := members(t, c.nodes[0])[c.nodes[2].Status().ID]
		return m.Reachable && m.Problem == ""
	})

	old := c.nodes[2]
	id := old.Status().ID
	// The clone starts elsewhere.
	cfg := c.cfgs[2]
	cl := *cfg.Cluster
	cl.Listen = "127.0.0.1:0"
	cfg.Dir, cfg.Cluster = clone, &cl
	c.cfgs, c.nodes = append(c.cfgs, cfg), append(c.nodes, nil)
	c.open(3)

	gone, left := c.nodes[3], old
	c.eventually("refuse the copy", func() bool { return gone.Status().Superseded })
	if got := resourceNames(t, gone, "service"); len(got) != 1 {
		t.Errorf("the one that is superseded serves %v", got)
	}
	if _, err := gone.Propose(t.Context(), service("x", "http://a")); resource.CodeOf(err) != resource.NoLeader ||
		!strings.Contains(err.Error(), "delete") {
		t.Errorf("it writes: %v", err)
	}

	write(t, left, service("b", "http://a"))
	if all := members(t, c.nodes[0]); len(all) != 3 || all[id].Address != left.Status().Address {
		t.Errorf("members %+v", all)
	}
}

func TestOutdatedDirectoryIsRepaired(t *testing.T) {
	t.Parallel()
	c := newSingleNodeCluster(t)
	c.grow(3, 3)
	stop(t, c.nodes[2])
	before := copyDir(t, c.cfgs[2].Dir)
	c.open(2)
	for i := range 20 {
		write(t, c.nodes[2], service(numbered("s", i), "http://a"))
	}

	c.awaitSameState()
	id, last := c.nodes[2].Status().ID, c.nodes[2].DB().AppliedIndex()
	c.eventually("be known to whoever leads next", func() bool {
		for _, n := range c.nodes[:2] {
			if mustStore(t, n).membership.contacts.get(id).applied.highestOfOtherProcesses("") < last {
				return false
			}
		}
		return true
	})

	stop(t, c.nodes[2])
	for i := range 2 { // nobody brings its log up to date before it has been heard
		c.cuts.set(i, c.cfgs[2].Cluster.Listen, true)
	}
	c.cfgs[2].Dir = before
	c.open(2)
	c.awaitRepaired(2, id)
	for i := range 2 {
		c.cuts.set(i, c.cfgs[2].Cluster.Listen, false)
	}

	write(t, c.nodes[2], service("after", "http://a"))
	c.awaitVoters(3)
	c.awaitSameState()
}

// A member that starts again applies changes while its pulse is on its way. That it has done so
// does not make its directory an old one.
func TestOvertakenPulseDoesNotOutdateDirectory(t *testing.T) {
	t.Parallel()
	c := newSingleNodeCluster(t)
	c.grow(3, 3)
	i := c.follower()
	stop(t, c.nodes[i])

	c.cfgs[i].noBackgroundTasks = true // it sends no pulse by itself
	c.open(i)
	s := mustStore(t, c.nodes[i])
	a := s.membership.nodeInfo()
	write(t, c.nodes[i], service("a", "http://a"))
	var l *store
	c.eventually("say that it has applied more", func() bool {
		l = mustStore(t, c.nodes[c.awaitLeaderAmong()])
		return l.membership.contacts.get(a.ID).applied.highestOfOtherProcesses("") > a.Last
	})

	if replaced, err := l.membership.autopilot.upsertMember(t.Context(), a); replaced != "" || err != nil {
		t.Errorf("the leader answers %q, %v", replaced, err)
	}
}

// A pulse whose sender has given up moves nobody: a later process can be known by now.
func TestAbandonedPulseMovesNoMember(t *testing.T) {
	t.Parallel()
	c := newSingleNodeCluster(t)
	s := mustStore(t, c.nodes[0])
	gone := s.membership.nodeInfo()
	gone.Nonce, gone.Address = "of an earlier process", ports.Free(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.membership.autopilot.upsertMember(ctx, gone); err == nil {
		t.Error("it is noted")
	}

	if server, _ := findServer(s.membership.servers(), gone.ID); string(server.Address) == gone.Address {
		t.Errorf("the server is at %s for the others", server.Address)
	}
}

func TestStrangersAreRefused(t *testing.T) {
	t.Parallel()
	c := newSingleNodeCluster(t)
	c.grow(3, 3)
	tests := map[string]struct {
		change func(*Cluster)
		why    string
	}{
		"another secret":         {func(cl *Cluster) { cl.Secret = peer.NewSecret() }, "secret"},
		"another name":           {func(cl *Cluster) { cl.Name = "other" }, "name"},
		"a taken address":        {func(cl *Cluster) { cl.Advertise = c.nodes[1].Status().Address }, "set advertise"},
		"that of the one member": {func(cl *Cluster) { cl.Advertise = c.nodes[0].Status().Address }, "set advertise"},
		"nobody there":           {func(cl *Cluster) { cl.Join = []string{ports.Free(t)} }, "refused"},
	}

	for name, tt := range tests {
		i := c.add(joining, func(_ int, cfg *Config) {
			cfg.Cluster.Join = []string{c.nodes[0].Status().Address}
			tt.change(cfg.Cluster)
		})

		c.eventually("say why: "+name, func() bool {
			why := c.nodes[i].Status().Joining
			return strings.Contains(why, tt.why)
		})
		if st := c.nodes[i].Status(); st.ClusterID != "" || st.Members != 0 {
			t.Errorf("%s: status of the refused node = %+v, want no cluster id and no members", name, st)
		}

		stop(t, c.nodes[i])
		c.nodes = c.nodes[:3]
		c.cfgs = c.cfgs[:3]
	}

	write(t, c.nodes[0], service("after", "http://a"))
	if st := c.nodes[0].Status(); st.Members != 3 {
		t.Errorf("status after the refused joins = %+v, want 3 members", st)
	}
}

// A server that nobody can call stays one that does not vote, and the cluster goes on.
func TestUnreachableServer(t *testing.T) {
	t.Parallel()
	c := newSingleNodeCluster(t)
	hidden := ports.Free(t)
	i := c.add(joining, func(_ int, cfg *Config) { cfg.Cluster.Advertise = hidden })
	id := c.nodes[i].Status().ID
	c.eventually("be let in", func() bool {
		m, ok := members(t, c.nodes[0])[id]
		return ok && m.Role == NonVoter && !m.Reachable && m.Problem != ""
	})

	c.eventually("say that it calls, and cannot be called", func() bool {
		m := members(t, c.nodes[0])[id]
		return strings.HasPrefix(m.Apart, "it calls from 127.0.0.1, but cannot be reached at "+hidden) &&
			m.Problem == m.Apart
	})

	c.eventually("be told so", func() bool {
		return strings.Contains(c.nodes[i].Status().Joining, "the leader says: it calls from 127.0.0.1")
	})
	write(t, c.nodes[0], service("a", "http://a"))
	must(t, c.nodes[0].Remove(t.Context(), id, false))
	write(t, c.nodes[0], service("b", "http://a"))
}

// A voter that cannot reach a server keeps it from voting.
func TestServerThatOneVoterCannotReach(t *testing.T) {
	t.Parallel()
	c := newSingleNodeCluster(t)
	c.grow(2, 2)
	i := c.add(
		joining,
		func(_ int, cfg *Config) { cfg.Cluster.Join = []string{c.nodes[c.awaitLeaderAmong()].Status().Address} },
	)
	other := c.nodes[1-c.awaitLeaderAmong()]
	c.cuts.set(1-c.awaitLeaderAmong(), c.address(i), true)

	id := c.nodes[i].Status().ID
	c.eventually("say who cannot reach it", func() bool {
		return strings.Contains(members(t, c.nodes[i])[id].Problem, other.Status().ID+" cannot reach it at")
	})
	c.cuts.set(1-c.awaitLeaderAmong(), c.address(i), false)
	c.awaitVoters(3)
}

// A server that lost its directory comes back at its address as another one.
func TestLostDirectory(t *testing.T) {
	t.Parallel()
	c := newSingleNodeCluster(t)
	c.grow(3, 3)
	write(t, c.nodes[0], service("a", "http://a"))
	before := c.nodes[2].Status().ID
	stop(t, c.nodes[2])

	c.cfgs[2].Dir = t.TempDir()
	c.cfgs[2].Cluster.Join = []string{c.nodes[0].Status().Address, c.nodes[1].Status().Address}
	c.open(2)
	c.awaitVoters(3)
	all := members(t, c.nodes[0])
	if _, still := all[before]; still || len(all) != 3 {
		t.Errorf("members %+v", all)
	}

	c.awaitSameState()
}

// set cuts a connection in one direction, or mends it.
func (c *cuts) set(from int, to string, cut bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cut == nil {
		c.cut = map[cutTo]bool{}
	}
	c.cut[cutTo{from, to}] = cut
}
