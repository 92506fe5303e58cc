package raftstorage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// TestRestoreInACluster: a follower restores a backup of another cluster while others write; all
// nodes have the same afterwards, one that was away too, and keep it over restarts.
func TestRestoreInACluster(t *testing.T) {
	if testing.Short() {
		t.Skip("runs a cluster for seconds")
	}
	t.Parallel()
	other := start(t, withoutLogs(Config{Dir: t.TempDir(), timing: quickTiming()}))
	write(t, other, service("restored", "http://a"), incompressibleModule(t, "m", 600<<10))

	want := contents(t, other)
	data := backup(t, other)

	c := newCluster(t, 3)
	lead, follower := c.awaitLeaderAmong(), c.follower()
	away := 3 - lead - follower
	write(t, c.nodes[lead], service("gone", "http://a"))
	write(t, c.nodes[lead], state.Op{Key: resource.Key{Kind: state.Setting, Name: "own"}, Data: []byte("x")})

	id := c.nodes[lead].Status().ClusterID
	c.isolate(away, true)

	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for i := range 4 {
		wg.Go(func() {
			for j := 0; ctx.Err() == nil; j++ {
				_, err := c.nodes[lead].Propose(ctx, service(fmt.Sprintf("w%d-%d", i, j), "http://a"))
				if err == nil || ctx.Err() != nil {
					continue
				}

				// A busy machine can lose its leader.
				if code := resource.CodeOf(err); code != resource.NoLeader && code != resource.OutcomeUnknown {
					t.Errorf("Propose during the restore = %v, want success, NoLeader or OutcomeUnknown", err)
				}
			}
		})
	}

	err := c.nodes[follower].Restore(t.Context(), bytes.NewReader(data))
	for tries := 0; err != nil && tries < 5; tries++ { // a busy machine can lose the lock
		err = c.nodes[follower].Restore(t.Context(), bytes.NewReader(data))
	}
	cancel()
	wg.Wait()
	if err != nil {
		t.Fatal(err)
	}

	c.isolate(away, false)
	for i := range c.nodes {
		c.awaitCaughtUp(i)
	}
	c.awaitSameState()

	check := func() {
		t.Helper()
		for i, n := range c.nodes {
			have := contents(t, n)
			for key, data := range want {
				if have[key] != data {
					t.Errorf("node %d: %s is not as it was", i, key)
				}
			}

			if _, ok := have[resource.Key{Kind: "service", Namespace: "default", Name: "gone"}]; ok {
				t.Errorf("node %d has what was not in the backup", i)
			}
			if got := resourceNames(
				t,
				n,
				state.Setting,
			); !slices.Contains(got, "own") ||
				!slices.Contains(got, "restored") {
				t.Errorf("node %d has the settings %v after the restore, want own and restored among them", i, got)
			}
			if parts := resourceNames(t, n, state.Part); len(parts) > 0 {
				t.Errorf("node %d has the parts %v after the restore, want none", i, parts)
			}
			if n.Status().ClusterID != id {
				t.Errorf("node %d has cluster id %s after the restore, want %s", i, n.Status().ClusterID, id)
			}
		}
	}

	check()
	for i, n := range c.nodes {
		stop(t, n)
		c.open(i)
	}

	for i := range c.nodes {
		c.awaitCaughtUp(i)
	}
	c.awaitSameState()
	check()
}

// TestRestoreWithoutAMajority: nothing happens, soon, and what was brought into the log is removed
// when there is a majority again.
func TestRestoreWithoutAMajority(t *testing.T) {
	if testing.Short() {
		t.Skip("runs a cluster for seconds")
	}
	t.Parallel()
	c := newCluster(t, 3)
	lead := c.awaitLeaderAmong()
	write(t, c.nodes[lead], service("a", "http://a"))
	for i := range c.nodes {
		c.awaitCaughtUp(i)
	}

	data := backup(t, c.nodes[lead])
	for i := range c.nodes {
		c.isolate(i, true)
	}
	for i, n := range c.nodes {
		c.eventually("notice that there is no majority", func() bool { return n.Status().Leader == "" })
		if got := backup(t, n); len(got) == 0 {
			t.Errorf("node %d: no backup", i)
		}
	}

	if err := c.nodes[lead].Restore(t.Context(), bytes.NewReader(data)); resource.CodeOf(err) != resource.NoLeader {
		t.Errorf("without a majority: %v", err)
	}
	for i := range c.nodes {
		c.isolate(i, false)
	}

	c.awaitLeaderAmong()
	for i, n := range c.nodes {
		c.awaitCaughtUp(i)
		if parts := resourceNames(t, n, state.Part); len(parts) > 0 {
			t.Errorf("node %d has parts: %v", i, parts)
		}
	}
}

// TestRestoreWhileLeadersChange: it is done, or it is not, on all nodes alike, and the answer says
// which.
func TestRestoreWhileLeadersChange(t *testing.T) {
	mark.Thorough(t)
	if testing.Short() {
		t.Skip("runs a cluster for seconds")
	}
	t.Parallel()
	c := newCluster(t, 3)
	asked := c.awaitLeaderAmong()
	write(t, c.nodes[asked], service("kept", "http://a"))
	for i := range 6 { // one large proposal times out on a busy machine
		write(t, c.nodes[asked], incompressibleModule(t, numbered("m", i), 512<<10))
	}

	data := backup(t, c.nodes[asked])
	write(t, c.nodes[asked], service("gone", "http://a"))
	ctx, cancel := context.WithCancel(t.Context())
	moved := make(chan int)
	go func() {
		n := 0
		defer func() { moved <- n }()
		for ctx.Err() == nil && n < 3 {
			i := c.leader()
			if i < 0 {
				continue
			}
			if c.raft(i).LeadershipTransfer().Error() == nil {
				n++
			}
			sleepUnlessDone(ctx, c.cfgs[0].timing.electionTimeout/2)
		}
	}()

	err := c.nodes[asked].Restore(t.Context(), bytes.NewReader(data))
	cancel()
	t.Logf("leadership moved %d times: %v", <-moved, err)
	for i := range c.nodes {
		c.awaitCaughtUp(i)
	}

	c.awaitSameState()
	_, gone := contents(t, c.nodes[0])[resource.Key{Kind: "service", Namespace: "default", Name: "gone"}]
	if (err == nil) == gone && !errors.Is(err, context.Canceled) {
		t.Errorf("the answer was %v, and what should be gone is there: %v", err, gone)
	}
}
