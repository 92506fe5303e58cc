package raftstorage

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
)

// A leader whose port is blocked keeps leading, because raft needs only the leader's outbound connections. But
// followers must dial the leader to forward writes, so all their writes fail. This file detects that case and transfers
// leadership.

// missedPulses is how many periodic status reports must be missed before a connection counts as broken.
const missedPulses = 3

// connectivity counts the voters and members that could submit writes if a given server were the leader. The counts
// include that server.
type connectivity struct{ voters, members int }

// exceeds reports whether c is better than other. Voters count first, and members break a tie.
func (c connectivity) exceeds(other connectivity) bool {
	return cmp.Or(cmp.Compare(c.voters, other.voters), cmp.Compare(c.members, other.members)) > 0
}

// yieldIfUnreachable transfers leadership when followers cannot call this leader, and another voter is better
// connected. The new leader must be strictly better connected, so a follower that cannot call any server never causes a
// transfer.
func (a *autopilot) yieldIfUnreachable(ctx context.Context) {
	for sleepUnlessDone(ctx, a.timing.reconcileInterval) {
		servers := a.servers()
		if !slices.ContainsFunc(servers, a.followsWithoutPulse) {
			continue
		}

		best := a.bestConnected(ctx, servers)
		if best.ID == a.id() || ctx.Err() != nil {
			continue
		}

		a.log().Warn(
			"other nodes cannot connect to this leader; transferring leadership. Check its cluster port and advertise address",
			a.serverFields(best.ID, a.lastKnownAddress(best))...,
		)
		if err := a.transferLeadership(ctx, string(best.ID)); err != nil {
			a.log().Warn("failed to transfer leadership; retrying", zap.Error(err))
		}
	}
}

// followsWithoutPulse reports whether server receives this leader's heartbeats, but its own periodic status reports
// (pulses) have stopped arriving. That suggests that the server cannot connect to this leader.
func (a *autopilot) followsWithoutPulse(server raft.Server) bool {
	c := a.contacts.get(string(server.ID))
	return server.ID != a.id() && !c.followingSince.IsZero() &&
		min(time.Since(c.followingSince), time.Since(c.lastStatusReportAt)) > missedPulses*a.timing.pulseInterval
}

// bestConnected returns the voter with the most working two-way connections. Only voters that are connected to a quorum
// qualify, and this leader wins a tie.
func (a *autopilot) bestConnected(ctx context.Context, servers []raft.Server) raft.Server {
	reaches := a.probeLinks(ctx, servers)
	best := raft.Server{ID: a.id()}
	voters := votersOf(servers)
	for _, voter := range voters {
		c := connectivityOf(voter.ID, servers, reaches)
		isBetter := c.voters >= quorum(len(voters)) && c.exceeds(connectivityOf(best.ID, servers, reaches))
		if isBetter && a.contacts.get(string(voter.ID)).report.Storage == "" { // it reports no storage error
			best = voter
		}
	}
	return best
}

// connectivityOf counts a server and those with which it has working links in both directions.
func connectivityOf(id raft.ServerID, servers []raft.Server, reaches map[link]bool) connectivity {
	var c connectivity
	for _, other := range servers {
		isMutual := reaches[link{from: id, to: other.ID}] && reaches[link{from: other.ID, to: id}]
		if other.ID != id && !isMutual {
			continue
		}
		c.members++
		if other.Suffrage == raft.Voter {
			c.voters++
		}
	}
	return c
}

// link is a directed connection from one server to another.
type link struct{ from, to raft.ServerID }

// probeLinks tests both directions between each voter and every other member, and reports which links work.
func (a *autopilot) probeLinks(ctx context.Context, servers []raft.Server) map[link]bool {
	ctx, cancel := context.WithTimeout(ctx, 2*a.timing.queryTimeout)
	defer cancel()

	reaches := map[link]bool{}
	var mu sync.Mutex
	var wg sync.WaitGroup

	for _, from := range servers {
		for _, to := range servers {
			if from.ID == to.ID || (from.Suffrage != raft.Voter && to.Suffrage != raft.Voter) {
				continue
			}
			wg.Go(func() {
				err := a.checkReachFrom(ctx, from, reachRequest{ID: string(to.ID), Address: a.lastKnownAddress(to)})
				mu.Lock()
				defer mu.Unlock()
				reaches[link{from: from.ID, to: to.ID}] = err == nil
			})
		}
	}

	wg.Wait()
	return reaches
}
