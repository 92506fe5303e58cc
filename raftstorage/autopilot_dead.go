package raftstorage

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
)

// serverHealth holds the facts that decide whether a server is removed as dead.
type serverHealth struct {
	id      string
	voter   bool
	edge    bool
	healthy bool
	silent  time.Duration // how long the server has not responded to this leader
}

// dead returns the ID of a server to remove, or "". A voter must have been unresponsive for longer than afterVoter, and
// a non-voter for longer than afterOther. The latter timeout is longer, because a dead non-voter does not affect
// quorum.
//
// Automatic removal is stricter than manual removal. A voter is removed only if a healthy non-voter can replace it. In
// addition, the remaining voters must have a healthy quorum, and at least three healthy servers must be eligible to
// vote.
func dead(servers []serverHealth, afterVoter, afterOther time.Duration) string {
	voters, healthy, spares := 0, 0, 0
	for _, p := range servers {
		switch {
		case p.voter:
			voters++
			if p.healthy {
				healthy++
			}
		case p.healthy && !p.edge:
			spares++
		}
	}
	for _, p := range servers {
		if p.healthy {
			continue
		}
		if !p.voter && p.silent > afterOther {
			return p.id
		}
		deadVoter := p.voter && p.silent > afterVoter
		replaceable := spares > 0 && healthy+spares >= 3
		keepsQuorum := healthy >= quorum(voters-1)
		if deadVoter && replaceable && keepsQuorum {
			return p.id
		}
	}
	return ""
}

// removeDead removes at most one dead server. A server's downtime is measured from when this leader first found it
// unresponsive, so it is reset whenever the leader changes.
func (a *autopilot) removeDead(ctx context.Context) error {
	a.changing.Lock()
	defer a.changing.Unlock()
	servers, now := a.servers(), time.Now()
	records, _, err := a.records()
	if err != nil {
		return err
	}
	var healths []serverHealth
	for _, server := range servers {
		id := string(server.ID)
		p := serverHealth{id: id, voter: server.Suffrage == raft.Voter, edge: records[id].Role == Edge}
		c := a.contacts.of(id)
		p.healthy = c.silent.IsZero() && (server.ID == a.id() || !c.follows.IsZero())
		if !c.silent.IsZero() {
			p.silent = now.Sub(c.silent)
		}
		healths = append(healths, p)
	}
	id := dead(healths, a.timing.deadVoter, a.timing.deadEdge)
	if id == "" {
		return nil
	}
	a.log().Warn("removing a dead server from the cluster", zap.String("server", id))
	if err := a.expel(ctx, id); err != nil {
		return err
	}
	wake(a.wake)
	return nil
}
