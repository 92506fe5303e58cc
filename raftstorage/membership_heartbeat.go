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

// methodPulse is the RPC name of the pulse. Members at feature level 1 send a pulse only every 30 s and with fewer
// fields, so the leader queries them for the missing fields.
const methodPulse = "announce"

// echo is the response to a pulse, a member's periodic status report. The embedded nodeInfo describes the responder.
type echo struct {
	nodeInfo
	// Known holds the responder's last known addresses of other servers.
	Known map[string]whereabouts `json:"known,omitempty"`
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
	// files must be replaced, or is "". It takes precedence over ReplacedBy, except up to DGate 0.4.0.
	Compared bool   `json:"compared,omitempty"`
	Diverged string `json:"diverged,omitempty"`
	// JobTime is the leader's [Node.JobTime]. Other responders, and releases up to 0.7.0, leave it zero.
	JobTime time.Time `json:"job_time,omitzero"`

	dialed string // the address that the pulse was sent to
}

// pulse sends this server's status to the leader. If there is no leader, or this server is the only member, the status
// goes to all known addresses, including those learned from the responses.
func (ms *membership) pulse(ctx context.Context) {
	l, _ := ms.leading.get()
	switch {
	case l.self && len(ms.servers()) > 1:
		return // the leader receives pulses and sends none
	case l.known() && !l.self:
		ms.tell(ctx, []string{string(ms.addresses.Of(l.id, raft.ServerAddress(l.address)))})
		return
	}
	told := []string{"", ms.advertised(), string(localAddress)}
	var listed []string
	if c := ms.clusterConfig(); c != nil {
		listed, _ = resolveJoin(ctx, ms.finder, c.Join) // partial results are enough
	}
	for range 3 {
		addresses := slices.DeleteFunc(ms.places(listed), func(a string) bool { return slices.Contains(told, a) })
		if len(addresses) == 0 {
			return
		}
		told = append(told, addresses...)
		ms.tell(ctx, addresses)
	}
}

// places returns every address at which a member may be, without duplicates. It combines listed (the resolved join
// list) with the addresses from status reports, the raft configuration and the member records.
func (ms *membership) places(listed []string) []string {
	addresses := slices.Clone(listed)
	for _, server := range ms.servers() {
		if server.ID != ms.id() {
			addresses = append(addresses, ms.whereIs(server), string(server.Address))
		}
	}
	records, _, _ := ms.records() // on error there are just fewer addresses
	for id, r := range records {
		if id != string(ms.id()) {
			addresses = append(addresses, r.Address)
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// tell sends this server's status to the addresses concurrently, and processes the responses.
func (ms *membership) tell(ctx context.Context, addresses []string) {
	me := ms.nodeInfo()
	var term uint64
	if me.Leader != "" {
		term = ms.raftNow().CurrentTerm()
	}
	answers := make(chan echo, len(addresses))
	for _, address := range addresses {
		go func() {
			ctx, cancel := context.WithTimeout(ctx, ms.timing.ask)
			defer cancel()
			var a echo
			err := ms.call(ctx, address, methodPulse, me, &a)
			if err != nil {
				a = echo{}
			}
			ms.notePulse(address, term, err)
			a.dialed = address
			answers <- a
		}()
	}
	for range addresses {
		ms.heard(ctx, <-answers)
	}
}

// heard processes a peer's response to this server's status report. It records the addresses that the peer knows, and
// reacts if this server was removed, has lost its ID to another process, or has diverged from the leader's state.
func (ms *membership) heard(ctx context.Context, a echo) {
	if a.ID == "" {
		return
	}
	ms.noteCluster(a.nodeInfo)
	if a.Cluster != ms.db.ClusterID() {
		ms.notifyStray(ctx, a.nodeInfo)
		ms.handleOtherCluster(a.nodeInfo)
		if a.Recovered || (a.Restored && ms.joinsThrough(ctx, a.dialed)) {
			ms.followRecovery(ctx, a.nodeInfo)
		}
		return
	}
	ms.noteReportedProblem(a.nodeInfo)
	ms.leading.noteApplied(a.nodeInfo)
	now := time.Now()
	for id, w := range a.Known {
		ms.contacts.located(id, w.Address, now.Add(-time.Duration(w.Age)*time.Millisecond))
		// Remember each server's applied index. If this node becomes leader, it needs the index to detect a server that
		// restarts on a stale data directory; see [confirmed].
		ms.contacts.edit(id, func(c *contact) { c.applied = c.applied.with(w.Nonce, w.Applied) })
	}
	if !a.JobTime.IsZero() {
		ms.contacts.edit(a.ID, func(c *contact) { c.jobTime = clockReading{a.JobTime, now} })
	}
	ms.contacts.said(a.nodeInfo)
	ms.contacts.located(a.ID, a.Address, now)
	switch {
	case !a.Decided:
		return
	case a.Diverged != "" && ms.db.Halted() == nil:
		ms.startRepair(a.Diverged, a.nodeInfo)
		return
	case a.ReplacedBy == "" && ms.divergence() != "": // an earlier attempt may have removed this server already
		ms.startRepair(ms.divergence(), a.nodeInfo)
		return
	}
	c := ms.clusterConfig()
	ms.mu.Lock()
	// An edge that was cut off may have been taken for dead, and then rejoins as after a restart. Round selects the
	// wall clock, which also counts the time that a machine was suspended.
	if c != nil && c.Edge && !ms.removed && now.Round(0).Sub(ms.decidedAt) > ms.timing.vanished/2 {
		ms.confirmed = false
	}
	ms.decidedAt = now
	wasRemoved := ms.removed
	wasMember := ms.confirmed
	ms.removed = a.Gone
	ms.confirmed = ms.confirmed || !a.Gone
	first := a.ReplacedBy != "" && !ms.reportedOnce
	ms.reportedOnce = a.ReplacedBy != ""
	ms.mu.Unlock()
	switch {
	case a.Gone && !wasMember && c != nil && c.LeaveOnExit:
		ms.rejoinAfterLeave(a.nodeInfo)
	case a.Gone && !wasRemoved:
		ms.log().Warn(
			"this server was removed from its cluster; serving its last known state", zap.String("cluster", a.Cluster),
		)
	case first:
		// This is the first response to say that this process must give up its server ID. Ask again before stopping
		// raft, because a leader that runs DGate 0.1.0 sometimes sets ReplacedBy wrongly.
		wake(ms.joinNow)
	case a.ReplacedBy != "":
		ms.supersede(a.ReplacedBy)
	}
}

// rejoinAfterLeave rejoins the cluster that this server left at its last shutdown, or that took it for dead.
func (ms *membership) rejoinAfterLeave(leader nodeInfo) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*ms.timing.change)
	defer cancel()
	if err := ms.requestJoin(ctx, leader); err != nil {
		ms.log().Warn("this server is no longer in its cluster and has not been readmitted yet", zap.Error(err))
		return
	}
	wake(ms.joinNow)
}

// supersede permanently stops raft and closes the cluster port, because another process has this server ID, or
// because a repair has failed for good.
func (ms *membership) supersede(why string) {
	ms.mu.Lock()
	first := ms.replaced == ""
	ms.replaced = why
	ms.mu.Unlock()
	if first {
		ms.log().Error(
			"this node is no longer a member and is read-only; serving its last known state", zap.String("reason", why),
		)
		ms.later(ms.retire)
	}
}

// servePulse handles another server's periodic status report. The leader also updates the sender's member record if its
// details have changed.
func (ms *membership) servePulse(ctx context.Context, from peer.Identity, r *http.Request) (any, error) {
	var g nodeInfo
	if err := decode(r, &g); err != nil {
		return nil, err
	}
	if from.ServerID != g.ID {
		return nil, resource.Errorf(resource.Unauthorized, "server %s claims to be server %s", from.ServerID, g.ID)
	}
	answer := echo{nodeInfo: ms.nodeInfo()}
	if theirs := r.Header.Get(headerCluster); theirs == "" || theirs != ms.db.ClusterID() {
		_, answer.Recovered, _ = ms.db.Get(recoveredKey(theirs)) // on error, the next pulse tries again
		last, found, _ := ms.db.LastRestore()
		answer.Restored = found && last.ClusterID == theirs
		// The sender detects the mismatch from the cluster ID in the response.
		return answer, nil
	}
	answer.Known = ms.contacts.whereabouts()
	// Otherwise, each leader would pass on to the next all the servers that an autoscaler has ever started.
	servers := ms.servers()
	maps.DeleteFunc(answer.Known, func(id string, w whereabouts) bool {
		_, member := findServer(servers, id)
		return !member && w.Age > ms.timing.vanished.Milliseconds()
	})
	records, _, err := ms.records()
	if err != nil {
		return nil, err
	}
	if slices.Contains(records[g.ID].Before, g.Nonce) {
		answer.Decided, answer.ReplacedBy = true, copiedDirMessage(g.ID)
		return answer, nil
	}
	if !ms.leads() {
		if !ms.ignoresReport(records[g.ID], g) {
			ms.contacts.pulse(g)
		}
		return answer, nil
	}
	answer.JobTime = ms.jobTime()
	if _, member := findServer(ms.servers(), g.ID); !member {
		answer.Decided = true
		answer.Gone = true
		return answer, nil
	}
	// This comes before the checks that order a repair, because the repair of a copy would remove the original.
	if why := ms.runsTwice(ctx, g, records[g.ID]); why != "" {
		answer.Decided = true
		answer.ReplacedBy = why
		return answer, nil
	}
	if why := ms.running().confirmConflict(ctx, g); why != "" {
		answer.Decided = true
		answer.Diverged = why
		return answer, nil
	}
	replaced, err := ms.autopilot.upsertMember(ctx, g)
	if err != nil {
		ms.log().Warn("failed to record a member", zap.String("member", g.ID), zap.Error(err))
		return answer, nil
	}
	answer.Decided = true
	answer.ReplacedBy = replaced
	switch {
	case replaced == "":
		answer.Compared, answer.Diverged = compareStates(ms.db, g.Applied, g.Hash)
	case replaced != copiedDirMessage(g.ID):
		answer.Diverged = "its data directory is older than what this server has acknowledged"
	}
	return answer, nil
}
