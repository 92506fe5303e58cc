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
	changing sync.Mutex    // held while the raft configuration is changed
	wake     chan struct{} // wakes the loop in autopilot.lead
}

// lead reconciles the cluster's members until ctx is done. It runs only on the leader.
func (a *autopilot) lead(ctx context.Context) {
	if !a.ownsID(ctx) {
		return
	}
	a.contacts.forgetFollowers()
	defer a.contacts.forgetFollowers()
	ticker := time.NewTicker(a.timing.lead)
	defer ticker.Stop()
	var lastAutopilot time.Time
	for {
		if err := a.leadOnce(ctx); err != nil && ctx.Err() == nil {
			a.log().Warn("autopilot failed to reconcile cluster members", zap.Error(err))
		}
		if time.Since(lastAutopilot) >= a.timing.autopilot {
			lastAutopilot = time.Now()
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

// leadAlone finishes any pending [Node.Recover] and raises the feature level, retrying until both succeed or ctx is
// done. A standalone node runs it instead of [autopilot.lead].
func (a *autopilot) leadAlone(ctx context.Context) {
	for pause := retryPause; ; pause = min(2*pause, maxRetryPause) {
		records, _, err := a.records()
		if err == nil {
			err = errors.Join(a.finishRecovery(ctx), a.raiseLevel(ctx, a.servers(), records))
		}
		if err == nil || !sleep(ctx, pause) {
			return
		}
		a.log().Warn("a leader task failed; retrying", zap.Error(err))
	}
}

// leadOnce runs one reconciliation pass. It finishes any pending [Node.Recover], updates the member records, raises the
// feature level if possible, and promotes, demotes or replaces at most one server.
func (a *autopilot) leadOnce(ctx context.Context) error {
	if err := a.finishRecovery(ctx); err != nil {
		return err
	}
	// Update the leader's own member record. upsertErr is returned only at the end, so that it does not prevent the
	// remaining steps.
	replaced, upsertErr := a.upsert(ctx, a.nodeInfo())
	if replaced != "" {
		a.supersede(replaced)
		return nil
	}
	// Read the member records before the raft configuration. A joining server is added to the configuration before its
	// record is written. In the opposite order, we could see a record without its server and delete it as stale.
	records, _, err := a.records()
	if err != nil {
		return err
	}
	servers := a.servers()
	for id := range records {
		if _, member := findServer(servers, id); !member {
			if err := a.forget(ctx, id); err != nil {
				return err
			}
		}
	}
	if err := a.raiseLevel(ctx, servers, records); err != nil {
		return err
	}
	if len(servers) == 1 {
		return upsertErr
	}
	return errors.Join(upsertErr, a.promote(ctx, a.look(ctx, servers, records)))
}

// pulseValidity is how long this leader assumes that a member can reach it after the member's last pulse (periodic
// status report). It must allow for members at feature level 1, which send a pulse only every 30 s.
const pulseValidity = 2 * time.Minute

// look collects the health of each server from its pulses (periodic status reports). A server is queried directly if it
// sends no pulses, does not follow this leader, or is eligible for promotion.
func (a *autopilot) look(ctx context.Context, servers []raft.Server, records map[string]memberRecord) []candidate {
	var asked []raft.Server
	voters := votersOf(servers)
	down := func(s raft.Server) bool { return a.contacts.of(string(s.ID)).downtime() > 0 }
	places := len(voters) < a.voterTarget() || slices.ContainsFunc(voters, down)
	for _, server := range servers {
		c := a.contacts.of(string(server.ID))
		willing := places && server.Suffrage != raft.Voter && records[string(server.ID)].Role != Edge
		outOfTouch := c.follows.IsZero() || time.Since(c.called) > 2*a.timing.pulse
		if server.ID == a.id() || willing || outOfTouch {
			asked = append(asked, server)
		}
	}
	// Read this leader's indexes before querying the servers. Otherwise, entries appended during the queries would make
	// the servers appear to lag.
	last := a.raftNow().LastIndex()
	applied := a.db.Applied()
	infos, errs := a.askMembers(ctx, asked)
	problems := map[string]error{}
	for i, server := range asked {
		a.contacts.answer(string(server.ID), infos[i], errs[i])
		problems[string(server.ID)] = errs[i]
		a.notifyStray(ctx, infos[i])
	}
	a.logReachability(servers, problems)
	now := time.Now()
	candidates := make([]candidate, len(servers))
	for i, server := range servers {
		id := string(server.ID)
		known := a.contacts.of(id)
		edge := known.said.Edge // a server that is joining has no record yet
		if record, ok := records[id]; ok {
			edge = record.Role == Edge
		}
		c := candidate{
			id: id, voter: server.Suffrage == raft.Voter, edge: edge, level: known.said.Level,
			reach: notAsked, downtime: known.downtime(),
			storage: known.said.Storage, apart: apart(problems[id], known.calledFrom(), a.whereIs(server)),
			dialled: now.Sub(known.called) < pulseValidity,
		}
		if !known.follows.IsZero() {
			c.contact = max(now.Sub(known.follows), 1)
		}
		// Compute the lag only for servers that were queried just now. An older report would overstate it.
		if _, fresh := problems[id]; fresh {
			c.lag = last - min(last, known.said.Last)
			c.behind = applied - min(applied, known.said.Applied)
		}
		candidates[i] = c
	}
	return candidates
}

// voterTarget returns the desired number of voters.
func (a *autopilot) voterTarget() int {
	if c := a.clusterConfig(); c != nil {
		return voterTarget(c.Expect)
	}
	return usualVoters
}

// promote promotes, demotes or replaces at most one server.
func (a *autopilot) promote(ctx context.Context, candidates []candidate) error {
	edge := demotion(candidates)
	if edge != "" {
		if err := a.demote(ctx, edge); !errors.Is(err, errVoteNeeded) {
			return err
		}
	}
	level := a.usedLevel()
	servers := a.servers()
	open, replaced := vacancy(candidates, a.voterTarget(), a.timing.replace)
	for i, c := range candidates {
		spare := !c.voter && !c.edge
		if open && spare && c.healthProblem(level, a.timing.steady) == "" {
			candidates[i].reach = a.reached(ctx, servers, c.id, candidates)
		}
	}
	next, problems := promotion(candidates, open, level, a.timing.steady)
	if edge != "" {
		problems[edge] = errVoteNeeded.Error()
	}
	maps.Copy(problems, apartFrom(candidates, a.id()))
	for _, server := range servers {
		a.contacts.edit(string(server.ID), func(c *contact) { c.problem = problems[string(server.ID)] })
	}
	if next == "" {
		return nil
	}
	if replaced != "" {
		// Demote first. Neither step then needs more running voters than there are, and if the leader fails between
		// them, its successor fills the vacancy. The old voter remains a member, and is a spare if it returns.
		if err := a.demote(ctx, replaced); errors.Is(err, errVoteNeeded) {
			return nil // another voter has just failed too
		} else if err != nil {
			return err
		}
		a.log().Warn("a spare replaces a voter that is down", zap.String("voter", replaced), zap.String("spare", next))
	}
	a.changing.Lock()
	defer a.changing.Unlock()
	server, ok := findServer(a.servers(), next)
	asked, _ := findServer(servers, next)
	m := a.running()
	stillPromotable := ok && server == asked && server.Suffrage != raft.Voter
	if m == nil || !stillPromotable {
		return nil // the server was changed or removed during the reachability check
	}
	if err := m.result(m.raft.AddVoter(server.ID, server.Address, 0, a.timing.change)); err != nil {
		return changeError("promote server "+next, err)
	}
	a.log().Info("server promoted to voter", zap.String("server", next), zap.String("address", string(server.Address)))
	wake(a.wake)
	return nil
}

var errVoteNeeded = errors.New(
	"it has the role edge, but remains a voter until the other voters have a quorum without it",
)

// demote makes server id a non-voter. It is used for voters that are down, or configured never to vote (Cluster.Edge).
// If id is this leader, demote transfers leadership instead, and the next leader performs the demotion.
func (a *autopilot) demote(ctx context.Context, id string) error {
	a.changing.Lock()
	defer a.changing.Unlock()
	if a.mayRemove(ctx, a.servers(), raft.Server{ID: raft.ServerID(id), Suffrage: raft.Voter}, false) != nil {
		return errVoteNeeded
	}
	if id == string(a.id()) {
		return a.handOver(ctx, "")
	}
	m := a.running()
	if m == nil {
		return nil
	}
	if err := m.result(m.raft.DemoteVoter(raft.ServerID(id), 0, a.timing.change)); err != nil {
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
	g, err := ms.ask(ctx, in.Address)
	switch {
	case err != nil:
		return nil, resource.Errorf(resource.Conflict, "%v", err)
	case g.ID != in.ID:
		return nil, resource.Errorf(resource.Conflict, "server %s responds at %s", g.ID, in.Address)
	}
	return struct{}{}, nil
}

// reachFrom asks a member, possibly this node, to check that it can connect to the server named in the request.
func (a *autopilot) reachFrom(ctx context.Context, from raft.Server, in reachRequest) error {
	if from.ID == a.id() {
		_, err := a.serveReach(ctx, peer.Identity{}, in)
		return err
	}
	return a.call(ctx, a.whereIs(from), "reach", in, nil)
}

// reached asks every voter to connect to the given server at its configured address. It returns a description of the
// first failure, or "" if all succeed. Voters that are down are skipped, because a new voter is then needed most.
func (a *autopilot) reached(ctx context.Context, servers []raft.Server, id string, candidates []candidate) string {
	target, ok := findServer(servers, id)
	if !ok {
		return notAsked
	}
	ctx, cancel := context.WithTimeout(ctx, 3*a.timing.ask)
	defer cancel()
	problems := make([]string, len(candidates))
	var wg sync.WaitGroup
	for i, c := range candidates {
		if !c.voter || !a.contacts.of(c.id).silent.IsZero() {
			continue
		}
		voter, _ := findServer(servers, c.id)
		wg.Go(func() {
			in := reachRequest{id, string(target.Address)}
			if err := a.reachFrom(ctx, voter, in); err != nil {
				problems[i] = fmt.Sprintf("voter %s cannot reach it at %s: %v", c.id, in.Address, err)
			}
		})
	}
	wg.Wait()
	return cmp.Or(problems...)
}

// raiseLevel raises the feature level to the highest that all members support. It is never lowered, because entries
// written at that level remain.
func (a *autopilot) raiseLevel(ctx context.Context, servers []raft.Server, records map[string]memberRecord) error {
	common := a.commonLevel(servers, records)
	if common <= a.usedLevel() {
		return nil
	}
	op, err := putLevel(common)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, a.timing.change)
	defer cancel()
	if _, err := a.propose(ctx, state.Command{Ops: []state.Op{op}}); err != nil {
		return fmt.Errorf("raise cluster feature level: %w", err)
	}
	a.log().Info("cluster feature level raised: all members support the newer format", zap.Int("level", common))
	return nil
}
