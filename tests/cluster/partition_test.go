//go:build cluster

package cluster

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// startNetwork starts n nodes on a network of their own.
func startNetwork(t testing.TB, n int) *cluster {
	t.Helper()
	c := &cluster{t: t, net: newNetwork(t)}
	c.grow(n)
	c.start()
	return c
}

// others are the nodes of a cluster that are not among some.
func (c *cluster) others(some ...*node) []*node {
	var rest []*node
	for _, n := range c.nodes {
		found := false
		for _, s := range some {
			found = found || n == s
		}
		if !found {
			rest = append(rest, n)
		}
	}
	return rest
}

// TestPartitionLeader: the leader and one more of five are cut off. They refuse writes, soon and clearly, and answer
// other reads; the other three go on, and afterwards all are the same.
func TestPartitionLeader(t *testing.T) {
	count := rounds(t, 1, 60)
	c := startNetwork(t, 5)
	c.putCollection(collection)
	w := startWorkload(t, c.nodes, 6)
	w.awaitMoreWrites(50)
	var gaps, refusals, reunions spans

	for range count {
		leader := c.awaitLeader()
		minority := []*node{leader, c.followers(leader)[0]}
		majority := c.others(minority...)
		c.net.cut(minority, majority)
		cut := w.now()
		w.setNodes(majority)

		gaps = append(gaps, w.awaitResumed(cut))
		c.awaitLeaderAmong(majority)
		c.must(await(timeLimit(10*time.Second), func() error {
			for _, n := range minority {
				role, _, err := n.role()
				if err == nil && role == "leader" {
					err = fmt.Errorf("%s still leads", n.name)
				}
				if err != nil {
					return err
				}
			}
			return nil
		}))

		began := time.Now()
		c.checkUnwritable(minority...)
		for _, n := range minority {
			if _, err := n.askOK(http.MethodGet, "/api/v1/collection/default/"+collection, ""); err != nil {
				t.Errorf("a read on %s, which is cut off: %v", n.name, err)
			}
		}

		refusals = append(refusals, time.Since(began))
		w.awaitMoreWrites(50)
		healed := time.Now()
		c.net.heal()
		w.setNodes(c.nodes)

		// Clients go on, so nodes are the same only one after the other: each has what the leader had now.
		c.awaitCaughtUp(c.awaitLeaderAmong(majority), minority)
		reunions = append(reunions, time.Since(healed))
		c.awaitComplete(5)
	}

	c.checkP99("write gap of the majority when the leader is cut off", gaps, 4*time.Second)
	t.Logf("refusals of the minority: %s", refusals)
	c.checkP99("from the end of the partition to the state of the others", reunions, 5*time.Second)
	c.stopAndCheck(w)
}

// awaitCaughtUp waits until nodes have all that another has now.
func (c *cluster) awaitCaughtUp(of *node, nodes []*node) {
	c.t.Helper()
	s, err := of.status()
	c.must(err)
	c.must(each(nodes, func(n *node) error {
		return await(timeLimit(60*time.Second), func() error {
			got, err := n.status()
			if err == nil && got.Applied < s.Applied {
				err = fmt.Errorf("%s is at %d of %d", n.name, got.Applied, s.Applied)
			}
			return err
		})
	}))
}

// highestTerm is that of the node that has seen most elections.
func (c *cluster) highestTerm() uint64 {
	c.t.Helper()
	var term uint64
	for _, n := range c.nodes {
		s, err := n.status()
		c.must(err)
		term = max(term, s.Term)
	}
	return term
}

// fewElections runs f, and in the long form fails the test if the term has risen by five or more in a
// minute. Members that get no processor elect more often.
func (c *cluster) fewElections(what string, f func()) {
	c.t.Helper()
	before, began := c.highestTerm(), time.Now()
	f()
	rise := c.highestTerm() - before
	c.t.Logf("%s: %d elections in %v", what, rise, time.Since(began).Round(time.Second))
	if allowed := 5 * max(1, time.Since(began).Minutes()); long && float64(rise) >= allowed {
		c.t.Errorf("%s: the term rose by %d in %v, want less than %.0f", what, rise, time.Since(began), allowed)
	}
}

// TestOneWayAndFlapping: what a follower sends is lost, but not what it gets; the link to the leader comes and goes.
// Neither makes the others elect again and again, and writes go on.
func TestOneWayAndFlapping(t *testing.T) {
	count := rounds(t, 1, 60)
	c := startNetwork(t, 3)
	c.putCollection(collection)
	w := startWorkload(t, c.nodes, 6)
	w.awaitMoreWrites(20)

	leader := c.awaitLeader()
	victim := c.followers(leader)[0]
	others := c.others(victim)
	w.setNodes(others)
	c.fewElections("a follower that hears but is not heard", func() {
		for _, n := range others {
			c.net.drop(victim, n)
		}
		<-time.After(time.Duration(count) * 2 * time.Second)
		w.awaitMoreWrites(20)
		c.net.heal()
		c.awaitCaughtUp(leader, []*node{victim})
	})

	c.fewElections("a link that comes and goes", func() {
		for range count {
			c.net.cut([]*node{victim}, []*node{leader})
			<-time.After(time.Second)
			c.net.heal()
			<-time.After(time.Second)
		}
		w.awaitMoreWrites(20)
	})

	c.awaitComplete(3)
	w.setNodes(c.nodes)
	w.awaitMoreWrites(20)
	c.stopAndCheck(w)
}

// TestBridgePartition: the leader and a follower do not see each other, but both see the third. There is one leader
// within 10 s, and then no other.
func TestBridgePartition(t *testing.T) {
	count := rounds(t, 1, 20)
	c := startNetwork(t, 3)
	c.putCollection(collection)
	w := startWorkload(t, c.nodes, 6)
	w.awaitMoreWrites(20)

	for range count {
		leader := c.awaitLeader()
		follower := c.followers(leader)[0]
		middle := c.others(leader, follower)[0]
		w.setNodes([]*node{middle})
		c.net.cut([]*node{leader}, []*node{follower})

		c.awaitLastingTerm(middle, w)

		c.net.heal()
		c.awaitComplete(3)
		w.setNodes(c.nodes)
		w.awaitMoreWrites(20)
	}

	c.stopAndCheck(w)
}

// awaitLastingTerm waits for a term that has writes, and outlasts several election timeouts. It must begin within 10 s.
func (c *cluster) awaitLastingTerm(n *node, w *workload) {
	c.t.Helper()
	const lasting = 6 * time.Second
	var term uint64
	var began time.Time

	c.must(await(timeLimit(10*time.Second)+lasting, func() error {
		if now := n.term(); now != term || now == 0 {
			term = now
			began = time.Now()
		}
		if age := time.Since(began); age < lasting {
			return fmt.Errorf("the term %d has lasted %v, want %v", term, age, lasting)
		}

		w.awaitMoreWrites(50)
		if now := n.term(); now != term {
			return fmt.Errorf("the term is %d after some writes, want still %d", now, term)
		}
		return nil
	}))
}

// TestSlowFollower: one follower has a slow link, and gets big documents. The others do not wait for it, and it
// catches up.
func TestSlowFollower(t *testing.T) {
	rounds(t, 1, 1)
	rate, size := "8mbit", 2
	if long {
		rate, size = "1mbit", 8
	}

	c := startNetwork(t, 3)
	c.putCollection(collection)
	c.putCollection("big")
	leader := c.awaitLeader()
	slow := c.followers(leader)[0]
	w := startWorkload(t, c.others(slow), 6)
	w.awaitMoreWrites(20)

	from := w.now()
	big := func(name string) {
		for i := range size {
			_, err := leader.askOK(
				http.MethodPut,
				fmt.Sprintf("/api/v1/document/default/big/%s-%d", name, i),
				quote(filler(1000_000, int64(i))),
			)
			c.must(err)
			w.awaitMoreWrites(20)
		}
	}

	big("fast")
	before := spans(w.latencies(from, w.now()))
	c.net.limit(slow, rate)
	from = w.now()
	big("slow")
	during := spans(w.latencies(from, w.now()))
	w.stop() // 200 changes a second are more than 1 Mbit/s

	began := time.Now()
	c.must(await(5*time.Minute, func() error {
		all, err := leader.changes()
		if err != nil {
			return err
		}
		got, err := slow.changes()
		if err == nil && got.index != all.index && parseUint(got.index) < parseUint(all.index)-50 {
			err = fmt.Errorf("%s is at %s of %s", slow.name, got.index, all.index)
		}
		return err
	}))

	t.Logf(
		"with %d MB more at %s: latency of writes %s, without the limit %s; caught up in %v", size, rate, during,
		before, time.Since(began).Round(time.Millisecond),
	)
	if long && during.percentile(99) > 2*before.percentile(99)+20*time.Millisecond {
		t.Errorf("p99 of writes: %v with a slow follower, %v before", during.percentile(99), before.percentile(99))
	}

	c.net.limit(slow, "")
	c.stopAndCheck(w)
}

// TestLeaderPortBlocked drops all packets to the leader's cluster port. Its own connections keep working, so Raft
// notices nothing. The followers can write again within 25 s.
func TestLeaderPortBlocked(t *testing.T) {
	count := rounds(t, 1, 20)
	c := startNetwork(t, 3)
	c.putCollection(collection)
	w := startPacedWorkload(t, c.nodes, 3, 100*time.Millisecond)
	w.awaitMoreWrites(10)
	var gaps spans

	for range count {
		leader := c.awaitLeader()
		followers := c.others(leader)
		w.setNodes(followers)
		unblock, began := c.net.blockPort(leader), time.Now()
		c.awaitLeaderAmong(followers)

		c.must(each(followers, func(n *node) error {
			return await(harness.Patience, func() error {
				_, err := n.askOK(http.MethodPut, "/api/v1/namespace/"+n.name, "{}")
				return err
			})
		}))

		gaps = append(gaps, time.Since(began))
		unblock()
		c.awaitComplete(3)
		w.setNodes(c.nodes)
		w.awaitMoreWrites(10)
	}

	c.checkP99("write gap of the followers when the leader's port is blocked", gaps, 25*time.Second)
	c.stopAndCheck(w)
}
