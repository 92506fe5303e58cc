package raftstorage

import (
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Applying a command deletes whatever has expired by the command's timestamp. So that one wrong clock cannot delete
// data, the leader limits that timestamp to the median of the members' clocks. This applies to the leader's own clock
// too.

// maxSkew is how far a clock may be from the median. It allows for the time that a status report takes to arrive.
const maxSkew = 5 * time.Second

// clockReading is the time that another server has reported, and when the report arrived.
type clockReading struct{ reported, arrived time.Time }

func readClock(info nodeInfo) clockReading {
	return clockReading{reported: info.Clock, arrived: time.Now()}
}

// now reads this node's clock.
func (d *data) now() time.Time { return time.Now().Add(d.cfg.skew).Round(0) }

// now estimates what the server's clock shows now. The estimate advances with the monotonic clock, so it stays right
// when this node's clock is set.
func (c clockReading) now() (_ time.Time, known bool) {
	return c.reported.Add(time.Since(c.arrived)), !c.reported.IsZero()
}

// clockOf estimates what a server's clock shows now.
func (ms *membership) clockOf(id raft.ServerID) (now time.Time, known bool) {
	if id == ms.id() {
		return ms.now(), true
	}
	return ms.contacts.get(string(id)).clock.now()
}

// middleClocks returns the two middle values of the members' clocks. With an odd number of clocks, both are the median.
// Even a new leader knows the clocks of a quorum, from [raftNode.mayLead].
func (ms *membership) middleClocks() (earlier, later time.Time) {
	clocks := []time.Time{ms.now()}
	for _, server := range ms.servers() {
		if now, known := ms.clockOf(server.ID); known && server.ID != ms.id() {
			clocks = append(clocks, now)
		}
	}

	slices.SortFunc(clocks, time.Time.Compare)
	return clocks[(len(clocks)-1)/2], clocks[len(clocks)/2]
}

// clusterTime returns the median of the members' clocks. Of two middle ones it takes the earlier, because a late expiry
// loses nothing.
func (s *store) clusterTime() time.Time {
	earlier, _ := s.membership.middleClocks()
	return earlier
}

// JobTime returns the time by which the cluster runs jobs: that of the leader's clock, unless most members disagree
// with it. A node whose leader has not reported that time yet returns its own.
func (n *Node) JobTime() time.Time {
	s, err := n.currentStore()
	if err != nil {
		return time.Now()
	}
	return s.membership.jobTime()
}

// jobTime implements [Node.JobTime].
func (ms *membership) jobTime() time.Time {
	leader, _ := ms.leadership.get()
	own := ms.now()
	if !leader.isSelf {
		if now, known := ms.contacts.get(string(leader.id)).jobTime.now(); known {
			return now
		}
		return own
	}

	// Unlike an expiry, a job must not be late either. So a tie goes to the leader, and not to the earlier clock.
	earlier, later := ms.middleClocks()
	switch {
	case own.Before(earlier):
		return earlier
	case own.After(later):
		return later
	}
	return own
}

// capToClusterTime returns t, or the cluster's time if t is too far ahead of that.
func (s *store) capToClusterTime(t time.Time) time.Time {
	if now := s.clusterTime(); t.Sub(now) > maxSkew {
		return now.UTC()
	}
	return t
}

// limitCommandTime returns data, the encoding of cmd. If the command's time is too far ahead, it instead returns a new
// encoding with the cluster's time.
func (s *store) limitCommandTime(cmd state.Command, data []byte) ([]byte, error) {
	limited := s.capToClusterTime(cmd.Time)
	if limited.Equal(cmd.Time) {
		return data, nil
	}
	cmd.Time = limited
	return cmd.Encode()
}

// describeClockSkew says how wrong a server's clock is, or returns "".
func (s *store) describeClockSkew(id raft.ServerID) string {
	now, known := s.membership.clockOf(id)
	skew := now.Sub(s.clusterTime())
	if !known || skew.Abs() <= maxSkew {
		return ""
	}

	direction := "ahead of"
	if skew < 0 {
		direction = "behind"
	}
	return fmt.Sprintf(
		"its clock is %s %s the cluster's: synchronize all nodes with NTP", skew.Abs().Round(time.Second), direction,
	)
}
