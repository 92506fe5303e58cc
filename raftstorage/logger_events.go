package raftstorage

import (
	"cmp"
	"context"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/event"
)

// This file logs cluster events for operators. Raft's own messages about them are debug output; see [routineMessages].

// logLeaderChanges logs leader changes, and warns when there has been no leader for so long that writes are rejected.
func (rn *raftNode) logLeaderChanges(ctx context.Context) {
	var lastLogged leader
	warned := false // whether the "no leader" warning has been logged for this outage
	for {
		current, changed := rn.store.leadership.get()
		var noLeaderTimeout <-chan time.Time
		switch {
		case !current.known() && !warned:
			noLeaderTimeout = time.After(rn.store.cfg.timing.leaderWait)
		case current.known() && (warned || current.id != lastLogged.id):
			rn.logLeader(current)
			lastLogged = current
			warned = false
		}

		select {
		case <-changed:
		case <-noLeaderTimeout:
			// A node that has not joined yet, or was removed, is not expected to have a leader.
			warned = len(rn.servers()) > 0 && !rn.store.membership.isRemoved()
			if warned {
				rn.store.log().Warn(
					"the cluster has no leader and rejects writes; see dgate-cli status", event.TaskStateField("cluster"),
				)
			}
		case <-ctx.Done():
			return
		}
	}
}

func (rn *raftNode) logLeader(current leader) {
	log := rn.store.log().With(event.TaskStateField("cluster"))
	if current.isSelf {
		log.Info("this node is the cluster leader", zap.Uint64("term", current.term))
		return
	}
	log.Info("another node is the cluster leader", rn.store.membership.serverFields(current.id, current.address)...)
}

// logReachability logs members that have become unreachable or reachable again, once per change. errs holds the errors
// of the last queries to the members, by ID.
func (a *autopilot) logReachability(servers []raft.Server, errs map[string]error) {
	for _, server := range servers {
		var changed, unreachable bool
		a.contacts.edit(string(server.ID), func(c *contact) {
			unreachable = a.countsAsUnreachable(c)
			changed = unreachable != c.loggedUnreachable
			c.loggedUnreachable = unreachable
		})
		if changed {
			a.logReachabilityChange(server, unreachable, errs[string(server.ID)])
		}
	}
}

// countsAsUnreachable reports whether a member is silent, and has either been so for long enough to log it, or is
// already logged as unreachable.
func (a *autopilot) countsAsUnreachable(c *contact) bool {
	if c.silentSince.IsZero() {
		return false
	}
	return c.loggedUnreachable || time.Since(c.silentSince) >= a.timing.logUnreachableAfter
}

// logReachabilityChange logs that a member has become unreachable, with the error of the last query, or reachable
// again.
func (a *autopilot) logReachabilityChange(server raft.Server, unreachable bool, err error) {
	fields := a.serverFields(server.ID, a.lastKnownAddress(server))
	name := fields[0].String // the field "node"

	// This field makes the log entry set the member's state in the node's events. A failing state also ends once
	// stillUnreachable returns false, as when the member is removed or this node stops leading.
	stillUnreachable := func() bool { return a.contacts.get(string(server.ID)).loggedUnreachable }
	fields = append(fields, event.SubjectStateField(event.Subject{Task: "member", Name: name}, stillUnreachable))

	if !unreachable {
		a.log().Info("a node is reachable again", fields...)
		return
	}
	a.log().Warn(
		"a node is unreachable: start it, or if it is lost, remove it with dgate-cli cluster remove",
		append(fields, zap.Error(err))...,
	)
}

// serverFields returns the log fields that identify a server.
func (ms *membership) serverFields(id raft.ServerID, address string) []zap.Field {
	records, _, _ := ms.readMemberRecords() // on error, fall back to the ID
	return []zap.Field{
		zap.String("node", cmp.Or(records[string(id)].Name, string(id))),
		zap.String("id", string(id)), zap.String("address", address),
	}
}
