package raftstorage

import (
	"context"
	"errors"
	"fmt"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/lib/atomicfile"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

var errNotJoined = errors.New("this node has not joined its cluster yet")

// CaughtUp returns a nil error if this node has caught up with its cluster at least once, in this process or an earlier
// one. Until then, the state is empty or outdated, and may contain credentials that were revoked long ago.
//
// If a leader is known, CaughtUp waits until the node catches up or ctx is done. index is the log index at which this
// process caught up, or 0 if it did not need to.
func (n *Node) CaughtUp(ctx context.Context) (index uint64, err error) {
	s, err := n.currentStore()
	if err != nil {
		return 0, err
	}

	if !s.stateIncomplete.Load() {
		if c := s.cluster.Load(); c != nil && len(c.Join) > 0 && s.membership.isDiscardable() {
			// The node ran standalone before, and will discard its empty store when it reaches the cluster.
			return 0, errNotJoined
		}
		return s.caughtUpIndex.Load(), nil
	}

	if leader, _ := s.leadership.get(); !leader.known() {
		if s.db.ClusterID() != "" || s.rebuildReason != "" {
			return 0, errors.New("this node's data is incomplete, and there is no leader to catch up with")
		}
		return 0, errNotJoined
	}
	if pollUntil(ctx, func() bool { return !s.stateIncomplete.Load() }) != nil {
		return 0, errors.New("this node is still catching up with its cluster")
	}
	return s.caughtUpIndex.Load(), nil
}

// detectIncompleteState sets s.stateIncomplete if the state must catch up with the cluster before it is served. It runs
// before raft starts.
func (s *store) detectIncompleteState(c *Cluster) error {
	if s.db.ClusterID() == "" && !c.bootstrapsAlone() {
		return s.markStateIncomplete()
	}
	s.stateIncomplete.Store(s.hasMarker(catchingUpFile) || s.hasMarker(rebuildingFile))
	return nil
}

// markStateIncomplete sets d.stateIncomplete and writes catchingUpFile, to record that the state has not caught up with
// the cluster yet. It ignores a full disk, which must not keep the store from opening.
func (d *data) markStateIncomplete() error {
	d.stateIncomplete.Store(true)
	sync := !d.cfg.Memory
	if err := atomicfile.Write(d.cfg.path(catchingUpFile), nil, sync); err != nil && !state.IsDiskFull(err) {
		return fmt.Errorf("data directory: %w", err)
	}
	return nil
}

// catchUpInBackground starts to wait for the state to catch up with the cluster, and retries until that succeeds or the
// store stops. On success, waitForCluster removes the marker that markStateIncomplete wrote.
func (s *store) catchUpInBackground() {
	if !s.stateIncomplete.Load() {
		return
	}

	// The first goroutine cancels ctx when the store stops, and the second one waits for the cluster.
	ctx, cancel := context.WithCancel(context.Background())
	s.runInBackground(func() {
		defer cancel()
		select {
		case <-s.stop:
		case <-ctx.Done():
		}
	})

	s.runInBackground(func() {
		defer cancel()
		for s.waitForCluster(ctx, s.cfg.timing.catchUpTimeout) != nil {
			if !sleepUnlessDone(ctx, s.cfg.timing.retryBackoff) {
				return
			}
		}
	})
}

// markCaughtUp records that the state has caught up with the cluster. It removes the marker files, so that after a
// restart the node can serve requests without a leader.
func (d *data) markCaughtUp() {
	if !d.stateIncomplete.Load() {
		return
	}

	err := errors.Join(atomicfile.Remove(d.cfg.path(catchingUpFile)), atomicfile.Remove(d.cfg.path(rebuildingFile)))
	if err == nil {
		err = atomicfile.SyncDir(d.cfg.Dir)
	}
	if err != nil {
		d.log().Warn(
			"failed to record that this node has caught up; after a restart, it will need a leader before it serves requests",
			zap.Error(err),
		)
	}

	d.caughtUpIndex.Store(d.db.AppliedIndex())
	d.stateIncomplete.Store(false)
}
