package raftstorage

import (
	"cmp"
	"context"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/event"
)

// This file logs cluster events for operators. Raft's own messages about them are debug output; see [routine].

// logLeaderChanges logs leader changes, and warns when there has been no leader for so long that writes are rejected.
func (rn *raftNode) logLeaderChanges(ctx context.Context) {
	var last leader
	told := false // whether the "no leader" warning has been logged for this outage
	for {
		now, changed := rn.s.leading.get()
		var late <-chan time.Time
		switch {
		case !now.known() && !told:
			late = time.After(rn.s.cfg.timing.leaderWait)
		case now.known() && (told || now.id != last.id):
			rn.tellLeader(now)
			last = now
			told = false
		}
		select {
		case <-changed:
		case <-late:
			told = len(rn.servers()) > 0 && !rn.s.membership.isRemoved()
			if told {
				rn.s.log().Warn(
					"the cluster has no leader and rejects writes; see dgate-cli status", event.StateOf("cluster"),
				)
			}
		case <-ctx.Done():
			return
		}
	}
}

func (rn *raftNode) tellLeader(now leader) {
	log := rn.s.log().With(event.StateOf("cluster"))
	if now.self {
		log.Info("this node is the cluster leader", zap.Uint64("term", now.term))
		return
	}
	log.Info("another node is the cluster leader", rn.s.membership.named(now.id, now.address)...)
}

// logReachability logs members that have become unreachable or reachable again. errs holds the query errors by ID.
func (a *autopilot) logReachability(servers []raft.Server, errs map[string]error) {
	for _, server := range servers {
		var silent, back bool
		a.contacts.edit(string(server.ID), func(c *contact) {
			silent = !c.missed && !c.silent.IsZero() && time.Since(c.silent) >= a.timing.silent
			back = c.missed && c.silent.IsZero()
			c.missed = (c.missed || silent) && !back
		})
		if !silent && !back { // the common case; avoids reading names from the store
			continue
		}
		fields := a.named(server.ID, a.whereIs(server))
		// The task also ends when the member is removed, or when this node stops leading.
		fields = append(fields, event.StateWhile(event.Subject{Task: "member", Name: fields[0].String}, func() bool {
			return a.contacts.of(string(server.ID)).missed
		}))
		if silent {
			a.log().Warn(
				"a node is unreachable: start it, or if it is lost, remove it with dgate-cli cluster remove",
				append(fields, zap.Error(errs[string(server.ID)]))...,
			)
		} else {
			a.log().Info("a node is reachable again", fields...)
		}
	}
}

// named returns the log fields that identify a server.
func (ms *membership) named(id raft.ServerID, address string) []zap.Field {
	records, _, _ := ms.records() // on error, fall back to the ID
	return []zap.Field{
		zap.String("node", cmp.Or(records[string(id)].Name, string(id))),
		zap.String("id", string(id)), zap.String("address", address),
	}
}
