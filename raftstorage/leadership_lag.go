package raftstorage

import (
	"context"
	"errors"
	"fmt"
)

// catchUpTarget is how much of the current leader's log a follower must have applied to count as current.
type catchUpTarget struct {
	known        bool   // the leader has reported its commit index
	index        uint64 // the commit index, or an earlier value of lastReported if that is higher
	lastReported uint64 // the leader's applied index at the last pulse (periodic status report)
}

// Behind returns an error unless this node has applied everything that was committed when it found its leader, and
// everything that the leader had applied at the second-to-last pulse (periodic status report). It waits for that until
// ctx is done, and makes no network calls.
func (n *Node) Behind(ctx context.Context) error {
	s, err := n.currentStore()
	if err != nil {
		return err
	}

	// The error of the last check is more informative than a timeout.
	_ = pollUntil(ctx, func() bool {
		err = s.checkCaughtUp()
		return err == nil
	})
	return err
}

// checkCaughtUp returns an error if this node is a follower that has not reached its [catchUpTarget].
func (s *store) checkCaughtUp() error {
	s.leadership.mu.Lock()
	target := s.leadership.target
	s.leadership.mu.Unlock()

	switch applied := s.db.AppliedIndex(); {
	case len(s.membership.servers()) == 1 || s.membership.isSettledLeader():
		return nil
	case !target.known:
		return errors.New("this node is catching up: no leader has confirmed the commit index yet")
	case applied < target.index:
		return fmt.Errorf("this node is catching up: it has applied entry %d of %d", applied, target.index)
	}
	return nil
}

// trackCommitIndex asks the leader for its commit index whenever this node finds a leader, until ctx is done.
func (s *store) trackCommitIndex(ctx context.Context) {
	for ctx.Err() == nil {
		leader, leaderChanged := s.leadership.get()
		if leader.known() && !leader.isSelf {
			var response commitResponse
			callCtx, cancel := context.WithTimeout(ctx, s.cfg.timing.proposeTimeout)
			err := s.callLeader(callCtx, "barrier", nil, &response)
			cancel()
			if err != nil {
				s.leadership.waitForChange(ctx, leader, s.cfg.timing.members.minJoinBackoff)
				continue
			}
			s.leadership.raiseCatchUpTarget(leaderChanged, response.Index)
		}

		select {
		case <-leaderChanged:
		case <-ctx.Done():
		}
	}
}

// raiseCatchUpTarget raises the catch-up target to index, unless the leader has changed since [leadership.get] returned
// the channel changed.
func (l *leadership) raiseCatchUpTarget(changed <-chan struct{}, index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.changed == changed {
		l.target.known = true
		l.target.index = max(l.target.index, index)
	}
}

// recordLeaderApplied records the applied index in a status report, if it comes from the leader. The index becomes the
// catch-up target only with the next report, because healthy followers also lag briefly.
func (l *leadership) recordLeaderApplied(info nodeInfo) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if string(l.current.id) == info.ID {
		l.target.index = max(l.target.index, l.target.lastReported)
		l.target.lastReported = info.Applied
	}
}
