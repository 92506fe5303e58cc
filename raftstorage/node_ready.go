package raftstorage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"
)

// waitUntilUsable waits until the store is usable. A new store waits until it has a cluster ID. An existing store that
// has applied its whole log is readable at once, even without a leader. One with unapplied entries gets a short time to
// catch up, and is then served as is.
//
// A storage failure ends the wait. An existing store then keeps retrying in the background, but a new store has nothing
// to serve and fails to open.
func (s *store) waitUntilUsable(ctx context.Context) error {
	if s.rebuildReason != "" {
		s.log().Warn("rebuilding the state from snapshot and log", zap.String("reason", s.rebuildReason))
	}

	ctx, cancel := s.retryingStore().UntilFailure(ctx)
	defer cancel()

	// A member that has lost its state must catch up from its peers. This includes the node that bootstrapped the
	// cluster, even though it has no join list.
	needsPeers := s.stateIncomplete.Load() && len(s.membership.servers()) > 1
	switch {
	case s.db.ClusterID() == "" && s.cluster.Load().bootstrapsAlone() && !needsPeers:
		if err := s.waitForCluster(ctx, s.cfg.timing.catchUpTimeout); err != nil {
			if storageErr := s.storageFailure(); storageErr != nil {
				return storageErr
			}
			return err
		}
	case s.db.ClusterID() == "":
		s.waitBrieflyForJoin(ctx)
	case s.behindAtStart:
		if err := s.catchUpAtStart(ctx); err != nil {
			s.log().Error(
				"the latest changes have not arrived yet; serving the previous state",
				zap.Uint64("index", s.db.AppliedIndex()),
				zap.Error(err),
			)
		}
	}

	return s.verifyAndSaveClusterID()
}

// waitBrieflyForJoin gives a node that has yet to join a cluster a short time to do so. It only logs a failure, so that
// Open succeeds even though there may be nothing to serve yet.
func (s *store) waitBrieflyForJoin(ctx context.Context) {
	switch err := s.waitForCluster(ctx, s.cfg.timing.joinWait); {
	case err == nil:
	case s.db.ClusterID() != "":
		s.log().Warn("this node has joined the cluster and is still catching up", zap.Error(err))
	default:
		s.log().Warn(
			"this node serves nothing before a cluster admits it", zap.String("reason", s.notAdmittedReason(err)),
		)
	}
}

// notAdmittedReason explains why this node has not joined a cluster yet.
func (s *store) notAdmittedReason(err error) string {
	if storageErr := s.storageFailure(); storageErr != nil {
		return storageErr.Error()
	}
	return cmp.Or(s.membership.waitingReason(), err.Error())
}

// waitForCluster waits until the cluster ID is set and this node has applied all committed entries.
func (s *store) waitForCluster(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, errors.New("timed out"))
	defer cancel()

	if err := s.db.WaitUntil(ctx, func() bool { return s.db.ClusterID() != "" }); err != nil {
		return fmt.Errorf("wait for a cluster: %w", err)
	}

	if err := s.waitForCommitted(ctx); err != nil {
		return err
	}
	s.markCaughtUp()
	return nil
}

// catchUpAtStart waits until this node has applied all committed entries. In a multi-node cluster that requires a
// leader, which may not exist, so the wait is limited to memberCatchUpTimeout.
func (s *store) catchUpAtStart(ctx context.Context) error {
	timeout := s.cfg.timing.catchUpTimeout
	if len(s.raftNode.Load().servers()) > 1 {
		timeout = min(timeout, memberCatchUpTimeout)
	}

	ctx, cancel := context.WithTimeoutCause(ctx, timeout, errors.New("timed out"))
	defer cancel()
	if err := s.waitForCommitted(ctx); err != nil {
		return fmt.Errorf("apply the log: %w", err)
	}
	return nil
}

// waitForCommitted waits until this node has applied every entry that was committed before the store was opened.
func (s *store) waitForCommitted(ctx context.Context) error {
	rn := s.raftNode.Load()
	if rn.hasClusterPort {
		return s.awaitLeaderCommits(ctx)
	}

	select {
	case <-rn.readyAsLeader:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("wait for a leader: %w", context.Cause(ctx))
	}
}
