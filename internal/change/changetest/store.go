// Package changetest provides a store for testing code that writes resources. The store applies changes to a real
// state database at once. It has no Raft log, and keeps nothing after the test.
package changetest

import (
	"context"
	"crypto/rand"
	"sync"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Store is a [change.Store] without raft.
type Store struct {
	db *state.DB

	mu     sync.Mutex
	index  uint64
	origin state.Origin
	skew   time.Duration // how far the time of commands is ahead
}

// New returns a store that contains the namespace default. It is closed at the end of the test.
func New(tb testing.TB) *Store {
	tb.Helper()
	db, err := state.Open(tb.TempDir(), state.Options{})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = db.Close() })

	s := &Store{db: db}
	op, err := state.Put(
		&resource.Namespace{Name: resource.DefaultNamespace, Tags: []string{"default"}}, state.Condition{},
	)
	if err != nil {
		tb.Fatal(err)
	}
	if out, err := s.Propose(tb.Context(), op); err != nil || out.Err != nil {
		tb.Fatal(err, out.Err)
	}
	return s
}

// Propose implements [change.Store].
func (s *Store) Propose(ctx context.Context, ops ...state.Op) (state.Outcome, error) {
	cmd := state.Command{Ops: ops}
	origin := state.OriginOf(ctx)
	if origin.KeepsInHistory(ops) {
		cmd.Origin = &origin
	}

	s.mu.Lock()
	s.origin = origin
	s.mu.Unlock()

	outcome := s.Apply(cmd)
	return outcome, nil
}

// Origin returns the origin of the last proposed change.
func (s *Store) Origin() state.Origin {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.origin
}

// Now returns the time that a command would get.
func (s *Store) Now() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Add(s.skew)
}

// PassTime moves the time of later commands ahead, so that the history forgets earlier ones.
func (s *Store) PassTime(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.skew += d
}

// Apply gives a command an ID and a time, and applies it.
func (s *Store) Apply(cmd state.Command) (outcome state.Outcome) {
	cmd.Time = s.Now()
	_, _ = rand.Read(cmd.ID[:]) // it never fails
	data, err := cmd.Encode()
	if err != nil {
		return state.Outcome{Err: err}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	// A large command takes several log entries, and the last one has its outcome.
	for _, part := range state.SplitIntoEntries(data) {
		s.index++
		outcome = s.db.Apply([]state.Entry{{Index: s.index, Term: 1, Data: part}})[0]
	}
	return outcome
}

// DB implements [change.Store].
func (s *Store) DB() *state.DB { return s.db }

var _ change.Store = (*Store)(nil)
