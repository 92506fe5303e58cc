package raftstorage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// Rejoined returns nil if a rolling restart may continue with the next node. This node must have applied all committed
// entries, and must be a voter if the cluster needs its vote. Rejoined also returns nil if neither this node nor any
// peer can write, for example because there is no quorum or all disks are full.
func (n *Node) Rejoined(ctx context.Context) error {
	s, err := n.currentStore()
	if err != nil {
		return err
	}
	ms := s.membership
	config := s.clusterConfig()
	readOnlyErr := s.checkWritable()
	leader, _ := s.leadership.get()
	switch {
	case s.isSoleVoter(raft.Configuration{Servers: ms.servers()}):
		return nil
	case config == nil: // no cluster is configured
		return errors.New(cmp.Or(ms.isolationReason(), "this node is not the leader yet"))
	case !leader.known() || readOnlyErr != nil:
		// This node cannot write. That holds up the rolling restart only if its peers may be able to.
		if err := ms.checkNoPeerHasLeader(ctx, config.Join); err != nil {
			return cmp.Or(readOnlyErr, err)
		}
		return nil
	}

	if err := s.awaitLeaderCommits(ctx); err != nil {
		return fmt.Errorf("this node has not caught up with the leader: %w", err)
	}
	if config.Edge {
		return nil
	}
	return ms.checkPromoted(ctx)
}

// checkPromoted returns an error if this server is a non-voter that the cluster may need as a voter.
func (ms *membership) checkPromoted(ctx context.Context) error {
	voters := votersOf(ms.servers())
	if _, isVoter := findServer(voters, string(ms.id())); isVoter {
		return nil
	}

	// A spare is a healthy non-voter that the leader does not need as a voter at present. The leader's report decides
	// that, not the local Cluster.Expect. During a scale-up, the local value can exceed the leader's, so relying on it
	// would mean waiting for a promotion that never comes.
	ms.mu.Lock()
	isSpare := ms.problemReportedByLeader == adminapi.SpareProblem(len(voters))
	ms.mu.Unlock()
	if !isSpare {
		return errors.New("this node has not been promoted to voter yet")
	}

	// The leader takes several seconds to notice that a voter has stopped. That is long enough for a rolling restart to
	// stop a second one, so ask the voters directly. A voter that is finishing its last requests still responds, but
	// will soon be down too.
	infos, errs := ms.queryMembers(ctx, voters)
	for i, err := range errs {
		if err != nil {
			return fmt.Errorf(
				"this node is a spare, and waits for voter %s to respond or be replaced: %w",
				voters[i].ID,
				err,
			)
		}
		if infos[i].Exiting {
			return fmt.Errorf(
				"this node is a spare, and voter %s is shutting down: it must return or be replaced", voters[i].ID,
			)
		}
	}

	return nil
}

// checkNoPeerHasLeader is called when this node has no leader or cannot write. It queries the members and the addresses
// in join, and returns an error if they may have a working cluster without this node.
func (ms *membership) checkNoPeerHasLeader(ctx context.Context, join []string) error {
	resolveCtx, cancel := context.WithTimeout(ctx, ms.timing.queryTimeout/2)
	defer cancel()
	joinAddresses, _ := resolveJoin(resolveCtx, ms.resolver, join) // partial results are enough
	addresses := slices.DeleteFunc(
		ms.memberAddresses(joinAddresses),
		func(a string) bool { return a == ms.advertisedAddress() },
	)
	infos, errs := ms.queryAll(ctx, addresses)

	var responded bool
	var authErr error
	for i, info := range infos {
		authProblem := peer.Refusal(errs[i])
		switch {
		case authProblem != "":
			authErr = fmt.Errorf("%s: %s", addresses[i], authProblem)
		case errs[i] != nil || info.ID == string(ms.id()): // down, or this node itself
		case info.Leader != "" && info.Storage == "": // a leader, and no storage error
			return fmt.Errorf("%s has a leader, which this node does not follow yet", addresses[i])
		default:
			responded = true // it has no leader, or cannot write either
		}
	}

	switch {
	case responded:
		return nil
	case authErr == nil && time.Since(ms.started) < ms.timing.peerWait:
		return errors.New("no other node has responded yet")
	}
	return authErr // nil if all peers are simply down
}
