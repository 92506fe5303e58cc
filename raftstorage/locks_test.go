package raftstorage

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/lock"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// newClusterWithSessionTTL makes a cluster whose sessions last so long without a sign of life.
func newClusterWithSessionTTL(t *testing.T, size int, ttl time.Duration) *cluster {
	t.Helper()
	timing := *lock.DefaultTiming()
	timing.TTL, timing.Margin, timing.Tick = ttl, ttl/10, 50*time.Millisecond
	timing.Idle = time.Hour // closing an idle session deletes its locks, which would hide one that has leaked
	return newCluster(t, size, func(_ int, cfg *Config) { cfg.locks = &timing })
}

func (c *cluster) lock(i int, name string) *Lock {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 3*time.Minute)
	defer cancel()
	for {
		k, err := c.nodes[i].Lock(ctx, name)
		if err == nil {
			return k
		}
		if code := resource.CodeOf(err); code != resource.NoLeader && code != resource.OutcomeUnknown {
			c.t.Fatalf("Lock(%q) on node %d = %v, want the lock, NoLeader or OutcomeUnknown", name, i, err)
		}
		if ctx.Err() != nil {
			c.t.Fatalf("Lock(%q) on node %d = %v at the deadline, want the lock", name, i, err)
		}
	}
}

// TestLocksAreGivenBack by those who unlock, stop, or come back after a crash: nobody waits for a
// session to end, which takes an hour here.
func TestLocksAreGivenBack(t *testing.T) {
	t.Parallel()
	c := newClusterWithSessionTTL(t, 3, time.Hour)
	lead := c.awaitLeaderAmong()
	a, b := (lead+1)%3, (lead+2)%3
	k := c.lock(a, "x")
	if other, err := c.nodes[b].TryLock(t.Context(), "x"); other != nil || err != nil {
		t.Errorf("two nodes have it: %v, %v", other, err)
	}

	waiting := make(chan *Lock)
	go func() { waiting <- c.lock(b, "x") }()
	mustUnlock(t, k)
	next := <-waiting
	if next.Token <= k.Token {
		t.Errorf("the next one got token %d after %d", next.Token, k.Token)
	}

	mustUnlock(t, next)

	c.lock(a, "of one that stops")
	stop(t, c.nodes[a])
	mustUnlock(t, c.lock(b, "of one that stops"))
	c.open(a)
	c.awaitCaughtUp(a)

	c.lock(a, "of one that crashes")
	c.isolate(a, true)
	stop(t, c.nodes[a])
	c.open(a)
	c.isolate(a, false)
	mustUnlock(t, c.lock(b, "of one that crashes"))
}

// TestLocksOfALeaderThatIsCutOff go to others, and its end costs nobody else a lock.
func TestLocksOfALeaderThatIsCutOff(t *testing.T) {
	mark.Thorough(t)
	if testing.Short() {
		t.Skip("runs a cluster for seconds")
	}
	t.Parallel()
	c := newClusterWithSessionTTL(
		t,
		3,
		25*time.Second,
	) // the followers must elect a leader and renew within it, also under load
	lead := c.awaitLeaderAmong()
	a, b := (lead+1)%3, (lead+2)%3
	k := c.lock(a, "z")
	lost := c.lock(lead, "replacing it with the leader's")
	c.isolate(lead, true)

	gained := c.lock(b, "replacing it with the leader's")
	if lost.Context().Err() == nil || gained.Token <= lost.Token {
		t.Errorf("the leader that was cut off has its lock still (token %d, then %d)", lost.Token, gained.Token)
	}
	if k.Context().Err() != nil {
		t.Errorf("a change of leaders took the lock: %v", context.Cause(k.Context()))
	}
	_, err := proposeWithRetries(t, c.nodes[b], lost.Fence(), service("s", "http://lost"))
	if resource.CodeOf(err) != resource.PreconditionFailed {
		t.Errorf("work under a lock that was lost: %v", err)
	}

	write(t, c.nodes[b], gained.Fence(), service("s", "http://held"))
}

// TestLocksAreShared says that the node that is quickest does not get a lock each time.
func TestLocksAreShared(t *testing.T) {
	if testing.Short() {
		t.Skip("runs a cluster for seconds")
	}
	t.Parallel()
	timing := *lock.DefaultTiming()
	c := newCluster(t, 3, func(_ int, cfg *Config) { cfg.locks = &timing })
	ctx, enough := context.WithCancel(t.Context())
	defer enough()
	var all atomic.Int64
	var turns [3]atomic.Int64
	var wg sync.WaitGroup

	for i, n := range c.nodes {
		for range 5 {
			wg.Go(func() {
				for ctx.Err() == nil {
					k, err := n.Lock(ctx, "x")
					if err != nil {
						return
					}
					turns[i].Add(1)
					if all.Add(1) == 100 {
						enough()
					}
					mustUnlock(t, k)
				}
			})
		}
	}

	wg.Wait()
	for i := range turns {
		if own := turns[i].Load(); own < all.Load()/20 {
			t.Errorf("of %d turns node %d had %d", all.Load(), i, own)
		}
	}
}

// TestLocksWithoutQuorum fail clearly, and after a short time.
func TestLocksWithoutQuorum(t *testing.T) {
	if testing.Short() {
		t.Skip("runs a cluster for seconds")
	}
	t.Parallel()
	c := newClusterWithSessionTTL(t, 2, 5*time.Second)
	a := c.follower()
	k := c.lock(a, "x")
	c.isolate(a, true)

	_, err := c.nodes[a].Lock(t.Context(), "y")
	if code := resource.CodeOf(err); code != resource.NoLeader && code != resource.OutcomeUnknown {
		t.Errorf("lock: %v", err)
	}
	awaitLockLost(t, k)
	mustUnlock(t, k)
	if mine, err := c.nodes[a].Once(t.Context(), "job", "1"); mine || err == nil {
		t.Errorf("once: %t, %v", mine, err)
	}

	c.isolate(a, false)
	mustUnlock(t, c.lock(a, "x"))
}

// TestOnceInCluster asks all nodes for the same slots, while leaders change.
func TestOnceInCluster(t *testing.T) {
	t.Parallel()
	c := newClusterWithSessionTTL(t, 3, 10*time.Second)
	for slot := range 10 {
		var wg sync.WaitGroup
		var mu sync.Mutex
		done := 0
		for _, n := range c.nodes {
			for range 3 {
				wg.Go(func() {
					mine, err := n.Once(t.Context(), "job", fmt.Sprintf("%04d", slot))
					mu.Lock()
					defer mu.Unlock()
					if err != nil {
						t.Error(err)
					}
					if mine {
						done++
					}
				})
			}
		}
		if slot%4 == 3 {
			_ = c.raft(c.awaitLeaderAmong()).LeadershipTransfer().Error() // there may be none
		}

		wg.Wait()
		if done != 1 {
			t.Errorf("slot %d was done %d times", slot, done)
		}
	}
}

// TestLockTorture has callers on three nodes write under a lock, while nodes are cut off and leaders
// change. What was written is in the order of the tokens.
func TestLockTorture(t *testing.T) {
	t.Parallel()
	takesLong(t)
	const ttl = 5 * time.Second
	c := newClusterWithSessionTTL(t, 3, ttl)
	type work struct{ token, index uint64 }
	var mu sync.Mutex
	var accepted []work

	ctx, enough := context.WithCancel(t.Context())
	defer enough()
	holders := map[uint64]bool{} // those who wrote
	var wg sync.WaitGroup
	for i, n := range c.nodes {
		for j := range 8 {
			wg.Go(func() {
				for round := 0; ctx.Err() == nil; round++ {
					k, err := n.Lock(ctx, "x")
					if err != nil {
						continue
					}

					for range 3 {
						//nolint:gosec // a test
						o, err := n.Propose(
							ctx, k.Fence(), service("s", fmt.Sprintf("http://%d.%d.%d", i, j, rand.Uint32())),
						)
						if err == nil {
							mu.Lock()
							accepted = append(accepted, work{k.Token, o.Index})
							holders[k.Token] = true
							if len(holders) == 60 {
								enough()
							}
							mu.Unlock()
						}
					}

					_ = k.Unlock(ctx) // it may be lost
				}
			})
		}
	}

	for round := 0; ctx.Err() == nil; round++ {
		victim := rand.IntN(3) //nolint:gosec // a test
		if round%3 == 0 {
			_ = c.raft(c.awaitLeaderAmong()).LeadershipTransfer().Error() // there may be none
		}
		c.isolate(victim, true)
		sleepUnlessDone(ctx, time.Duration(rand.Int64N(int64(2*ttl)))) //nolint:gosec // a test
		c.isolate(victim, false)
		sleepUnlessDone(ctx, 500*time.Millisecond)
	}

	wg.Wait()
	slices.SortFunc(accepted, func(a, b work) int { return cmp.Compare(a.index, b.index) })
	for i, w := range accepted {
		if i > 0 && w.token < accepted[i-1].token {
			t.Errorf("token %d was accepted at %d, after token %d", w.token, w.index, accepted[i-1].token)
		}
	}

	t.Logf("%d writes by %d holders", len(accepted), len(holders))
	for i := range c.nodes {
		c.awaitCaughtUp(i)
		mustUnlock(t, c.lock(i, "x"))
	}

	c.awaitSameState()
	// The record can outlast the last Unlock. A node that was cut off until just now may take the lock with a session
	// that is about to run out. It then loses the lock, and the record stays until the leader expires that session.
	c.eventually("delete the record of the lock", func() bool {
		_, found, err := c.nodes[0].DB().Get(lock.Key("x"))
		if err != nil {
			t.Fatal(err)
		}
		return !found
	})
}

// TestNodeLocks does all of it on a node, which is restarted.
func TestNodeLocks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := New(withTestLogger(t, Config{Dir: dir}))
	if err := n.Open(t.Context()); err != nil {
		t.Fatal(err)
	}

	k, err := n.Lock(t.Context(), "x")
	if err != nil {
		t.Fatal(err)
	}
	if other, err := n.TryLock(t.Context(), "x"); other != nil || err != nil {
		t.Errorf("TryLock of a held lock = %v, %v, want no lock and no error", other, err)
	}
	if mine, err := n.Once(t.Context(), "job", "1"); !mine || err != nil {
		t.Errorf("the first Once = %t, %v, want true", mine, err)
	}

	write(t, n, k.Fence(), service("a", "http://a"))
	stop(t, n)
	if err := k.Unlock(t.Context()); err != nil {
		t.Errorf("unlock after close: %v", err)
	}

	again := start(t, Config{Dir: dir})
	if k, err = again.TryLock(t.Context(), "x"); k == nil || err != nil {
		t.Errorf("TryLock after a restart = %v, %v, want the lock", k, err)
	}
}

func mustUnlock(t testing.TB, k *Lock) {
	t.Helper()
	if err := k.Unlock(t.Context()); err != nil {
		t.Fatalf("unlock %s: %v", k.Name, err)
	}
}

// awaitLockLost waits for a lock to be lost.
func awaitLockLost(t testing.TB, k *Lock) {
	t.Helper()
	select {
	case <-k.Context().Done():
	case <-t.Context().Done():
		t.Fatalf("the lock %s is not lost", k.Name)
	}
}
