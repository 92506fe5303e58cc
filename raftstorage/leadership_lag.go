package raftstorage

import (
	"context"
	"errors"
	"fmt"
)

// due is how much of the current leader's log a follower must have applied to count as current.
type due struct {
	known    bool   // the leader has told its commit index
	index    uint64 // that index, or a later value of reported
	reported uint64 // the leader's applied index at the last pulse
}

// Behind returns an error unless this node has applied what was committed when it found its leader, and what that
// leader had applied at the last pulse but one. It waits for that until ctx is done, and makes no network calls.
func (n *Node) Behind(ctx context.Context) error {
	s, err := n.current()
	if err != nil {
		return err
	}
	_ = until(ctx, func() bool { err = s.checkDue(); return err == nil }) // err says more than the timeout
	return err
}

func (s *store) checkDue() error {
	s.leading.mu.Lock()
	d := s.leading.due
	s.leading.mu.Unlock()
	switch applied := s.db.Applied(); {
	case len(s.membership.servers()) == 1 || s.membership.leads():
		return nil
	case !d.known:
		return errors.New("this node is catching up: no leader has confirmed the commit index yet")
	case applied < d.index:
		return fmt.Errorf("this node is catching up: it has applied entry %d of %d", applied, d.index)
	}
	return nil
}

// askCommitIndex asks each leader that this node finds, or finds again, for its commit index, until ctx is done.
func (s *store) askCommitIndex(ctx context.Context) {
	for ctx.Err() == nil {
		l, changed := s.leading.get()
		if l.known() && !l.self {
			var answer agreed
			asking, cancel := context.WithTimeout(ctx, s.cfg.timing.propose)
			err := s.callLeader(asking, "barrier", nil, &answer)
			cancel()
			if err != nil {
				s.leading.other(ctx, l, s.cfg.timing.members.joinFirst)
				continue
			}
			s.leading.noteCommitted(changed, answer.Index)
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// noteCommitted makes index due, unless the leader has changed since [leadership.get] returned the channel.
func (l *leadership) noteCommitted(changed <-chan struct{}, index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.changed == changed {
		l.due.known = true
		l.due.index = max(l.due.index, index)
	}
}

// noteApplied records the applied index of g, if that is the leader. The index becomes due only with the next pulse,
// because healthy followers also lag briefly.
func (l *leadership) noteApplied(g nodeInfo) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if string(l.now.id) == g.ID {
		l.due.index = max(l.due.index, l.due.reported)
		l.due.reported = g.Applied
	}
}
