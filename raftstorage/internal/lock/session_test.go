package lock

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/waittest"
)

// TestLockOfCrashedNode frees locks when their node is gone for the time of a session, and at
// once when it comes back.
func TestLockOfCrashedNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		timing := quickTiming()
		c := newFakeCluster(t, timing)
		a, _ := c.node("a")
		b, _ := c.node("b")
		lost := mustLock(t, a, "x")
		killed := time.Now()
		kill(a)

		k := mustLock(t, b, "x")
		if waited := time.Since(killed); waited < timing.TTL/3 || waited > 3*timing.TTL {
			t.Errorf("the lock was free after %v; a session lasts %v", waited, timing.TTL)
		}
		if k.Token <= lost.Token {
			t.Errorf("token %d after %d", k.Token, lost.Token)
		}

		mustUnlock(t, lost)
		if o, err := c.apply(lost.Fence()); err == nil {
			t.Errorf("work under a lock that was lost: %+v", o)
		}
		if _, err := c.apply(k.Fence()); err != nil {
			t.Errorf("work under a lock that is held: %v", err)
		}

		kill(b)
		again, _ := c.node("b")
		began := time.Now()
		mustLock(t, again, "another")
		if !tryLock(t, again, "x") || time.Since(began) > 5*time.Second {
			t.Error("a node that came back waits for its own lock")
		}
	})
}

// TestLockIsLostFirst says that a node that reaches nobody takes its locks for lost before others
// get them.
func TestLockIsLostFirst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, quickTiming())
		a, side := c.node("a")
		b, _ := c.node("b")
		k := mustLock(t, a, "x")

		for end := time.Now().Add(2 * c.timing.TTL); time.Now().Before(end); time.Sleep(time.Millisecond) {
			if k.Context().Err() != nil {
				t.Fatalf("lost while the leader is there: %v", context.Cause(k.Context()))
			}
		}

		side.cut.Store(true)
		got := make(chan *Lock)
		go func() { got <- mustLock(t, b, "x") }()
		select {
		case <-k.Context().Done():
			if cause := context.Cause(k.Context()); !errors.Is(cause, errSessionOverdue) {
				t.Errorf("lost because %v", cause)
			}
			mustUnlock(t, <-got)
		case <-got:
			t.Error("somebody else has the lock, and its holder does not know")
		}

		side.cut.Store(false)
		mustUnlock(t, mustLock(t, a, "x"))
	})
}

// TestLockOfEndedSession says that a session which nobody knows is over.
func TestLockOfEndedSession(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, quickTiming())
		a, _ := c.node("a")
		k := mustLock(t, a, "x")
		s := k.session
		_, err := c.apply(state.Delete(Key("x"), state.Condition{}), state.Delete(s.key, state.Condition{}))
		if err != nil {
			t.Fatal(err)
		}

		awaitLockLost(t, k, 5*time.Second)
		if cause := context.Cause(k.Context()); !errors.Is(cause, errSessionGone) {
			t.Errorf("lost because %v", cause)
		}
		mustUnlock(t, mustLock(t, a, "x"))
	})
}

// TestIdleSession is closed: a node that locks nothing tells nobody that it lives.
func TestIdleSession(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		timing := quickTiming()
		timing.TTL, timing.Idle = 90*time.Millisecond, 100*time.Millisecond
		timing.Margin = 10 * time.Millisecond
		c := newFakeCluster(t, timing)
		a, side := c.node("a")
		mustUnlock(t, mustLock(t, a, "x"))

		sessions := func() (n int) {
			_ = c.db.View(func(r *state.Reader) error { n = r.Count(state.Session, "", ""); return nil })
			return n
		}
		waittest.Until(t, "lock state", func() bool { return sessions() == 0 })
		calls := side.changes.Load()
		time.Sleep(2 * timing.TTL)
		if more := side.changes.Load(); more != calls {
			t.Errorf("%d calls without a lock", more-calls)
		}

		mustUnlock(t, mustLock(t, a, "x"))
	})
}

// TestRestartedNodeFreesItsLocks: a node that comes back frees what it had locked, also if it locks nothing itself, and
// also if it reaches the others a while later only.
func TestRestartedNodeFreesItsLocks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		timing := quickTiming()
		timing.TTL = time.Hour
		c := newFakeCluster(t, timing)
		a, _ := c.node("a")
		b, _ := c.node("b")
		mustLock(t, a, "x")

		kept := mustLock(t, b, "y")
		kill(a)
		again, side := c.node("a")
		side.cut.Store(true)
		again.ReleaseFromBeforeRestart()
		side.cut.Store(false)
		mustLock(t, b, "x")
		if _, err := c.apply(kept.Fence()); err != nil {
			t.Errorf("the lock of another node: %v", err)
		}
	})
}
