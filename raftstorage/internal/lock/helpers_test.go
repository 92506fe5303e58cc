package lock

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// errGone is what callers of a manager that is closed are told.
var errGone = errors.New("closed")

// quickTiming are spans that let tests see sessions end.
func quickTiming() Timing {
	return Timing{
		TTL: 600 * time.Millisecond, Margin: 150 * time.Millisecond, Idle: time.Minute, Poll: 200 * time.Millisecond,
		Tick: 20 * time.Millisecond, Close: time.Second,
	}
}

// fakeCluster is one agreed state, for several lockers that stand for nodes.
type fakeCluster struct {
	t      testing.TB
	db     *state.DB
	timing Timing

	mu    sync.Mutex
	index uint64
	hours atomic.Int64 // what the wall clocks of proposers are off by, another way for each command
}

func newFakeCluster(t testing.TB, timing Timing) *fakeCluster {
	t.Helper()
	db, err := state.Open(t.TempDir(), state.Options{})
	if err != nil {
		t.Fatal(err)
	}

	c := &fakeCluster{t: t, db: db, timing: timing}
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})

	watching, _ := c.node("leader")
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		watching.ExpireSessions(stop)
	}()
	t.Cleanup(func() { close(stop); <-stopped })
	return c
}

func (c *fakeCluster) apply(ops ...state.Op) (state.Outcome, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.index++
	cmd := state.Command{Time: time.Now().Add(time.Duration(c.hours.Load()) * time.Hour), Ops: ops}
	c.hours.Store(-c.hours.Load())
	data, err := cmd.Encode()
	if err != nil {
		return state.Outcome{}, err
	}
	o := c.db.Apply([]state.Entry{{Index: c.index, Term: 1, Data: data}})[0]
	return o, o.Err
}

// side is how one node sees the cluster.
type side struct {
	*fakeCluster
	cut     atomic.Bool   // it reaches nobody
	forget  atomic.Bool   // changes happen, and their answers are lost
	behind  atomic.Bool   // the next change happens, and times out waiting for the local state
	holding chan struct{} // if not nil, changes wait for it
	changes atomic.Int64
}

func (s *side) CommitOps(ctx context.Context, ops ...state.Op) (state.Outcome, error) {
	s.changes.Add(1)
	if s.cut.Load() {
		return state.Outcome{}, resource.Errorf(resource.NoLeader, "cut off")
	}
	if s.holding != nil {
		select {
		case <-s.holding:
		case <-ctx.Done():
			return state.Outcome{}, resource.Errorf(resource.NoLeader, "given up")
		}
	}

	o, err := s.apply(ops...)
	if s.behind.Swap(false) {
		return state.Outcome{}, resource.Errorf(resource.IndexTimeout, "behind")
	}
	if s.forget.Load() {
		return state.Outcome{}, resource.Errorf(resource.OutcomeUnknown, "lost")
	}

	return o, err
}

func (s *side) CatchUp(context.Context) error {
	if s.cut.Load() {
		return resource.Errorf(resource.NoLeader, "cut off")
	}
	return nil
}

func (s *side) Database() *state.DB { return s.db }

func (s *side) Leads() bool { return true }

// node makes a locker for a server.
func (c *fakeCluster) node(server string) (*Manager, *side) {
	s := &side{fakeCluster: c}
	l := New(s, func() string { return server }, c.timing, errGone)
	c.t.Cleanup(l.Close)
	return l, s
}

// kill ends a locker as a crash does: nothing is given back.
func kill(l *Manager) {
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	l.cancel(errGone)
	l.wg.Wait()
}

func mustLock(t testing.TB, l *Manager, name string) *Lock {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	k, err := l.Acquire(ctx, name, true)
	if err != nil {
		t.Fatalf("lock %s: %v", name, err)
	}
	return k
}

func mustUnlock(t testing.TB, k *Lock) {
	t.Helper()
	if err := k.Unlock(t.Context()); err != nil {
		t.Fatalf("unlock %s: %v", k.Name, err)
	}
}

// tryLock tells whether a lock is free, and leaves it so.
func tryLock(t testing.TB, l *Manager, name string) bool {
	t.Helper()
	k, err := l.Acquire(t.Context(), name, false)
	if err != nil {
		t.Fatalf("try %s: %v", name, err)
	}
	if k == nil {
		return false
	}
	mustUnlock(t, k)
	return true
}

// awaitLockLost waits for a lock to be lost.
func awaitLockLost(t testing.TB, k *Lock, atMost time.Duration) {
	t.Helper()
	select {
	case <-k.Context().Done():
	case <-time.After(atMost):
		t.Fatalf("the lock %s is not lost after %v", k.Name, atMost)
	}
}
