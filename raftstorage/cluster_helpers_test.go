package raftstorage

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/waittest"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// clusterTiming is a timing for clusters in tests: nobody waits to be admitted. Elections take as long as usual, or
// a busy machine would lose leaders all the time, and a change as long as it needs.
func clusterTiming() *timing {
	t := *defaultTiming()
	t.joinWait, t.drainTimeout, t.proposeTimeout = 10*time.Millisecond, 500*time.Millisecond, time.Minute
	return &t
}

// stableLeader lets a leader keep its lease on a busy machine, for tests of calls that fail if the leader changes.
func stableLeader(_ int, cfg *Config) { cfg.timing.electionTimeout = 5 * time.Second }

// patientCalls lets Propose and Barrier outlast the elections and slow disks of a busy machine, for tests in which no
// call may fail.
func patientCalls(_ int, cfg *Config) {
	cfg.timing.leaderWait = time.Minute
	cfg.timing.localApplyWait = time.Minute
}

// cluster is several nodes in one process, each with its directory and its port.
type cluster struct {
	t      testing.TB
	secret *peer.Secret
	nodes  []*Node
	cfgs   []Config
	cuts   *cuts
}

// newCluster makes a cluster of size voters. Each change may alter the configuration of a node before
// it is opened.
func newCluster(t testing.TB, size int, changes ...func(i int, cfg *Config)) *cluster {
	t.Helper()
	c := &cluster{t: t, secret: peer.NewSecret(), cuts: &cuts{}}
	for i := range size {
		c.add(changes...)
		if i > 0 {
			c.makeVoter(i)
		}
	}

	for i := range size {
		c.awaitCaughtUp(i)
	}
	return c
}

// add opens one more node. It is no member before somebody makes it one.
func (c *cluster) add(changes ...func(i int, cfg *Config)) int {
	c.t.Helper()
	i := len(c.nodes)
	cfg := Config{
		Dir: c.t.TempDir(), timing: clusterTiming(), noBackgroundTasks: true,
		Cluster: &Cluster{NodeName: numbered("node", i), Listen: "127.0.0.1:0", Secret: c.secret},
	}
	if i > 0 {
		cfg.Cluster.Join = []string{c.nodes[0].Status().Address}
	}

	for _, change := range changes {
		change(i, &cfg)
	}
	cfg.checkLink = func(to string) error { return c.cuts.between(i, to) }
	c.cfgs, c.nodes = append(c.cfgs, withoutLogs(cfg)), append(c.nodes, nil)
	c.open(i)

	c.cfgs[i].Cluster.Listen = c.address(i) // also when it is opened again
	return i
}

// open opens a node, and closes it at the end of the test.
func (c *cluster) open(i int) {
	c.t.Helper()
	c.nodes[i] = New(c.cfgs[i])
	if err := c.nodes[i].Open(c.t.Context()); err != nil {
		c.t.Fatalf("node %d: %v", i, err)
	}
	n := c.nodes[i]
	c.t.Cleanup(func() { stop(c.t, n) })
}

func (c *cluster) address(i int) string {
	if c.nodes[i] == nil {
		return ""
	}
	return c.nodes[i].Status().Address
}

// makeVoter makes a node a voter.
func (c *cluster) makeVoter(i int) {
	c.t.Helper()
	st := c.nodes[i].Status()
	c.retryOnLeader(func(r *raft.Raft) error {
		return r.AddVoter(raft.ServerID(st.ID), raft.ServerAddress(st.Address), 0, time.Second).Error()
	})
}

// retryOnLeader runs f on the leader until it succeeds.
func (c *cluster) retryOnLeader(f func(r *raft.Raft) error) {
	c.t.Helper()
	var last error
	c.eventually("change the members", func() bool {
		i := c.leader()
		last = errors.New("no leader")
		if i >= 0 {
			last = f(c.raft(i))
		}
		return last == nil
	})
}

func (c *cluster) raft(i int) *raft.Raft { return c.nodes[i].store.raftNode.Load().raft }

// leader is the node that leads, or -1.
func (c *cluster) leader() int {
	return slices.IndexFunc(c.nodes, func(n *Node) bool {
		st := n.Status()
		return st.Role == Leader && st.Leader == st.ID
	})
}

// awaitLeaderAmong waits until one of these nodes leads, or any node if none is given.
func (c *cluster) awaitLeaderAmong(some ...int) int {
	c.t.Helper()
	var i int
	c.eventually("elect a leader", func() bool {
		i = c.leader()
		return i >= 0 && (len(some) == 0 || slices.Contains(some, i))
	})
	return i
}

// follower is a node that does not lead.
func (c *cluster) follower() int {
	c.t.Helper()
	return (c.awaitLeaderAmong() + 1) % len(c.nodes)
}

// awaitCaughtUp waits until a node has what was agreed on.
func (c *cluster) awaitCaughtUp(i int) {
	c.t.Helper()
	c.eventually("catch up", func() bool { return c.nodes[i].Barrier(c.t.Context()) == nil })
}

func (c *cluster) eventually(what string, cond func() bool) {
	c.t.Helper()
	waittest.Until(c.t, what, cond)
}

// awaitSameState waits until all nodes have applied the same, and compares their states.
func (c *cluster) awaitSameState() {
	c.t.Helper()
	c.eventually("have the same state", func() bool {
		var log state.Changelog
		for i, n := range c.nodes {
			if i == 0 {
				log = n.DB().Changelog()
			} else if n.DB().Changelog() != log {
				return false
			}
		}
		return true
	})
}

// cuts are connections that are cut in a test. Those that are open end with their next message.
type cuts struct {
	mu   sync.Mutex
	cut  map[cutTo]bool
	sent map[cutTo]int // messages
}

// cutTo is a connection from a node to an address.
type cutTo struct {
	from int
	to   string
}

var errCut = errors.New("the connection is cut")

func (c *cuts) between(from int, to string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sent == nil {
		c.sent = map[cutTo]int{}
	}
	c.sent[cutTo{from, to}]++
	if c.cut[cutTo{from, to}] {
		return errCut
	}
	return nil
}

func (c *cuts) messages(from int, to string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sent[cutTo{from, to}]
}

// isolate cuts a node off from all others, or connects it again.
func (c *cluster) isolate(i int, cut bool) {
	c.cuts.mu.Lock()
	defer c.cuts.mu.Unlock()
	if c.cuts.cut == nil {
		c.cuts.cut = map[cutTo]bool{}
	}
	for j := range c.nodes {
		if i != j {
			c.cuts.cut[cutTo{i, c.address(j)}], c.cuts.cut[cutTo{j, c.address(i)}] = cut, cut
		}
	}
}
