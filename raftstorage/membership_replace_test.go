package raftstorage

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// writing writes to some nodes until it is stopped, and remembers what was answered.
type writing struct {
	mu    sync.Mutex
	acked []string
	wg    sync.WaitGroup
	stop  context.CancelFunc
}

// startWriting writes to whatever nodes are in the list at the moment.
func (c *cluster) startWriting(nodes *atomic.Pointer[[]*Node]) *writing {
	ctx, cancel := context.WithCancel(context.Background())
	w := &writing{stop: cancel}
	for i := range 4 {
		w.wg.Go(func() {
			for j := 0; ctx.Err() == nil; j++ {
				all := *nodes.Load()
				name := numbered(string(rune('a'+i)), j)
				if _, err := all[j%len(all)].Propose(context.Background(), service(name, "http://a")); err == nil {
					w.mu.Lock()
					w.acked = append(w.acked, name)
					w.mu.Unlock()
				}
				sleepUnlessDone(ctx, 5*time.Millisecond)
			}
		})
	}

	return w
}

// Every node is replaced by a new one while there are writes; nothing that was answered is lost.
func TestReplacingEveryNode(t *testing.T) {
	t.Parallel()
	c := newSingleNodeCluster(t)
	c.grow(3, 3)
	var current atomic.Pointer[[]*Node]
	now := slices.Clone(c.nodes)
	first := slices.Clone(now)
	current.Store(&first)

	w := c.startWriting(&current)
	defer func() { w.stop(); w.wg.Wait() }()
	for i := range 3 {
		j := c.add(joining, func(_ int, cfg *Config) {
			cfg.Cluster.Join = []string{c.nodes[i+1].Status().Address, c.nodes[i+2].Status().Address}
		})
		fresh := c.nodes[j]
		c.eventually("be let in", func() bool { return fresh.Status().Members == 4 && fresh.DB().ClusterID() != "" })

		rest := append(slices.Clone(now[1:]), fresh)
		now = rest
		current.Store(&rest)
		old := c.nodes[i]
		c.eventually("take a node out", func() bool { return old.Leave(t.Context()) == nil })

		c.eventually("have three voters", func() bool {
			return !slices.ContainsFunc(rest, func(n *Node) bool {
				return len(votersOf(mustStore(t, n).membership.servers())) != 3
			})
		})

		stop(t, old)
	}

	w.stop()
	w.wg.Wait()
	c.nodes, c.cfgs = now, c.cfgs[3:]
	c.awaitSameState()
	got := resourceNames(t, c.nodes[2], "service")

	for _, name := range w.acked {
		if !slices.Contains(got, name) {
			t.Fatalf("%s was answered and is lost", name)
		}
	}
	if len(w.acked) < 50 {
		t.Errorf("only %d writes", len(w.acked))
	}

	t.Logf("%d writes", len(w.acked))
}

func TestRemovalKeepsQuorum(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, joining, stableLeader)
	c.grow(3, 3, stableLeader)
	leader := c.awaitLeaderAmong()
	stop(t, c.nodes[(leader+1)%3])

	alive := c.nodes[(leader+2)%3]
	err := c.nodes[leader].Remove(t.Context(), alive.Status().ID, false)
	if err == nil {
		t.Fatal("a healthy voter was removed, and one of two is left")
	}

	for id, m := range members(t, c.nodes[leader]) {
		if !m.Reachable {
			must(t, alive.Remove(t.Context(), id, false))
		}
	}

	write(t, alive, service("a", "http://a"))
	must(t, c.nodes[leader].Remove(t.Context(), alive.Status().ID, false))
	write(t, c.nodes[leader], service("b", "http://a"))
}

// Of two servers that are removed at the same time, the second stays if the cluster needs it then.
func TestRemovalsAtOnce(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 4, stableLeader)
	leader := c.awaitLeaderAmong()
	stop(t, c.nodes[(leader+1)%4])
	errs := make(chan error)
	for _, i := range []int{(leader + 2) % 4, (leader + 3) % 4} {
		id := c.nodes[i].Status().ID
		go func() { errs <- c.nodes[leader].Remove(t.Context(), id, false) }()
	}

	if one, other := <-errs, <-errs; (one == nil) == (other == nil) {
		t.Errorf("removed: %v, %v", one, other)
	}
	write(t, c.nodes[leader], service("a", "http://a"))
}

func TestLeavingOnExit(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, joining, stableLeader)
	c.grow(3, 3, stableLeader, func(_ int, cfg *Config) { cfg.Cluster.LeaveOnExit = true })
	stop(t, c.nodes[1])
	stop(t, c.nodes[2])
	if st := c.nodes[0].Status(); st.Members != 1 {
		t.Errorf("%d members are left", st.Members)
	}

	write(t, c.nodes[0], service("a", "http://a"))
	// Started again, it is let in again.
	c.open(1)
	c.nodes[2] = c.nodes[1]
	c.awaitVoters(2)
	c.awaitSameState()
}
