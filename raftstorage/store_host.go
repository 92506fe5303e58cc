package raftstorage

import (
	"context"
	"time"

	"go.uber.org/zap"
)

// clusterConfig returns the current configuration, or nil on a standalone node.
func (s *store) clusterConfig() *Cluster { return s.cluster.Load() }

// exiting reports whether the process has begun to shut down.
func (s *store) exiting() bool { return s.cfg.Exiting != nil && s.cfg.Exiting() }

// runInBackground runs job in a goroutine that [store.close] waits for. Use it for jobs that restart raft. They cannot
// run in a raftNode's goroutines, because a restart waits for those to exit.
func (s *store) runInBackground(job func()) { s.wg.Go(job) }

// stopRaftForGood permanently stops raft and closes the cluster port. The node keeps serving its last state.
func (s *store) stopRaftForGood() {
	if !s.lockConfigureIfOpen() {
		return
	}
	defer s.configureMu.Unlock()

	if rn := s.raftNode.Load(); rn != nil {
		ctx, cancel := context.WithTimeout(context.Background(), transferTimeout)
		_ = rn.stepDown(ctx) // on failure, the other members elect a leader
		cancel()
		if err := rn.shutdown(); err != nil {
			s.log().Error("failed to stop raft: " + err.Error())
		}
	}

	if err := s.endpoint.closeUnlessReused(endpoint{}); err != nil { // no endpoint follows, so the port is closed
		s.log().Warn("the port cannot be closed: " + err.Error())
	}
	s.endpoint = endpoint{}
}

// lockConfigureIfOpen acquires s.configureMu, or returns false if the store is closed. It polls because close never
// releases that mutex.
func (s *store) lockConfigureIfOpen() bool {
	for !s.configureMu.TryLock() {
		select {
		case <-s.stop:
			return false
		case <-time.After(retryPause):
		}
	}

	if s.stopped() {
		s.configureMu.Unlock()
		return false
	}
	return true
}

func (s *store) callPeer(ctx context.Context, address, method string, in, out any) error {
	return s.rpc.callPeer(ctx, address, method, in, out)
}

func (s *store) callLeader(ctx context.Context, method string, in, out any) error {
	return s.rpc.callLeader(ctx, method, in, out)
}

// currentRaftNode returns the current raftNode, which may be stopped, or nil before the first start.
func (s *store) currentRaftNode() *raftNode { return s.raftNode.Load() }

// stoppedReason says why raft does not run, or "".
func (s *store) stoppedReason() string {
	if why := s.stopReason.Load(); why != nil {
		return *why
	}
	return ""
}

// releaseLocksToLeave releases this node's locks before it leaves the cluster.
func (s *store) releaseLocksToLeave(ctx context.Context) { s.locks.ReleaseAll(ctx) }

// logForeignPeer logs that a raft connection from another cluster was rejected. The message is rate-limited.
func (s *store) logForeignPeer(err error) {
	if _, ok := s.foreignLogLimiter.allow(""); !ok {
		return
	}
	s.log().Warn(
		"rejected a server of another cluster; if this cluster was recovered, delete the data directory of that server and let it join",
		zap.Error(err),
	)
}
