package raftstorage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// autopilot manages membership on the leader: it admits, promotes and demotes servers, records their addresses, and
// removes dead ones.
type autopilot struct {
	*membership
	changeMu sync.Mutex    // held while the raft configuration is changed
	wake     chan struct{} // wakes the loop in runAsLeader
}

// runAsLeader reconciles the cluster's members until ctx is done. It runs only on the leader.
func (a *autopilot) runAsLeader(ctx context.Context) {
	if !a.confirmOwnServerID(ctx) {
		return // another process has this server ID
	}

	a.contacts.forgetFollowers()
	defer a.contacts.forgetFollowers()

	ticker := time.NewTicker(a.timing.reconcileInterval)
	defer ticker.Stop()

	var lastDeadCheck time.Time
	for {
		if err := a.reconcile(ctx); err != nil && ctx.Err() == nil {
			a.log().Warn("autopilot failed to reconcile cluster members", zap.Error(err))
		}
		if time.Since(lastDeadCheck) >= a.timing.deadCheckInterval {
			lastDeadCheck = time.Now()
			if err := a.removeDead(ctx); err != nil && ctx.Err() == nil {
				a.log().Warn("failed to remove a dead server", zap.Error(err))
			}
		}

		select {
		case <-ctx.Done():
			return
		case <-a.wake:
		case <-ticker.C:
		}
	}
}

// runAsStandaloneLeader finishes any pending [Node.Recover] and raises the feature level (the version of the log format
// that the cluster writes), retrying until both succeed or ctx is done. A standalone node runs it instead of
// [autopilot.runAsLeader].
func (a *autopilot) runAsStandaloneLeader(ctx context.Context) {
	for pause := retryPause; ; pause = min(2*pause, maxRetryPause) {
		records, _, err := a.readMemberRecords()
		if err == nil {
			err = errors.Join(a.finishRecovery(ctx), a.raiseFeatureLevel(ctx, a.servers(), records))
		}
		if err == nil || !sleepUnlessDone(ctx, pause) {
			return
		}
		a.log().Warn("a leader task failed; retrying", zap.Error(err))
	}
}

// reconcile runs one reconciliation pass. It finishes any pending [Node.Recover], updates the member records, raises
// the feature level if possible, and promotes, demotes or replaces at most one server.
func (a *autopilot) reconcile(ctx context.Context) error {
	if err := a.finishRecovery(ctx); err != nil {
		return err
	}

	// Update the leader's own member record. upsertErr is returned only at the end, so that it does not prevent the
	// remaining steps.
	stopReason, upsertErr := a.upsertMember(ctx, a.nodeInfo())
	if stopReason != "" {
		a.giveUpServerID(stopReason)
		return nil
	}

	// Read the member records before the raft configuration. A joining server is added to the configuration before its
	// record is written. In the opposite order, we could see a record without its server and delete it as stale.
	records, _, err := a.readMemberRecords()
	if err != nil {
		return err
	}

	servers := a.servers()
	for id := range records {
		if _, member := findServer(servers, id); !member {
			if err := a.deleteRecord(ctx, id); err != nil {
				return err
			}
		}
	}

	if err := a.raiseFeatureLevel(ctx, servers, records); err != nil {
		return err
	}

	if len(servers) == 1 {
		return upsertErr // a lone server has nobody to promote or demote
	}
	return errors.Join(upsertErr, a.adjustVoters(ctx, a.collectCandidates(ctx, servers, records)))
}

// pulseValidity is how long this leader assumes that a member can reach it after the member's last pulse (periodic
// status report).
const pulseValidity = 2 * time.Minute

// collectCandidates returns the health of each server, as a candidate for promotion or demotion. It comes from the
// server's pulses (periodic status reports), or from a direct query.
func (a *autopilot) collectCandidates(
	ctx context.Context, servers []raft.Server, records map[string]memberRecord,
) []candidate {
	toQuery := a.serversToQuery(servers, records)

	// Read this leader's indexes before querying the servers. Otherwise, entries appended during the queries would make
	// the servers appear to lag.
	leaderLastIndex := a.currentRaft().LastIndex()
	leaderAppliedIndex := a.db.AppliedIndex()

	queryErrs := a.refreshContacts(ctx, toQuery)
	a.logReachability(servers, queryErrs)

	now := time.Now()
	candidates := make([]candidate, len(servers))
	for i, server := range servers {
		id := string(server.ID)
		contact := a.contacts.get(id)
		queryErr, wasQueried := queryErrs[id]

		c := candidate{
			id:             id,
			voter:          server.Suffrage == raft.Voter,
			edge:           contact.report.Edge,
			level:          contact.report.Level,
			reachProblem:   reachNotChecked,
			downtime:       contact.downtime(),
			storageProblem: contact.report.Storage,
			unreachable:    unreachableReason(queryErr, contact.sourceHostWhileSilent(), a.lastKnownAddress(server)),
			reachesLeader:  now.Sub(contact.lastStatusReportAt) < pulseValidity,
		}
		if record, ok := records[id]; ok { // a server that is joining has no record yet
			c.edge = record.Role == Edge
		}
		if !contact.followingSince.IsZero() {
			c.followingFor = max(now.Sub(contact.followingSince), 1) // never 0, which means "not following"
		}
		if wasQueried { // an older report would overstate the lag
			c.lag = leaderLastIndex - min(leaderLastIndex, contact.report.Last)
			c.applyLag = leaderAppliedIndex - min(leaderAppliedIndex, contact.report.Applied)
		}
		candidates[i] = c
	}
	return candidates
}

// serversToQuery returns the servers whose health must be asked for: this leader, and those that send no pulses, do not
// follow this leader, or are eligible for promotion.
func (a *autopilot) serversToQuery(servers []raft.Server, records map[string]memberRecord) []raft.Server {
	voters := votersOf(servers)
	down := func(s raft.Server) bool { return a.contacts.get(string(s.ID)).downtime() > 0 }
	hasVacancy := len(voters) < a.voterTarget() || slices.ContainsFunc(voters, down)

	var toQuery []raft.Server
	for _, server := range servers {
		contact := a.contacts.get(string(server.ID))
		promotable := hasVacancy && server.Suffrage != raft.Voter && records[string(server.ID)].Role != Edge
		outOfTouch := contact.followingSince.IsZero() ||
			time.Since(contact.lastStatusReportAt) > 2*a.timing.pulseInterval
		if server.ID == a.id() || promotable || outOfTouch {
			toQuery = append(toQuery, server)
		}
	}
	return toQuery
}

// refreshContacts queries the servers, and records their responses in a.contacts. It returns the error of each query,
// which may be nil, by server ID.
func (a *autopilot) refreshContacts(ctx context.Context, servers []raft.Server) map[string]error {
	infos, errs := a.queryMembers(ctx, servers)
	errByID := map[string]error{}
	for i, server := range servers {
		a.contacts.recordQuery(string(server.ID), infos[i], errs[i])
		errByID[string(server.ID)] = errs[i]
		// The responder may be an unknown server that has started a cluster of its own at the member's address.
		a.notifyIfStrayCluster(ctx, infos[i])
	}
	return errByID
}

// voterTarget returns the desired number of voters.
func (a *autopilot) voterTarget() int {
	if c := a.clusterConfig(); c != nil {
		return voterTarget(c.Expect)
	}
	return defaultVoters
}

// adjustVoters promotes, demotes or replaces at most one server, to keep the desired number of working voters. It also
// records, for the cluster's status, why the other non-voters are not promoted.
func (a *autopilot) adjustVoters(ctx context.Context, candidates []candidate) error {
	// A voter that is configured as an edge, which should never vote, is demoted first, unless the quorum needs its
	// vote.
	edgeVoter := pickDemotion(candidates)
	if edgeVoter != "" {
		if err := a.demote(ctx, edgeVoter); !errors.Is(err, errVoteNeeded) {
			return err
		}
	}

	// If there is a vacancy, check that the voters can reach each healthy spare (a non-voter that may vote).
	level := a.usedFeatureLevel()
	servers := a.servers()
	hasVacancy, downVoter := findVacancy(candidates, a.voterTarget(), a.timing.replaceVoterAfter)
	for i, c := range candidates {
		spare := !c.voter && !c.edge
		if hasVacancy && spare && c.healthProblem(level, a.timing.minSteadyContact) == "" {
			candidates[i].reachProblem = a.reachProblemOf(ctx, servers, c.id, candidates)
		}
	}

	// Pick the server to promote, and record for the status why the others are not promoted.
	promotedID, problems := pickPromotion(candidates, hasVacancy, level, a.timing.minSteadyContact)
	if edgeVoter != "" {
		problems[edgeVoter] = errVoteNeeded.Error()
	}
	maps.Copy(problems, unreachableReasons(candidates, a.id()))

	for _, server := range servers {
		a.contacts.edit(string(server.ID), func(c *contact) { c.problem = problems[string(server.ID)] })
	}

	if promotedID == "" {
		return nil
	}
	if downVoter != "" {
		return a.replaceVoter(ctx, downVoter, promotedID, servers)
	}
	return a.promote(promotedID, servers)
}

// replaceVoter promotes a spare in place of a voter that is down, which remains a member, and is a spare if it returns.
// checkedServers is as for [autopilot.promote].
func (a *autopilot) replaceVoter(ctx context.Context, downVoter, spare string, checkedServers []raft.Server) error {
	// Demote first. Neither step then needs more running voters than there are, and if the leader fails between
	// them, its successor fills the vacancy.
	err := a.demote(ctx, downVoter)
	if errors.Is(err, errVoteNeeded) {
		return nil // another voter has just failed too
	}
	if err != nil {
		return err
	}

	a.log().Warn("a spare replaces a voter that is down", zap.String("voter", downVoter), zap.String("spare", spare))
	return a.promote(spare, checkedServers)
}

// promote makes server id a voter. It does nothing if the server has changed since checkedServers, the configuration
// with which its reachability was checked.
func (a *autopilot) promote(id string, checkedServers []raft.Server) error {
	a.changeMu.Lock()
	defer a.changeMu.Unlock()

	server, ok := findServer(a.servers(), id)
	serverAsChecked, _ := findServer(checkedServers, id)
	rn := a.currentRaftNode()
	stillPromotable := ok && server == serverAsChecked && server.Suffrage != raft.Voter
	if rn == nil || !stillPromotable {
		return nil // the server was changed or removed during the reachability check
	}

	const anyPrevIndex = 0 // apply the change whatever the configuration's current index
	future := rn.raft.AddVoter(server.ID, server.Address, anyPrevIndex, a.timing.configChangeTimeout)
	if err := rn.awaitFuture(future); err != nil {
		return changeError("promote server "+id, err)
	}

	a.log().Info("server promoted to voter", zap.String("server", id), zap.String("address", string(server.Address)))
	// There may be more to adjust, so run the next pass at once.
	wake(a.wake)
	return nil
}

// errVoteNeeded is returned by [autopilot.demote] if the cluster would lose its quorum.
var errVoteNeeded = errors.New(
	"it has the role edge, but remains a voter until the other voters have a quorum without it",
)

// demote makes server id a non-voter. It is used for voters that are down, or configured never to vote (Cluster.Edge).
// If id is this leader, demote transfers leadership instead, and the next leader performs the demotion.
func (a *autopilot) demote(ctx context.Context, id string) error {
	a.changeMu.Lock()
	defer a.changeMu.Unlock()

	const force = false
	if a.checkRemovable(ctx, a.servers(), raft.Server{ID: raft.ServerID(id), Suffrage: raft.Voter}, force) != nil {
		return errVoteNeeded
	}
	if id == string(a.id()) {
		return a.transferLeadership(ctx, "") // to any healthy voter
	}

	rn := a.currentRaftNode()
	if rn == nil {
		return nil // raft is stopped or restarting
	}
	const anyPrevIndex = 0 // apply the change whatever the configuration's current index
	future := rn.raft.DemoteVoter(raft.ServerID(id), anyPrevIndex, a.timing.configChangeTimeout)
	if err := rn.awaitFuture(future); err != nil {
		return changeError("demote server "+id, err)
	}

	a.log().Info("server demoted to non-voter", zap.String("server", id))
	return nil
}

// reachRequest asks a voter whether it reaches a server.
type reachRequest struct {
	ID      string `json:"id"`
	Address string `json:"address"`
}

// serveReach checks, on behalf of the leader, that this node can reach a server.
func (ms *membership) serveReach(ctx context.Context, _ peer.Identity, in reachRequest) (any, error) {
	info, err := ms.queryServer(ctx, in.Address)
	switch {
	case err != nil:
		return nil, resource.Errorf(resource.Conflict, "%v", err)
	case info.ID != in.ID:
		return nil, resource.Errorf(resource.Conflict, "server %s responds at %s", info.ID, in.Address)
	}
	return struct{}{}, nil
}

// checkReachFrom asks a member, possibly this node, to check that it can connect to the server named in the request.
func (a *autopilot) checkReachFrom(ctx context.Context, from raft.Server, in reachRequest) error {
	if from.ID == a.id() {
		_, err := a.serveReach(ctx, peer.Identity{}, in)
		return err
	}
	return a.callPeer(ctx, a.lastKnownAddress(from), "reach", in, nil)
}

// reachProblemOf asks every voter to connect to the given server at its configured address. It returns a description of
// the first failure, or "" if all succeed. Voters that are down are skipped, because a new voter is then needed most.
func (a *autopilot) reachProblemOf(
	ctx context.Context, servers []raft.Server, id string, candidates []candidate,
) string {
	target, ok := findServer(servers, id)
	if !ok {
		return reachNotChecked
	}

	ctx, cancel := context.WithTimeout(ctx, 3*a.timing.queryTimeout)
	defer cancel()

	problems := make([]string, len(candidates))
	var wg sync.WaitGroup
	for i, c := range candidates {
		if !c.voter || !a.contacts.get(c.id).silentSince.IsZero() {
			continue // not a voter, or down
		}

		voter, _ := findServer(servers, c.id)
		wg.Go(func() {
			in := reachRequest{ID: id, Address: string(target.Address)}
			if err := a.checkReachFrom(ctx, voter, in); err != nil {
				problems[i] = fmt.Sprintf("voter %s cannot reach it at %s: %v", c.id, in.Address, err)
			}
		})
	}

	wg.Wait()
	return cmp.Or(problems...) // the first that is not empty
}

// raiseFeatureLevel raises the feature level to the highest that all members support. It is never lowered, because
// entries written at that level remain.
func (a *autopilot) raiseFeatureLevel(
	ctx context.Context,
	servers []raft.Server,
	records map[string]memberRecord,
) error {
	stored, err := a.db.ClusterLevel()
	if err != nil {
		return err
	}

	// The record of a member that has never returned may name a level below the base. The base is stored all the same,
	// or a node of the previous release would take the cluster for an older one.
	common := max(a.commonFeatureLevel(servers, records), state.BaseLevel)
	if common <= stored {
		return nil
	}

	op, err := featureLevelOp(common)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, a.timing.configChangeTimeout)
	defer cancel()
	if _, err := a.propose(ctx, state.Command{Ops: []state.Op{op}}); err != nil {
		return fmt.Errorf("raise cluster feature level: %w", err)
	}

	a.log().Info("cluster feature level raised: all members support the newer format", zap.Int("level", common))
	return nil
}
