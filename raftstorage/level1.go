package raftstorage

import (
	"context"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// Compatibility with level 1 members. Delete this file when level 1 is no longer supported.

// comparison is a level 1 member's request to compare its state hash at an index with the leader's. Newer members use
// the pulse.
type comparison struct {
	Index uint64 `json:"index"`
	Hash  string `json:"hash"`
}

// verdict is the response to a comparison. It is empty if the states match.
type verdict struct {
	Diverged string `json:"diverged,omitempty"`
	Unknown  bool   `json:"unknown,omitempty"` // the leader has no hash for that index, or not yet
}

// serveCompare compares the state of another member with that of this leader.
func (s *store) serveCompare(_ context.Context, _ peer.Identity, theirs comparison) (any, error) {
	compared, diverged := compareStates(s.db, theirs.Index, theirs.Hash)
	return verdict{diverged, !compared}, nil
}

// levelBeats is the level at which sessions are renewed by rewriting their records. Level 1 members send keepalive RPCs
// instead, and a level 1 leader expires sessions that send none. So while such a member exists, nodes do both and do
// not expire sessions that have no beat.
const levelBeats = 2

// Calls reports whether any member still renews its session with keepalive RPCs.
func (g storeLocks) Calls() bool { return !g.s.membership.understood(levelBeats) }

// KeepAlive calls the leader.
func (g storeLocks) KeepAlive(ctx context.Context, session string) error {
	return g.s.rpc.callLeader(ctx, "keepalive", keepAliveRequest{session}, nil)
}

type keepAliveRequest struct {
	Session string `json:"session"`
}

// serveKeepAlive returns not_found if the session has ended.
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
