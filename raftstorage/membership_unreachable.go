package raftstorage

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// A member that is running but unreachable must not be mistaken for lost. Removing it, or recovering the cluster
// without it, would be destructive where a configuration fix is enough.

// callsFromPrefix is the prefix of the message for a member that can dial out but cannot be dialed.
const callsFromPrefix = "it calls from "

// isDialOutOnlyProblem reports whether a problem is that of a member that can dial out but cannot be dialed. The leader
// sends only the text, and may run another version, so callsFromPrefix must keep its value.
func isDialOutOnlyProblem(problem string) bool {
	return strings.HasPrefix(problem, callsFromPrefix)
}

// unreachableReason explains why a running server is unreachable, given the error from querying it at address. It
// returns "" if there is no sign that the server is running. sourceHost is the host from which the unresponsive server
// still calls this node, or "" if it does not.
func unreachableReason(err error, sourceHost, address string) string {
	if why := peer.Refusal(err); why != "" {
		return why
	}
	if err == nil || sourceHost == "" {
		return ""
	}
	return fmt.Sprintf(
		callsFromPrefix+"%s, but cannot be reached at %s (%v): open the port there, or set advertise",
		sourceHost, address, withoutAddress(err),
	)
}

// withSourceRecorded wraps the RPC handler run, so that a calling member's IP address is saved in contact.sourceHost.
func (ms *membership) withSourceRecorded(run method) method {
	return func(ctx context.Context, from peer.Identity, r *http.Request) (any, error) {
		_, member := findServer(ms.servers(), from.ServerID)
		if host, _, err := net.SplitHostPort(r.RemoteAddr); err == nil && member {
			ms.contacts.edit(from.ServerID, func(c *contact) { c.sourceHost = host })
		}
		return run(ctx, from, r)
	}
}

// recordPulseResult records the result of sending a status report to address. term is the current raft term if the
// report went to the leader, and otherwise 0.
func (ms *membership) recordPulseResult(address string, term uint64, err error) {
	for _, server := range ms.servers() {
		if ms.lastKnownAddress(server) != address {
			continue
		}
		ms.contacts.edit(string(server.ID), func(c *contact) {
			c.authFailure = peer.Refusal(err)
			if err == nil {
				c.respondedAt = time.Now()
				c.pulseFailure = ""
			} else if time.Since(c.respondedAt) > missedPulses*ms.timing.pulseInterval {
				c.pulseFailure = fmt.Sprintf("at %s (%v)", address, withoutAddress(err))
				c.failedTerm = term
			}
		})
	}
}

// leaderUnreachableReason explains why this node cannot call the leader whose heartbeats it receives, or returns "".
func (ms *membership) leaderUnreachableReason(leader raft.ServerID) string {
	c := ms.contacts.get(string(leader))
	if c.pulseFailure != "" && c.failedTerm == ms.currentRaft().CurrentTerm() && leader != ms.id() {
		return "this node cannot connect to the leader " + c.pulseFailure +
			", so its writes fail: check the firewall and the leader's advertise address"
	}
	return ""
}

// recordProblemFromLeader saves why the leader cannot reach or does not promote this server. It does nothing unless
// info is the leader's status report.
func (ms *membership) recordProblemFromLeader(info nodeInfo) {
	if info.ID != info.Leader {
		return
	}
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.problemReportedByLeader = info.Problems[string(ms.id())]
}

// disconnectedReason explains why this node has no leader although peers are running, or returns "".
func (ms *membership) disconnectedReason() string {
	if l, _ := ms.leadership.get(); l.known() {
		return ""
	}

	var found []string
	for _, server := range ms.servers() {
		if c := ms.contacts.get(string(server.ID)); c.authFailure != "" && server.ID != ms.id() {
			found = append(
				found, fmt.Sprintf("server %s at %s: %s", server.ID, ms.lastKnownAddress(server), c.authFailure),
			)
		}
	}
	slices.Sort(found)

	ms.mu.Lock()
	defer ms.mu.Unlock()
	if len(found) == 0 && isDialOutOnlyProblem(ms.problemReportedByLeader) {
		return "the leader reports for this node: " + ms.problemReportedByLeader
	}
	return strings.Join(found, "; ")
}

// isolationReason explains why this node takes no part in a cluster, or returns "".
func (ms *membership) isolationReason() string {
	if ms.currentRaftNode() == nil {
		return ""
	}

	servers := ms.servers()
	config := ms.clusterConfig()
	if reason := ms.stoppedReason(); reason != "" {
		return reason
	}

	switch why := ms.joinProblem.Load(); {
	case len(servers) == 0 && why != nil && *why != "":
		return "this node is not part of a cluster yet: " + *why
	case len(servers) == 0:
		return "this node is not part of a cluster yet"
	case config == nil && len(servers) > 1:
		return fmt.Sprintf(
			"this node is one of the %d members of a cluster, but its configuration has no cluster block: put it back, or make this node standalone with dgate-cli cluster recover --yes",
			len(servers),
		)
	}
	return ms.strayClusterReason()
}

// waitingReason explains why this node takes no part in a cluster, including any problem that the leader reports for
// it. It returns "" for a working member.
func (ms *membership) waitingReason() string {
	why := ms.isolationReason()
	ms.mu.Lock()
	defer ms.mu.Unlock()
	if why == "" || ms.problemReportedByLeader == "" {
		return why
	}
	return why + "; the leader says: " + ms.problemReportedByLeader
}

// isFromUnrecordedProcess reports whether this follower should ignore a status report, because the sending process
// (info.Nonce) is not the one in the member's record. Only the leader decides whether a new process may take over a
// member's ID. While there is no leader, no report is ignored.
func (ms *membership) isFromUnrecordedProcess(record memberRecord, info nodeInfo) bool {
	l, _ := ms.leadership.get()
	return l.known() && record.Nonce != "" && record.Nonce != info.Nonce
}

// sourceHostWhileSilent returns the source host of a server that still calls this leader but has stopped responding to
// it. Otherwise it returns "".
func (c contact) sourceHostWhileSilent() string {
	if !c.silentSince.IsZero() && c.lastStatusReportAt.After(c.silentSince) {
		return c.sourceHost
	}
	return ""
}

// unreachableReasons returns, by server ID, the reason why each running but unreachable server cannot be reached. It
// covers both voters and non-voters, but omits self.
func unreachableReasons(servers []candidate, self raft.ServerID) map[string]string {
	found := map[string]string{}
	for _, c := range servers {
		if c.unreachable != "" && c.id != string(self) {
			found[c.id] = c.unreachable
		}
	}
	return found
}
