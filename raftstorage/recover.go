package raftstorage

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/lib/atomicfile"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/form"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// Recover makes this node the only voter of a new cluster, after quorum is permanently lost. It fails with the code
// conflict while there is, or could be, a leader. Every entry in this node's log becomes committed, including those
// that the lost servers never received; entries that this node never received are lost.
//
// The cluster gets a new ID, so that old members that come back are rejected; secrets stay readable. lastIndexSeen is
// the [Status.LastIndex] on which the decision was based: if the log has grown since, nothing is done. Zero skips that
// check.
func (n *Node) Recover(ctx context.Context, lastIndexSeen uint64) error {
	s, err := n.currentStore()
	if err != nil {
		return err
	}
	return s.recover(ctx, lastIndexSeen)
}

// recover implements [Node.Recover]. After checking that the cluster has really lost its quorum, it appends a raft
// configuration with only this server, and waits until a new cluster ID is committed.
func (s *store) recover(ctx context.Context, lastIndexSeen uint64) error {
	rn := s.raftNode.Load()
	if err := s.checkRecoverable(ctx, rn, lastIndexSeen); err != nil {
		return err
	}

	newClusterID := form.NewID()
	s.log().Warn("this node becomes the only voter of a new cluster; its entire log is treated as committed",
		zap.String("before", s.db.ClusterID()),
		zap.String("now", newClusterID), zap.Uint64("index", rn.raft.LastIndex()))
	if err := s.restartRaft(func() error { return s.appendRecovery(newClusterID, s.endpoint.address) }); err != nil {
		return fmt.Errorf("recover: %w", err)
	}

	s.repairs.neededReason.Store(nil) // this node's state is now the cluster's, so it needs no repair
	if err := atomicfile.Remove(s.cfg.path(repairingFile)); err != nil {
		return fmt.Errorf("recover: %w", err)
	}

	// Once this node leads, finishRecovery commits the new cluster ID.
	ctx, cancel := context.WithTimeoutCause(ctx, s.cfg.timing.proposeTimeout, errors.New("timed out"))
	defer cancel()
	if err := pollUntil(ctx, func() bool { return s.db.ClusterID() == newClusterID }); err != nil {
		return &resource.Error{
			Code:    resource.NoLeader,
			Message: "this node is the only voter now, but not yet the leader: " + err.Error(),
			Err:     err,
		}
	}
	return nil
}

// checkRecoverable returns an error unless this node is a member of a cluster that has lost its quorum, and its log
// still ends at lastIndexSeen, if that is not 0.
func (s *store) checkRecoverable(ctx context.Context, rn *raftNode, lastIndexSeen uint64) error {
	currentLeader := rn.currentLeader()
	servers := rn.servers()
	self, isMember := findServer(servers, string(s.id()))
	lastIndex := rn.raft.LastIndex()

	switch {
	case len(servers) == 0:
		return resource.Errorf(resource.Conflict, "this node has nothing to recover: it has not been in a cluster yet")
	case !isMember && s.clusterPledge.Promises().Recovering == "": // no earlier recovery is unfinished
		return resource.Errorf(resource.Conflict, "this node was removed from its cluster")
	case s.membership.gaveUpServerID():
		return resource.Errorf(resource.Conflict, "another process is server %s now", s.id())
	case currentLeader.isSelf || (self.Suffrage == raft.Voter && len(votersOf(servers)) == 1):
		return resource.Errorf(resource.Conflict, "this node is the leader, so there is nothing to recover")
	case currentLeader.known():
		return resource.Errorf(
			resource.Conflict,
			"the cluster has a leader, %s: remove the members that are lost instead",
			currentLeader.id,
		)
	case lastIndexSeen != 0 && lastIndexSeen != lastIndex:
		return resource.Errorf(
			resource.Conflict, "the log ends at %d now and not at %d: check the status again", lastIndex, lastIndexSeen,
		)
	}
	return s.checkNoLeader(ctx, servers)
}

// checkNoLeader returns an error if any member has a leader, or if a quorum of voters is running and can elect one.
func (s *store) checkNoLeader(ctx context.Context, servers []raft.Server) error {
	voters := votersOf(servers)
	infos, errs := s.membership.queryMembers(ctx, servers)

	// Count the voters that respond, and those that are running but disagree with this node about credentials.
	alive := 0
	rejecting := 0
	lastRefusal := ""
	for i, info := range infos {
		// Replaced is set if the server has given up its ID to another process.
		active := errs[i] == nil && info.Replaced == "" && !info.Removed
		if active && info.hasLiveLeader() {
			return resource.Errorf(
				resource.Conflict,
				"server %s follows the leader %s, so the cluster has quorum: fix this node's connection to it", info.ID,
				info.Leader,
			)
		}
		if servers[i].Suffrage != raft.Voter {
			continue
		}

		if active {
			alive++
		} else if refusal := peer.Refusal(errs[i]); refusal != "" { // it has failed to authenticate with this node
			rejecting++
			lastRefusal = fmt.Sprintf("server %s: %s", servers[i].ID, refusal)
		}
	}

	if len(voters) > 0 && alive >= quorum(len(voters)) {
		return resource.Errorf(
			resource.Conflict, "%d of %d voters are reachable: they have quorum and will elect a leader", alive,
			len(voters),
		)
	}
	if alive+rejecting >= quorum(len(voters)) {
		return resource.Errorf(
			resource.Conflict, "a quorum of voters is running, but cannot connect to this node; %s: "+
				"fix the configuration, or remove this node's cluster block to recover anyway", lastRefusal,
		)
	}
	return nil
}

// recoveredKey names the record which says that this cluster was recovered from the one with the given ID.
func recoveredKey(cluster string) resource.Key {
	return resource.Key{Kind: state.Setting, Name: "recovered-from-" + cluster}
}

// finishRecovery completes a pending [Node.Recover] by committing the new cluster ID. The leader's background loop
// calls it until it succeeds, even after a restart.
func (s *store) finishRecovery(ctx context.Context) error {
	ms := s.membership
	id := s.clusterPledge.Promises().Recovering
	if id == "" {
		return nil
	}

	if s.db.ClusterID() != id {
		ctx, cancel := context.WithTimeout(ctx, ms.timing.configChangeTimeout)
		defer cancel()
		cmd := state.Command{
			ClusterID: id,
			ReplaceID: true,
			// Resource versions jump past all earlier ones, which the lost servers may have assigned too.
			Anew: true,
			Ops:  []state.Op{{Key: recoveredKey(s.db.ClusterID()), Data: []byte("true")}},
		}
		if _, err := s.propose(ctx, cmd); err != nil {
			return fmt.Errorf("new id of the cluster: %w", err)
		}
	}

	// Once the recovery is finished, an outdated file would prevent a start.
	if err := s.writeClusterIDFile(); err != nil {
		return err
	}
	return s.clusterPledge.Clear()
}
