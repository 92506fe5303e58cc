package raftstorage

import (
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// A command deletes what has expired by the time that it carries. So that one wrong clock cannot delete data, not even
// its own, the leader limits that time to the median of the members' clocks.

// maxSkew is how far a clock may be from the median. It allows for the time that a status report takes to arrive.
const maxSkew = 5 * time.Second

// clockReading is the time that another server has reported, and when the report arrived.
type clockReading struct{ reported, arrived time.Time }

func readClock(g nodeInfo) clockReading { return clockReading{g.Clock, time.Now()} }

// now reads this node's clock.
func (d *data) now() time.Time { return time.Now().Add(d.cfg.skew).Round(0) }

// clockOf estimates what a server's clock shows now. The estimate advances with the monotonic clock, so it stays right
// when this node's clock is set.
func (s *store) clockOf(id raft.ServerID) (now time.Time, known bool) {
	if id == s.id() {
		return s.now(), true
	}
	c := s.membership.contacts.of(string(id)).clock
	return c.reported.Add(time.Since(c.arrived)), !c.reported.IsZero()
}

// clusterTime returns the median of the members' clocks. Of two middle ones it takes the earlier, because a late expiry
// loses nothing. Even a new leader knows the clocks of a quorum, from [raftNode.mayLead].
func (s *store) clusterTime() time.Time {
	clocks := []time.Time{s.now()}
	for _, server := range s.membership.servers() {
		if now, known := s.clockOf(server.ID); known && server.ID != s.id() {
			clocks = append(clocks, now)
		}
	}
	slices.SortFunc(clocks, time.Time.Compare)
	return clocks[(len(clocks)-1)/2]
}

// notAhead returns t, or the cluster's time if t is too far ahead of that.
func (s *store) notAhead(t time.Time) time.Time {
	if now := s.clusterTime(); t.Sub(now) > maxSkew {
		return now.UTC()
	}
	return t
}

// limitTime returns data, which encodes cmd. If the command's time is too far ahead, it encodes it anew with the
// cluster's time.
func (s *store) limitTime(cmd state.Command, data []byte) ([]byte, error) {
	limited := s.notAhead(cmd.Time)
	if limited.Equal(cmd.Time) {
		return data, nil
	}
	cmd.Time = limited
	return cmd.Encode()
}

// describeSkew says how wrong a server's clock is, or returns "".
func (s *store) describeSkew(id raft.ServerID) string {
	now, known := s.clockOf(id)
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
