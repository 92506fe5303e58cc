package state

import (
	"context"
	"fmt"
	"slices"
	"sync"
)

// waiters tracks the goroutines that wait for an index to be applied.
type waiters struct {
	mu      sync.Mutex
	applied uint64
	waiting []*waiter
	closed  bool
}

type waiter struct {
	index uint64
	ready chan struct{}
}

// wakeUpTo wakes the waiters for all indexes up to index.
func (w *waiters) wakeUpTo(index uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.applied = index
	w.waiting = slices.DeleteFunc(w.waiting, func(one *waiter) bool {
		if one.index <= index {
			close(one.ready)
		}
		return one.index <= index
	})
}

// close wakes all waiters.
func (w *waiters) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	for _, one := range w.waiting {
		close(one.ready)
	}
	w.waiting = nil
}

// Wait blocks until index is applied on this node, ctx is done (its cause is returned), or the state is closed
// ([ErrClosed]). Pass only the index of a command. Raft's internal entries never reach the state, so waiting for one
// may block forever.
func (db *DB) Wait(ctx context.Context, index uint64) error {
	w := &db.waiters
	w.mu.Lock()
	if w.closed {
		w.mu.Unlock()
		return ErrClosed
	}
	if w.applied >= index {
		w.mu.Unlock()
		return nil
	}

	one := &waiter{index: index, ready: make(chan struct{})}
	w.waiting = append(w.waiting, one)
	w.mu.Unlock()

	select {
	case <-one.ready:
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.closed {
			return ErrClosed
		}
		return nil
	case <-ctx.Done():
		w.mu.Lock()
		defer w.mu.Unlock()
		w.waiting = slices.DeleteFunc(w.waiting, func(other *waiter) bool { return other == one })
		return fmt.Errorf("wait for index %d: %w", index, context.Cause(ctx))
	}
}

// minJumpedVersion lets WaitVersion tell a log index from a resource version that has jumped ahead after a restore or a
// recovery ([Command.Anew]). Log indexes never reach it. Versions after a jump always exceed it, because they start at
// the Unix time in microseconds.
const minJumpedVersion = 1 << 48

// WaitVersion is like [DB.Wait], but also accepts a version that [DB.VersionOfEntry] returned on any node. It works
// even if this node has not yet applied the restore that made versions jump.
func (db *DB) WaitVersion(ctx context.Context, version uint64) error {
	if version < minJumpedVersion {
		return db.Wait(ctx, version)
	}
	return db.WaitUntil(ctx, func() bool {
		m := db.currentMeta()
		return m.version(m.index) >= version
	})
}

// WaitUntil blocks until condition returns true, calling it again whenever new log entries have been applied. An entry
// that is applied while condition runs also triggers another call. The errors are those of [DB.Wait].
func (db *DB) WaitUntil(ctx context.Context, condition func() bool) error {
	for {
		next := db.AppliedIndex() + 1
		if condition() {
			return nil
		}
		if err := db.Wait(ctx, next); err != nil {
			return err
		}
	}
}
