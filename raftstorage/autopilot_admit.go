package raftstorage

import (
	"context"
	"errors"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// serveJoin adds the calling server to this cluster. from is the caller's authenticated identity, and joiner is what it
// says about itself. The server starts as a non-voter, so that it cannot affect quorum if it turns out to be faulty.
func (a *autopilot) serveJoin(ctx context.Context, from peer.Identity, joiner nodeInfo) (any, error) {
	if err := a.checkJoinRequest(from, joiner); err != nil {
		return nil, err
	}

	records, _, err := a.readMemberRecords()
	if err != nil {
		return nil, err
	}
	if why := a.duplicateIDReason(ctx, joiner, records[joiner.ID]); why != "" {
		return nil, resource.Errorf(resource.Conflict, "%s", why)
	}

	if err := a.admit(ctx, joiner); err != nil {
		return nil, err
	}

	// A stopReason means that the server must stop using its ID, for example because its data is a stale copy.
	stopReason, err := a.upsertMember(ctx, joiner)
	if err == nil && stopReason != "" {
		err = resource.Errorf(resource.Conflict, "%s", stopReason)
	}
	wake(a.wake) // make the autopilot's loop look at the new member
	return struct{}{}, err
}

// checkJoinRequest returns an error if this node cannot admit servers now, or if the joiner's identity, cluster,
// feature level or address rules it out.
func (a *autopilot) checkJoinRequest(from peer.Identity, joiner nodeInfo) error {
	cluster := a.db.ClusterID()
	switch {
	// During Node.Recover, boundClusterID returns the new cluster ID while a.db still has the old one. Reject joins
	// until the new ID is committed.
	case !a.isSettledLeader() || cluster != a.boundClusterID():
		return notLeader()
	case from.ServerID != joiner.ID:
		return resource.Errorf(
			resource.Unauthorized, "server %s sent a request on behalf of server %s", from.ServerID, joiner.ID,
		)
	case cluster == "" || joiner.Cluster != cluster:
		return resource.Errorf(
			resource.Conflict,
			"this is cluster %s, but server %s wants to join cluster %s",
			cluster, joiner.ID, joiner.Cluster,
		)
	case a.strayClusterReason() != "":
		// This node has itself started a new cluster at the address of a member of an existing one.
		return resource.Errorf(resource.Conflict, "server %s has started a second cluster: see its status", a.id())
	case joiner.Level < a.usedFeatureLevel():
		// The feature level is the version of the log format. The server could not read what this cluster writes.
		return resource.Errorf(
			resource.Conflict,
			"server %s supports feature level %d and cluster %s uses level %d: upgrade it",
			joiner.ID, joiner.Level, cluster, a.usedFeatureLevel(),
		)
	}
	return checkAdvertised(joiner.Address)
}

// checkAdvertised returns an error if a joining server's address is not one that other servers can dial.
func checkAdvertised(address string) error {
	if _, _, err := splitAddress(address); err != nil {
		return resource.Errorf(
			resource.BadRequest, "the address %q of the server cannot be reached: %v (option advertise)", address, err,
		)
	}
	return nil
}

// admit adds a server to the raft configuration unless it is already there. A member that is listed at the same address
// is first moved or removed: see [autopilot.freeAddressFor].
func (a *autopilot) admit(ctx context.Context, joiner nodeInfo) error {
	a.changeMu.Lock()
	defer a.changeMu.Unlock()

	servers := a.servers()
	if _, ok := findServer(servers, joiner.ID); ok {
		return nil // already a member; upsertMember handles address changes
	}

	for _, other := range servers {
		// other.Address is the address in the raft configuration, which may be older than the last known one.
		if a.lastKnownAddress(other) != joiner.Address && string(other.Address) != joiner.Address {
			continue
		}
		if err := a.freeAddressFor(ctx, joiner, other); err != nil {
			return err
		}
	}

	rn := a.currentRaftNode()
	if rn == nil {
		return notLeader()
	}
	const anyPrevIndex = 0 // the change does not depend on the current configuration
	added := rn.raft.AddNonvoter(
		raft.ServerID(joiner.ID), raft.ServerAddress(joiner.Address), anyPrevIndex, a.timing.configChangeTimeout,
	)
	if err := rn.awaitFuture(added); err != nil {
		return changeError("add server "+joiner.ID, err)
	}

	a.log().Info(
		"server joined the cluster", zap.String("server", joiner.ID), zap.String("name", joiner.Name),
		zap.String("address", joiner.Address),
	)
	return nil
}

// freeAddressFor resolves the conflict between a joining server and other, a member that is listed at its address. It
// checks which server responds there. If the joiner does, the member has either moved, or lost its data and returned
// with a new ID, in which case the old ID is removed. If there is no response, the join is rejected, because the member
// may only be restarting. The caller holds a.changeMu.
func (a *autopilot) freeAddressFor(ctx context.Context, joiner nodeInfo, other raft.Server) error {
	if other.ID == a.id() {
		return resource.Errorf(
			resource.Conflict, "server %s advertises the address %s of server %s: set advertise", joiner.ID,
			joiner.Address, other.ID,
		)
	}

	responder, err := a.queryServer(ctx, joiner.Address)
	if err != nil {
		return resource.Errorf(
			resource.Conflict,
			"server %s advertises the address %s of server %s, which does not respond there: remove that "+
				"one first if it is gone (dgate-cli cluster remove %s), or set advertise",
			joiner.ID, joiner.Address, other.ID, other.ID,
		)
	}
	if responder.ID != joiner.ID {
		return resource.Errorf(
			resource.Conflict, "server %s advertises the address %s, where server %s responds: set advertise",
			joiner.ID, joiner.Address, responder.ID,
		)
	}
	if a.lastKnownAddress(other) != joiner.Address { // other has moved, but raft still lists its old address
		return a.moveServer(string(other.ID), a.lastKnownAddress(other))
	}

	a.log().Warn(
		"a server was replaced by another one at its address", zap.String("gone", string(other.ID)),
		zap.String("new", joiner.ID), zap.String("address", joiner.Address),
	)
	return a.removeServer(ctx, string(other.ID))
}

// removeServer removes a server from the configuration and deletes its record. The caller holds a.changeMu.
func (a *autopilot) removeServer(ctx context.Context, id string) error {
	rn := a.currentRaftNode()
	if rn == nil {
		return notLeader()
	}
	const anyPrevIndex = 0
	removed := rn.raft.RemoveServer(raft.ServerID(id), anyPrevIndex, a.timing.configChangeTimeout)
	if err := rn.awaitFuture(removed); err != nil {
		return changeError("remove server "+id, err)
	}
	return a.deleteRecord(ctx, id)
}

// deleteRecord deletes a server's member record.
func (a *autopilot) deleteRecord(ctx context.Context, id string) error {
	a.contacts.forget(id)

	records, versions, err := a.readMemberRecords()
	if _, known := records[id]; !known || err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, a.timing.configChangeTimeout)
	defer cancel()
	_, err = a.propose(ctx, state.Command{
		Ops: []state.Op{state.Delete(memberKey(id), state.Condition{Mode: state.AtVersion, Version: versions[id]})},
	})
	if resource.CodeOf(err) == resource.PreconditionFailed {
		return nil // the record changed concurrently; the next reconciliation pass retries
	}
	return err
}

// changeError wraps the error of a raft configuration change. The code is no_leader if the change never reached the
// log, and otherwise outcome_unknown. The caller can retry in both cases.
func changeError(action string, err error) error {
	if neverApplied(err) {
		return &resource.Error{
			Code: resource.NoLeader, Message: errNotLeader.Error(), Err: errors.Join(errNotLeader, err),
		}
	}
	return &resource.Error{Code: resource.OutcomeUnknown, Message: action + ": " + err.Error(), Err: err}
}
