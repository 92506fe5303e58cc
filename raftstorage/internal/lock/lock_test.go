package lock

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/waittest"
)

// TestLockExcludes has callers on three nodes count under a lock.
func TestLockExcludes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, quickTiming())
		c.hours.Store(24) // wall clocks mean nothing
		var inside, most, total atomic.Int64
		var tokens sync.Map
		var wg sync.WaitGroup

		for _, server := range []string{"a", "b", "c"} {
			l, _ := c.node(server)
			for range 4 {
				wg.Go(func() {
					for range 5 {
						k := mustLock(t, l, "x")
						if n := inside.Add(1); n > most.Load() {
							most.Store(n)
						}
						if _, twice := tokens.LoadOrStore(k.Token, true); twice {
							t.Errorf("token %d was given twice", k.Token)
						}
						total.Add(1)
						inside.Add(-1)
						mustUnlock(t, k)
					}
				})
			}
		}

		wg.Wait()
		if most.Load() != 1 || total.Load() != 60 {
			t.Errorf("%d at once, %d in all", most.Load(), total.Load())
		}
	})
}

// TestLockOrder says that one node serves its callers in the order of their calls.
func TestLockOrder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, _ := newFakeCluster(t, quickTiming()).node("a")
		first := mustLock(t, l, "x")
		const callers = 8
		order := make(chan int, callers)
		var wg sync.WaitGroup

		for i := range callers {
			wg.Go(func() {
				k := mustLock(t, l, "x")
				order <- i
				mustUnlock(t, k)
			})
			waittest.Until(t, "lock state", func() bool {
				l.mu.Lock()
				defer l.mu.Unlock()
				return len(l.queues["x"]) == i+2
			})
		}

		mustUnlock(t, first)
		wg.Wait()
		for i := range callers {
			if got := <-order; got != i {
				t.Fatalf("caller %d came at place %d", got, i)
			}
		}
	})
}

func TestTryLock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, quickTiming())
		a, _ := c.node("a")
		b, _ := c.node("b")
		k := mustLock(t, a, "x")
		if tryLock(t, a, "x") || tryLock(t, b, "x") {
			t.Error("a lock that is held was given to another caller")
		}
		if !tryLock(t, b, "y") {
			t.Error("another lock is not free")
		}

		mustUnlock(t, k)
		if !tryLock(t, a, "x") || !tryLock(t, b, "x") {
			t.Error("the lock is not free after it was given back")
		}
		mustUnlock(t, k) // again
		if k.Context().Err() == nil {
			t.Error("the context of a lock that was given back goes on")
		}
	})
}

// TestLockGivesUp ends the context of those who wait.
func TestLockGivesUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, quickTiming())
		a, _ := c.node("a")
		b, _ := c.node("b")
		k := mustLock(t, a, "x")

		for name, l := range map[string]*Manager{"same node": a, "other node": b} {
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			if _, err := l.Acquire(ctx, "x", true); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%s: Acquire of a held lock = %v, want DeadlineExceeded", name, err)
			}
			cancel()
		}

		mustUnlock(t, k)
		if !tryLock(t, b, "x") || !tryLock(t, a, "x") {
			t.Error("the lock is taken after Unlock, want it free as all waiters gave up")
		}
	})
}

// TestLockWithLostAnswers never learns whether it got the lock, and does not keep it.
func TestLockWithLostAnswers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, quickTiming())
		a, side := c.node("a")
		b, _ := c.node("b")
		mustUnlock(t, mustLock(t, a, "first"))
		side.forget.Store(true)
		if _, err := a.Acquire(t.Context(), "x", true); resource.CodeOf(err) != resource.OutcomeUnknown {
			t.Fatalf("the answer was lost: %v", err)
		}

		side.forget.Store(false)
		mustUnlock(t, mustLock(t, b, "x"))

		k := mustLock(t, a, "y")
		side.cut.Store(true)
		if err := k.Unlock(t.Context()); resource.CodeOf(err) != resource.NoLeader {
			t.Errorf("unlock without a leader: %v", err)
		}

		mustUnlock(t, k)
		side.cut.Store(false)
		mustUnlock(t, mustLock(t, b, "y"))
	})
}

// TestLockThatComesTooLate is given back if nobody waits for it any more.
func TestLockThatComesTooLate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, quickTiming())
		a, side := c.node("a")
		b, _ := c.node("b")
		mustUnlock(t, mustLock(t, a, "first"))
		side.holding = make(chan struct{})
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		if _, err := a.Acquire(ctx, "x", true); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("Acquire with a delayed answer = %v, want DeadlineExceeded", err)
		}

		close(side.holding)
		waittest.Until(t, "lock state", func() bool { return tryLock(t, b, "x") })
		if !tryLock(t, a, "x") {
			t.Error("the node that gave up cannot take the lock, want it free")
		}
	})
}

// TestLockerCloses gives everything back at once, and answers afterwards.
func TestLockerCloses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		timing := quickTiming()
		timing.TTL = time.Hour
		c := newFakeCluster(t, timing)
		a, _ := c.node("a")
		b, _ := c.node("b")
		k := mustLock(t, a, "x")
		waiting := make(chan error)
		go func() {
			_, err := a.Acquire(t.Context(), "x", true)
			waiting <- err
		}()

		a.Close()
		if err := <-waiting; !errors.Is(err, errGone) {
			t.Errorf("who waits: %v", err)
		}
		if !tryLock(t, b, "x") {
			t.Error("the lock is not free")
		}

		mustUnlock(t, k)
		if !errors.Is(context.Cause(k.Context()), errGone) {
			t.Errorf("lost because %v", context.Cause(k.Context()))
		}
		if _, err := a.Acquire(t.Context(), "x", true); !errors.Is(err, errGone) {
			t.Errorf("lock: %v", err)
		}
	})
}

func TestLockNames(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, _ := newFakeCluster(t, quickTiming()).node("a")
		for what, name := range map[string]string{
			"empty": "", "long": strings.Repeat("x", maxLockName+1), "zero byte": "a\x00b",
		} {
			if _, err := l.Acquire(t.Context(), name, true); resource.CodeOf(err) != resource.BadRequest {
				t.Errorf("Acquire with a bad name (%s) = %v, want BadRequest", what, err)
			}
		}

		for _, name := range []string{
			"issue_cert_*.example.com", "ünïcode", "a/b/../c", strings.Repeat("x", maxLockName),
		} {
			mustUnlock(t, mustLock(t, l, name))
		}
	})
}

// TestOnce has several nodes ask for the same slots.
func TestOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, quickTiming())
		var done [3]atomic.Int64
		slots := []string{"2026-01-01T00:00:00Z", "2026-01-01T00:05:00Z", "2026-01-01T00:10:00Z"}
		for i, slot := range slots {
			var wg sync.WaitGroup
			for _, server := range []string{"a", "b", "c"} {
				l, side := c.node(server)
				side.forget.Store(server == "b")
				for range 5 {
					wg.Go(func() {
						mine, err := l.Once(t.Context(), "clean", slot)
						if err != nil {
							t.Error(err)
						}
						if mine {
							done[i].Add(1)
						}
					})
				}
			}

			wg.Wait()
		}

		l, _ := c.node("late")
		for i, slot := range slots {
			if n := done[i].Load(); n != 1 {
				t.Errorf("slot %s was done %d times", slot, n)
			}
			if mine, err := l.Once(t.Context(), "clean", slot); mine || err != nil {
				t.Errorf("slot %s again: %t, %v", slot, mine, err)
			}
		}

		if mine, err := l.Once(t.Context(), "other", slots[0]); !mine || err != nil {
			t.Errorf("another job: %t, %v", mine, err)
		}
	})
}

// A change that times out after it was committed neither leaks a lock nor loses a job's slot.
func TestIndexTimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, quickTiming())
		a, side := c.node("a")
		b, _ := c.node("b")
		mustLock(t, a, "keeps the session open")
		side.behind.Store(true)
		if _, err := a.Acquire(t.Context(), "x", true); resource.CodeOf(err) != resource.IndexTimeout {
			t.Fatalf("Acquire on a node that is behind = %v, want IndexTimeout", err)
		}

		side.behind.Store(true)
		if mine, err := a.Once(t.Context(), "job", "1"); !mine || err != nil {
			t.Errorf("Once on a node that is behind = %t, %v, want true", mine, err)
		}
		mustUnlock(t, mustLock(t, b, "x"))
	})
}
