package raftstorage

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
)

// failsSoon runs f with a short deadline, which must end it, and reports whether it has failed.
func failsSoon(t *testing.T, what string, f func(ctx context.Context) error) bool {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- f(ctx) }()

	select {
	case err := <-done:
		return err != nil
	case <-time.After(10 * time.Second):
		t.Fatalf("%s goes on after its context", what)
		return false
	}
}

// A call to a leader that is known but unavailable ends with its context. An election or a follower's read can undo the
// setup of a case, which is then repeated.
func TestAskingALeaderEnds(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.eventually("fail a transfer", func() bool {
		l := c.awaitLeaderAmong()
		m := c.nodes[l].store.raftNode.Load()
		m.settledTerm.Store(0) // as while it applies the entries of earlier terms
		defer m.settledTerm.Store(m.raft.CurrentTerm())
		return failsSoon(t, "transfer", func(ctx context.Context) error { return c.nodes[l].Transfer(ctx, "") })
	})

	var follower *Node
	c.eventually("fail a barrier", func() bool { // the leader's heartbeats arrive, but it cannot be dialed
		l := c.awaitLeaderAmong()
		follower = c.nodes[(l+1)%3]
		follower.store.addresses.Set(raft.ServerID(c.nodes[l].Status().ID), raft.ServerAddress(ports.Free(t)))
		return failsSoon(t, "barrier", follower.Barrier)
	})

	stop(t, follower) // which also calls the leader
}
