package raftstorage

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/raftstorage/internal/lock"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/wire"
)

// store holds the resources of an open node. Its raftNode can be restarted while the rest stays open.
type store struct {
	data
	raftNode   atomic.Pointer[raftNode]
	membership *membership
	rpc        *rpc
	restorer   *restorer

	cluster        atomic.Pointer[Cluster] // current configuration; nil if standalone
	configureMu    sync.Mutex              // held while cluster, endpoint or raftNode is replaced
	endpoint       endpoint
	stopReason     atomic.Pointer[string] // why raft does not run; see keepRestartingRaft
	restartingRaft atomic.Bool

	session           [8]byte          // random first half of every command ID
	inFlight          inFlightCommands // generates the second half of command IDs and limits commands in flight
	leadership        leadership
	addresses         wire.Addresses
	repairs           repairs
	foreignLogLimiter logLimiter // rate-limits logs about servers of other clusters
	stopOnce          sync.Once
	wg                sync.WaitGroup // goroutines that exit when the stop channel is closed
	locks             *lock.Manager  // this node's locks; on the leader, also session expiry
}

// openStore opens or creates the node's files and starts raft. On an error, it closes whatever it has opened.
func openStore(ctx context.Context, cfg Config, c *Cluster) (_ *store, err error) {
	s := &store{cfg: cfg, stop: make(chan struct{})}
	s.cluster.Store(c)
	s.snapshotStats.wake = make(chan struct{}, 1)
	if _, err := rand.Read(s.session[:]); err != nil {
		return nil, err
	}

	defer func() {
		if err != nil {
			err = errors.Join(err, s.close())
		}
	}()

	if cfg.Memory {
		err = s.openMemory()
	} else {
		err = s.openOrSetAsideDamaged(c)
	}
	if err != nil {
		return nil, err
	}

	if err := s.detectIncompleteState(c); err != nil {
		return nil, err
	}
	s.resumeRepair()

	s.membership = s.newMembership()
	s.rpc = s.newRPC()
	s.restorer = &restorer{data: &s.data, propose: s.propose}

	if err := s.startNetwork(ctx, c); err != nil {
		return nil, err
	}
	s.startLocking()
	s.rpc.serving.Store(true)
	s.catchUpInBackground()
	return s, s.waitUntilUsable(ctx)
}

// clusterName returns the cluster name that the credentials are derived with.
func (s *store) clusterName() string {
	if c := s.cluster.Load(); c != nil {
		return c.Name
	}
	return DefaultClusterName
}

// stepDown transfers leadership if this node leads, and gives up after transferTimeout.
func (s *store) stepDown(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, transferTimeout, errors.New("timed out"))
	defer cancel()
	if rn := s.raftNode.Load(); rn != nil {
		if err := rn.stepDown(ctx); err != nil {
			return fmt.Errorf("transfer leadership: %w", err)
		}
	}
	return nil
}

// close shuts down the store, which may be only partly open. It is called once.
func (s *store) close() error {
	s.windDown()
	return s.stopAndCloseFiles()
}

// windDown gives up the node's locks and leadership, and waits briefly for pending writes.
func (s *store) windDown() {
	currentLeader, _ := s.leadership.get()
	drainWait := s.cfg.timing.drainTimeout
	if currentLeader.known() {
		if s.locks != nil {
			s.locks.Close()
		}
		s.membership.leaveOnExit()
	} else { // without a leader, no command can be committed
		if s.locks != nil {
			s.locks.Abandon() // like Close, but it writes nothing
		}
		drainWait = 0
	}

	// Transfer leadership before draining, so that pending writes continue on the new leader.
	if err := s.stepDown(context.Background()); err != nil {
		s.log().Warn("leadership transfer failed; the other nodes must elect a leader", zap.Error(err))
	}
	s.inFlight.drain(drainWait)
}

// stopAndCloseFiles stops raft and the store's goroutines, and closes the port and the files.
func (s *store) stopAndCloseFiles() error {
	var errs []error
	raftStopped := true
	s.stopOnce.Do(func() { close(s.stop) })
	s.leadership.wakeWaitersForShutdown()
	s.configureMu.Lock() // never unlocked, so that raft cannot be restarted
	if rn := s.raftNode.Load(); rn != nil {
		if err := rn.shutdown(); err != nil {
			errs = append(errs, err)
			raftStopped = false
		}
	}

	s.wg.Wait()
	errs = append(errs, s.endpoint.closeUnlessReused(endpoint{})) // no new endpoint reuses the port
	if s.db != nil {
		errs = append(errs, s.db.Close())
	}
	// The log stays open if raft has failed to stop, because raft may still use it.
	if s.logFile != nil && raftStopped {
		errs = append(errs, s.commitIndex.Close(), s.logFile.Close())
	}
	if s.cfg.Memory && s.db != nil {
		errs = append(errs, removeTempDir(s.cfg.Dir))
	}
	return errors.Join(errs...)
}

func (s *store) stopped() bool {
	select {
	case <-s.stop:
		return true
	default:
		return false
	}
}

// pollUntil waits until cond returns true. If ctx is done first, it returns the cause.
func pollUntil(ctx context.Context, cond func() bool) error {
	for !cond() {
		if !sleepUnlessDone(ctx, 10*time.Millisecond) {
			return context.Cause(ctx)
		}
	}
	return nil
}
