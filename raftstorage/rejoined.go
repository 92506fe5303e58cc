package raftstorage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// Rejoined returns nil if a rolling restart may continue past this node: it has applied all committed entries, and
// votes if the cluster needs that. It also returns nil if no peer has a leader either, as after a loss of quorum.
func (n *Node) Rejoined(ctx context.Context) error {
	s, err := n.current()
	if err != nil {
		return err
	}
	if err := s.writable(); err != nil {
		return err
	}
	ms, c := s.membership, s.clusterConfig()
	switch l, _ := s.leading.get(); {
	case ms.leads():
		return nil
	case c == nil:
		return errors.New(cmp.Or(ms.lonely(), "this node is not the leader yet"))
	case !l.known():
		return ms.checkLeaderless(ctx, c.Join)
	}
	if err := s.catchUp(ctx); err != nil {
		return fmt.Errorf("this node has not caught up with the leader: %w", err)
	}
	servers := ms.servers()
	if self, _ := findServer(servers, string(s.id())); !c.Edge && self.Suffrage != raft.Voter && len(votersOf(servers)) < voterTarget(c.Expect) {
		return errors.New("this node has not been promoted to voter yet")
	}
	return nil
}

// checkLeaderless returns nil unless there is a sign that the cluster works without this node.
func (ms *membership) checkLeaderless(ctx context.Context, join []string) error {
	resolving, cancel := context.WithTimeout(ctx, ms.timing.ask/2)
	defer cancel()
	listed, _ := resolveJoin(resolving, ms.finder, join) // partial results are enough
	addresses := slices.DeleteFunc(ms.places(listed), func(a string) bool { return a == ms.advertised() })
	infos, errs := ms.askAll(ctx, addresses)
	var responded bool
	var rejected error
	for i, g := range infos {
		switch why := peer.Refusal(errs[i]); {
		case why != "":
			rejected = fmt.Errorf("%s: %s", addresses[i], why)
		case errs[i] != nil || g.ID == string(ms.id()):
		case g.Leader != "":
			return fmt.Errorf("%s has a leader, which this node does not follow yet", addresses[i])
		default:
			responded = true
		}
	}
	switch {
	case responded:
		return nil
	case rejected == nil && time.Since(ms.started) < ms.timing.alone:
		return errors.New("no other node has responded yet")
	}
	return rejected
}
