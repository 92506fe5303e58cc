//go:build cluster

package cluster

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// soak is a cluster of three voters, a spare and an edge, whose clients use all replicated features.
type soak struct {
	*cluster
	*features
	revoked *revocations
	load    *workload
	random  *rand.Rand
}

// fault returns when it has ended. The nodes that it has killed or stopped are started afterwards.
type fault struct {
	name   string
	weight int
	inject func(s *soak)
}

// faults returns the kinds of faults. The short form runs the first few.
func faults() []fault {
	return []fault{
		{"kill the leader", 6, func(s *soak) { s.crash(s.awaitLeader()) }},
		{"isolate a node", 4, func(s *soak) { n := s.victim(); s.partition([]*node{n}, s.others(n)) }},
		{"cut the power of all nodes", 2, func(s *soak) { s.cutPower(s.nodes...) }},
		{"stop a node", 4, func(s *soak) { s.must(s.victim().Stop()) }},
		{"kill all nodes", 1, func(s *soak) { s.crash(s.nodes...) }},
		{"cut the power of a node", 3, func(s *soak) { s.cutPower(s.victim()) }},
		{"cut the power of the edge", 2, func(s *soak) { s.cutPower(s.nodes[len(s.nodes)-1]) }},
		{"kill a follower", 3, func(s *soak) { s.crash(s.follower()) }},
		{"kill the leader and a follower", 2, func(s *soak) { s.crash(s.awaitLeader(), s.follower()) }},
		{"kill a node during a snapshot", 2, func(s *soak) {
			n := s.victim()
			go func() { _, _ = n.askOK(http.MethodPost, "/cluster/snapshot", "") }() // it may not respond
			s.hold(50 * time.Millisecond)
			s.crash(n)
		}},
		{"pause a node", 4, func(s *soak) {
			n := s.victim()
			s.must(n.pause())
			s.hold(4 * time.Second)
			s.must(n.resume())
		}},
		{"split two and three", 2, func(s *soak) {
			half := []*node{s.awaitLeader(), s.follower()}
			s.partition(half, s.others(half...))
		}},
		{
			"cut one link of the leader",
			2,
			func(s *soak) { s.partition([]*node{s.awaitLeader()}, []*node{s.follower()}) },
		},
	}
}

// victim is the leader half of the time.
func (s *soak) victim() *node {
	if s.random.IntN(2) == 0 {
		return s.awaitLeader()
	}
	return s.follower()
}

func (s *soak) follower() *node {
	followers := s.followers(s.awaitLeader())
	return followers[s.random.IntN(len(followers))]
}

// hold lets a fault last between a quarter of a duration and all of it.
func (s *soak) hold(longest time.Duration) {
	<-time.After(longest/4 + time.Duration(s.random.Int64N(int64(longest*3/4))))
}

func (s *soak) crash(nodes ...*node) {
	for _, n := range nodes {
		s.must(n.kill())
	}
	s.quota.allowForKill(nodes, len(nodes) == len(s.nodes))
}

func (s *soak) cutPower(nodes ...*node) {
	s.revoked.cutPower(nodes...)
	s.quota.allowForKill(nodes, len(nodes) == len(s.nodes))
}

func (s *soak) partition(groups ...[]*node) {
	s.net.cut(groups...)
	s.hold(4 * time.Second)
	s.net.heal()
}

// roles returns the role of each member, as the leader sees it.
func (s *soak) roles() map[string]string {
	roles := map[string]string{}
	s.must(await(harness.Patience, func() error {
		status, err := s.awaitLeader().status()
		if err != nil {
			return err
		}
		if len(status.Members) < 2 {
			return fmt.Errorf("members: %+v", status.Members)
		}
		for _, m := range status.Members {
			roles[m.ID] = m.Role
		}
		return nil
	}))

	return roles
}

// TestSoak injects faults while clients use documents, keys, a quota, canaries and a schedule, and all nodes write
// backups. No acknowledged write is lost, no revoked key returns, and no member is removed or demoted.
func TestSoak(t *testing.T) {
	count := rounds(t, 4, 500)
	c := &cluster{t: t, net: newNetwork(t)}
	backups := t.TempDir()
	c.grow(4)
	c.addEdge()

	for _, n := range c.nodes {
		if err := n.volatileDisk(t); err != nil {
			t.Logf("power cuts keep the unsynced writes of %s: %v", n.name, err)
		}
		n.Backups = backups
	}

	c.must(each(c.nodes, (*node).start))
	c.awaitComplete(3)
	c.putCollection(collection)
	s := &soak{cluster: c, features: startFeatures(c), random: seedtest.Rand(uint64(count), 1)}
	s.revoked = &revocations{c: c, rejected: map[*node][]string{}}
	s.load = startPacedWorkload(t, c.nodes, 6, 150*time.Millisecond)
	members := s.roles()
	if len(members) != len(c.nodes) {
		t.Fatalf("members: %v", members)
	}

	var deck []fault
	for _, f := range faults() {
		deck = append(deck, slices.Repeat([]fault{f}, f.weight)...)
	}
	injected, gaps := map[string]int{}, spans{}

	for i := range count {
		f := deck[s.random.IntN(len(deck))]
		if i < len(faults()) {
			f = faults()[i]
		}

		t.Logf("%s fault %d: %s", time.Now().Format(time.TimeOnly), i+1, f.name)
		began := s.load.now()
		f.inject(s)
		injected[f.name]++
		c.must(each(slices.DeleteFunc(slices.Clone(c.nodes), (*node).Running), (*node).start))
		c.must(each(c.nodes, s.revoked.check))
		c.awaitComplete(3)
		s.load.awaitMoreWrites(10)

		gaps = append(gaps, s.load.longestPauseBetween(began, s.load.now()))
		if now := s.roles(); !maps.Equal(members, now) {
			t.Fatalf("the members were %v, and are now %v", members, now)
		}
		s.quota.check()
	}

	s.features.finish()
	c.stopAndCheck(s.load)
	c.noneHalted()
	t.Logf("backups: %d files in the shared directory verify", s.verifyBackups(backups))
	for _, name := range slices.Sorted(maps.Keys(injected)) {
		t.Logf("%4d × %s", injected[name], name)
	}

	t.Logf(
		"%d faults in %v; the %d members kept their roles; write gap: %s", count, s.load.now().Round(time.Second),
		len(members), gaps,
	)
}

// verifyBackups stops the nodes, and checks that kills have left only complete backups, of every node.
func (s *soak) verifyBackups(dir string) (count int) {
	ids := s.roles()
	s.must(each(s.nodes, (*node).Stop))
	for id := range ids {
		files, err := filepath.Glob(filepath.Join(dir, "dgate-"+id+"-*"))
		count += len(files)
		if len(files) == 0 || len(files) > 3 { // a kill can precede the deletion of the third
			s.t.Errorf("the backups of %s are %s", id, strings.Join(files, ", "))
		}

		s.must(err)
		for _, file := range files {
			f, err := os.Open(file)
			s.must(err)
			_, _, err = state.VerifyBackup(f)
			s.must(errors.Join(err, f.Close()))
		}
	}

	return count
}
