package raftstorage

import (
	"context"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// This file provides compatibility with members at feature level 1, the oldest version of the cluster protocol. Delete
// this file when level 1 is no longer supported.

// comparisonRequest asks the leader to compare its state hash at Index with Hash. Only members at feature level 1 send
// it; newer members include the hash in their periodic status report.
type comparisonRequest struct {
	Index uint64 `json:"index"`
	Hash  string `json:"hash"`
}

// comparisonResponse is the response to a comparison. It is empty if the states match.
type comparisonResponse struct {
	Diverged string `json:"diverged,omitempty"`
	Unknown  bool   `json:"unknown,omitempty"` // the leader has no hash for that index, or not yet
}

// serveCompare compares the state of another member with that of this leader.
func (s *store) serveCompare(_ context.Context, _ peer.Identity, theirs comparisonRequest) (any, error) {
	compared, diverged := compareStates(s.db, theirs.Index, theirs.Hash)
	return comparisonResponse{Diverged: diverged, Unknown: !compared}, nil
}

// levelSessionBeats is the first feature level at which a node renews its lock session by rewriting the session record.
// Level 1 uses keepalive RPCs instead, and a level 1 leader expires sessions that send none. While the cluster has a
// level 1 member, newer nodes therefore renew in both ways. They also do not expire that member's sessions, which they
// recognize by the missing Beat counter.
const levelSessionBeats = 2

// NeedsKeepAlive reports whether any member still renews its session with keepalive RPCs.
func (g storeLocks) NeedsKeepAlive() bool { return !g.s.membership.allSupportLevel(levelSessionBeats) }

// KeepAlive renews a lock session with a keepalive RPC to the leader.
func (g storeLocks) KeepAlive(ctx context.Context, session string) error {
	return g.s.rpc.callLeader(ctx, "keepalive", keepAliveRequest{session}, nil)
}

type keepAliveRequest struct {
	Session string `json:"session"`
}

// serveKeepAlive handles a keepalive RPC. It returns not_found if the session has ended.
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
