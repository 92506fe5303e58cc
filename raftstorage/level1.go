package raftstorage

import (
	"context"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// What members of level 1 need. This file can go together with level 1.

// comparison is how they ask a leader whether its state had the same hash at an index; others send their pulse.
type comparison struct {
	Index uint64 `json:"index"`
	Hash  string `json:"hash"`
}

// verdict is the answer; empty if all is well.
type verdict struct {
	Diverged string `json:"diverged,omitempty"`
	Unknown  bool   `json:"unknown,omitempty"` // it cannot be told, or not yet
}

// serveCompare compares the state of another member with that of this leader.
func (s *store) serveCompare(_ context.Context, _ peer.Identity, theirs comparison) (any, error) {
	compared, diverged := compareStates(s.db, theirs.Index, theirs.Hash)
	return verdict{diverged, !compared}, nil
}

// They do not write the records of their sessions anew: they call the leader, and a leader
// of level 1 ends the session of whoever does not call. So while there is one, a member does both, and
// ends no session without a beat.
const levelBeats = 2

// Calls tells whether some member still keeps its session alive by calls to the leader.
func (g storeLocks) Calls() bool { return !g.s.membership.understood(levelBeats) }

// KeepAlive calls the leader.
func (g storeLocks) KeepAlive(ctx context.Context, session string) error {
	return g.s.rpc.callLeader(ctx, "keepalive", keepAliveRequest{session}, nil)
}

type keepAliveRequest struct {
	Session string `json:"session"`
}

// serveKeepAlive tells whether a session lives; not_found means that it does not.
func (s *store) serveKeepAlive(ctx context.Context, from peer.Identity, in keepAliveRequest) (any, error) {
	if _, err := s.serveBarrier(ctx, from, nil); err != nil {
		return nil, err
	}
	_, found, err := s.db.Get(resource.Key{Kind: state.Session, Name: in.Session})
	if err == nil && !found {
		err = resource.Errorf(resource.NotFound, "session not found: %s", in.Session)
	}
	return struct{}{}, err
}
