package raftstorage

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// A pulse is the nodeInfo that a member sends to the leader every 2 s; see [contact]. Without a leader, the pulse goes
// to all members and to the join list. This lets servers find each other even if every address has changed and no
// configuration change can be committed.

// methodPulse is the RPC name of the pulse.
const methodPulse = "announce"

// pulseResponse is the response to a pulse, a member's periodic status report. The embedded nodeInfo describes the
// responder.
type pulseResponse struct {
	nodeInfo
	// Known holds the responder's last known addresses of other servers.
	Known map[string]lastKnownAddress `json:"known,omitempty"`
	// Recovered is true if the responder's cluster was made from the caller's, by [Node.Recover].
	Recovered bool `json:"recovered,omitempty"`
	// Restored is true if the backup that the responder's cluster restored last is of the caller's cluster.
	Restored bool `json:"restored,omitempty"`
	// Decided is true if the responder could determine the caller's membership, which usually only the leader can.
	// Otherwise the caller ignores the fields below.
	Decided bool `json:"decided,omitempty"`
	// Gone is true if the caller is not a member.
	Gone bool `json:"gone,omitempty"`
	// ReplacedBy says why the calling process must stop using its server ID, or is "".
	ReplacedBy string `json:"replaced_by,omitempty"`
	// Compared is true if the leader could compare the caller's state with its own. Diverged says why the caller's
	// files must be replaced, or is "". It takes precedence over ReplacedBy.
	Compared bool   `json:"compared,omitempty"`
	Diverged string `json:"diverged,omitempty"`
	// JobTime is the leader's [Node.JobTime]. Other responders leave it zero.
	JobTime time.Time `json:"job_time,omitzero"`

	dialed string // the address that the pulse was sent to
}

// sendPulses sends this server's status, a pulse, to the leader. If there is no leader, or this server is the only
// member, the status goes to all known addresses, including those learned from the responses.
func (ms *membership) sendPulses(ctx context.Context) {
	leader, _ := ms.leadership.get()
	switch {
	case leader.isSelf && len(ms.servers()) > 1:
		return // the leader receives pulses and sends none
	case leader.known() && !leader.isSelf:
		leaderAddress := ms.addresses.LatestOr(leader.id, raft.ServerAddress(leader.address))
		ms.sendPulseTo(ctx, []string{string(leaderAddress)})
	default:
		ms.sendPulsesToAll(ctx)
	}
}

// sendPulsesToAll sends this server's status once to each address at which a member may be.
func (ms *membership) sendPulsesToAll(ctx context.Context) {
	// skip has the addresses that belong to no peer, or have been tried.
	skip := []string{"", ms.advertisedAddress(), string(standaloneAddress)}
	var joinAddresses []string
	if c := ms.clusterConfig(); c != nil {
		joinAddresses, _ = resolveJoin(ctx, ms.resolver, c.Join) // partial results are enough
	}

	// Each round's responses may reveal more addresses.
	const maxRounds = 3
	for range maxRounds {
		addresses := ms.memberAddresses(joinAddresses)
		addresses = slices.DeleteFunc(addresses, func(a string) bool { return slices.Contains(skip, a) })
		if len(addresses) == 0 {
			return
		}
		skip = append(skip, addresses...)
		ms.sendPulseTo(ctx, addresses)
	}
}

// memberAddresses returns every address at which a member may be, without duplicates. It combines listed (the resolved
// join list) with the addresses from status reports, the raft configuration and the member records.
func (ms *membership) memberAddresses(listed []string) []string {
	addresses := slices.Clone(listed)
	for _, server := range ms.servers() {
		if server.ID != ms.id() {
			addresses = append(addresses, ms.lastKnownAddress(server), string(server.Address))
		}
	}

	records, _, _ := ms.readMemberRecords() // on error there are just fewer addresses
	for id, r := range records {
		if id != string(ms.id()) {
			addresses = append(addresses, r.Address)
		}
	}

	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// sendPulseTo sends this server's status to the addresses concurrently, and processes the responses.
func (ms *membership) sendPulseTo(ctx context.Context, addresses []string) {
	status := ms.nodeInfo()
	// A pulse that fails is recorded with the term of the leader that did not get it. Without a leader, the term stays
	// 0; see [contact.failedTerm].
	var term uint64
	if status.Leader != "" {
		term = ms.currentRaft().CurrentTerm()
	}

	responses := make(chan pulseResponse, len(addresses))
	for _, address := range addresses {
		go func() {
			ctx, cancel := context.WithTimeout(ctx, ms.timing.queryTimeout)
			defer cancel()
			var res pulseResponse
			err := ms.callPeer(ctx, address, methodPulse, status, &res)
			if err != nil {
				res = pulseResponse{}
			}
			ms.recordPulseResult(address, term, err)
			res.dialed = address
			responses <- res
		}()
	}

	for range addresses {
		ms.handlePulseResponse(ctx, <-responses)
	}
}

// handlePulseResponse processes a peer's response to this server's status report. It records the addresses that the
// peer knows, and reacts if this server was removed, has lost its ID to another process, or has diverged from the
// leader's state.
func (ms *membership) handlePulseResponse(ctx context.Context, res pulseResponse) {
	if res.ID == "" {
		return // the pulse failed
	}

	ms.recordPeerCluster(res.nodeInfo)
	if res.Cluster != ms.db.ClusterID() {
		ms.handleOtherCluster(ctx, res)
		return
	}

	ms.recordProblemFromLeader(res.nodeInfo)
	ms.leadership.recordLeaderApplied(res.nodeInfo)
	now := time.Now()
	ms.recordContacts(res, now)

	// The rest applies only if the peer could decide on this server's membership. A repair, which replaces this
	// server's data with the leader's, takes precedence.
	switch {
	case !res.Decided:
	case res.Diverged != "" && ms.db.HaltErr() == nil:
		ms.startRepair(res.Diverged, res.nodeInfo)
	case res.ReplacedBy == "" && ms.divergenceReason() != "":
		// Resume a repair. Its earlier attempt may have removed this server already.
		ms.startRepair(ms.divergenceReason(), res.nodeInfo)
	default:
		ms.applyMembershipDecision(res, now)
	}
}

// handleOtherCluster processes the response to a pulse from a server of another cluster.
func (ms *membership) handleOtherCluster(ctx context.Context, res pulseResponse) {
	ms.notifyIfStrayCluster(ctx, res.nodeInfo)
	ms.joinOtherClusterIfEmpty(res.nodeInfo)
	// The responder's cluster succeeds ours: it was recovered from it, or restored from its backup.
	if res.Recovered || (res.Restored && ms.joinListIncludes(ctx, res.dialed)) {
		ms.moveEdgeToRecoveredCluster(ctx, res.nodeInfo)
	}
}

// recordContacts records what a response, received at now, says about the responder and the other servers.
func (ms *membership) recordContacts(res pulseResponse, now time.Time) {
	for id, known := range res.Known {
		age := time.Duration(known.Age) * time.Millisecond
		ms.contacts.recordAddress(id, known.Address, now.Add(-age))
		// Remember each server's applied index. If this node becomes leader, it needs the index to detect a server that
		// restarts on a stale data directory; see [appliedByProcess].
		ms.contacts.edit(id, func(c *contact) { c.applied = c.applied.withProcess(known.Nonce, known.Applied) })
	}

	// Only a leader sends JobTime, the clock by which scheduled jobs run.
	if !res.JobTime.IsZero() {
		ms.contacts.edit(res.ID, func(c *contact) { c.jobTime = clockReading{reported: res.JobTime, arrived: now} })
	}
	ms.contacts.recordReport(res.nodeInfo)
	ms.contacts.recordAddress(res.ID, res.Address, now)
}

// applyMembershipDecision acts on what a pulse response, received at now, says about this server: whether it is still a
// member, and whether this process may go on using its server ID.
func (ms *membership) applyMembershipDecision(res pulseResponse, now time.Time) {
	config := ms.clusterConfig()
	before := ms.recordDecision(res, now, config != nil && config.Edge)

	switch {
	case res.Gone && !before.confirmed && config != nil && config.LeaveOnExit:
		// No leader has confirmed this process yet, so the server left at its last shutdown, or was removed as dead.
		ms.rejoinAfterLeave(res.nodeInfo)
	case res.Gone && !before.removed:
		ms.log().Warn(
			"this server was removed from its cluster; serving its last known state",
			zap.String("cluster", res.Cluster),
		)
	case res.ReplacedBy != "":
		ms.giveUpServerID(res.ReplacedBy)
	}
}

// memberStanding is a copy of the fields of [membership] that a leader's decision updates.
type memberStanding struct{ removed, confirmed bool }

// recordDecision stores the decision in a pulse response that was received at now, and returns this server's standing
// before it. isEdge says that this server is configured not to vote.
func (ms *membership) recordDecision(res pulseResponse, now time.Time, isEdge bool) memberStanding {
	ms.mu.Lock()
	defer ms.mu.Unlock()

	// An edge that was cut off for long may have been removed as dead, so its membership counts as unconfirmed, and it
	// rejoins as after a restart. Round(0) selects the wall clock, which also counts the time that a machine was
	// suspended.
	sinceLastDecision := now.Round(0).Sub(ms.decidedAt)
	if isEdge && !ms.removed && sinceLastDecision > ms.timing.removeEphemeralAfter/2 {
		ms.confirmed = false
	}

	before := memberStanding{removed: ms.removed, confirmed: ms.confirmed}
	ms.decidedAt = now
	ms.removed = res.Gone
	ms.confirmed = ms.confirmed || !res.Gone
	return before
}

// rejoinAfterLeave rejoins the cluster that this server left at its last shutdown, or that removed it as dead.
func (ms *membership) rejoinAfterLeave(leader nodeInfo) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*ms.timing.configChangeTimeout)
	defer cancel()
	if err := ms.requestJoin(ctx, leader); err != nil {
		ms.log().Warn("this server is no longer in its cluster and has not been readmitted yet", zap.Error(err))
		return
	}
	wake(ms.wakeMaintenance)
}

// giveUpServerID permanently stops raft and closes the cluster port, because another process has this server ID, or
// because a repair has failed for good.
func (ms *membership) giveUpServerID(why string) {
	ms.mu.Lock()
	first := ms.replacedReason == ""
	ms.replacedReason = why
	ms.mu.Unlock()

	if first {
		ms.log().Error(
			"this node is no longer a member and is read-only; serving its last known state", zap.String("reason", why),
		)
		ms.runInBackground(ms.stopRaftForGood)
	}
}

// servePulse handles another server's periodic status report. Any member responds with its own status and the addresses
// that it knows. The leader also decides whether the sender is still a member, may use its server ID and has the right
// data, and updates the sender's member record if its details have changed.
func (ms *membership) servePulse(ctx context.Context, from peer.Identity, r *http.Request) (any, error) {
	var caller nodeInfo
	if err := decodeRequest(r, &caller); err != nil {
		return nil, err
	}
	if from.ServerID != caller.ID {
		return nil, resource.Errorf(resource.Unauthorized, "server %s claims to be server %s", from.ServerID, caller.ID)
	}

	res := pulseResponse{nodeInfo: ms.nodeInfo()}
	// A caller from another cluster gets this server's status, and whether this cluster was recovered or restored from
	// its own.
	if callerCluster := r.Header.Get(headerCluster); callerCluster == "" || callerCluster != ms.db.ClusterID() {
		_, res.Recovered, _ = ms.db.Get(recoveredKey(callerCluster)) // on error, the next pulse tries again
		lastRestore, found, _ := ms.db.LastRestore()
		res.Restored = found && lastRestore.ClusterID == callerCluster
		// The sender detects the mismatch from the cluster ID in the response.
		return res, nil
	}

	res.Known = ms.addressesToShare()
	records, _, err := ms.readMemberRecords()
	if err != nil {
		return nil, err
	}

	// Each process has a nonce, a random ID. Before lists those of the earlier processes with the caller's server ID.
	// If one of them is still running, the data directory was copied.
	if slices.Contains(records[caller.ID].Before, caller.Nonce) {
		res.Decided = true
		res.ReplacedBy = copiedDirMessage(caller.ID)
		return res, nil
	}

	// Only the leader can decide anything else.
	if !ms.isSettledLeader() {
		if !ms.isFromUnrecordedProcess(records[caller.ID], caller) {
			ms.contacts.recordPulse(caller)
		}
		return res, nil
	}

	return ms.decideAsLeader(ctx, res, caller, records[caller.ID]), nil
}

// addressesToShare returns the last known addresses of other servers. It leaves out former members that have long been
// silent. Otherwise, each leader would pass on to the next all the servers that an autoscaler has ever started.
func (ms *membership) addressesToShare() map[string]lastKnownAddress {
	addresses := ms.contacts.knownAddresses()
	servers := ms.servers()
	maps.DeleteFunc(addresses, func(id string, known lastKnownAddress) bool {
		_, member := findServer(servers, id)
		return !member && known.Age > ms.timing.removeEphemeralAfter.Milliseconds()
	})
	return addresses
}

// decideAsLeader completes res, the response to the pulse of caller, with the leader's decision: whether the caller is
// still a member, may use its server ID, and has the right data. record is the caller's member record, which it updates
// if necessary. If that fails, res stays undecided.
func (ms *membership) decideAsLeader(
	ctx context.Context, res pulseResponse, caller nodeInfo, record memberRecord,
) pulseResponse {
	res.JobTime = ms.jobTime()
	if _, member := findServer(ms.servers(), caller.ID); !member {
		res.Decided = true
		res.Gone = true
		return res
	}

	// Look for another process with this ID before the checks that order a repair, because repairing a copy would
	// remove the original from the cluster.
	if why := ms.duplicateIDReason(ctx, caller, record); why != "" {
		res.Decided = true
		res.ReplacedBy = why
		return res
	}

	if why := ms.currentRaftNode().confirmConflict(ctx, caller); why != "" {
		res.Decided = true
		res.Diverged = why
		return res
	}

	stopReason, err := ms.autopilot.upsertMember(ctx, caller)
	if err != nil {
		ms.log().Warn("failed to record a member", zap.String("member", caller.ID), zap.Error(err))
		return res
	}

	res.Decided = true
	res.ReplacedBy = stopReason
	switch {
	case stopReason == "":
		res.Compared, res.Diverged = compareStates(ms.db, caller.Applied, caller.Hash)
	case stopReason != copiedDirMessage(caller.ID): // upsertMember's only other reason to stop
		res.Diverged = "its data directory is older than what this server has acknowledged"
	}
	return res
}
