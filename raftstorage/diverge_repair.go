package raftstorage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/lib/atomicfile"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/form"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// A running node whose files do not fit its cluster is repaired like one that finds them damaged at startup: it sets
// them aside, and rejoins as a new server. It first fetches the leader's state, so that it never serves an empty one.

// repairs is the progress of this node's repairs.
type repairs struct {
	neededReason atomic.Pointer[string] // why a repair is needed, or nil
	running      atomic.Bool
	lastSummary  atomic.Pointer[string] // describes the last repair, or nil
	fetchedIndex atomic.Uint64          // the index of the state that the last repair fetched
}

// divergenceReason says why this node's state must be replaced, or returns "".
func (s *store) divergenceReason() string {
	if why := s.repairs.neededReason.Load(); why != nil {
		return *why
	}
	return ""
}

// resumeRepair continues a repair that a restart has interrupted, as soon as a leader responds. The node would
// otherwise conclude that an operator has removed it.
func (s *store) resumeRepair() {
	if s.hasMarker(repairingFile) {
		why := "it was restarted during a repair"
		s.repairs.neededReason.Store(&why)
	}
}

// startRepair starts an attempt to rejoin the cluster in the background, unless one is running. report is a member's
// status report, which names the leader.
func (s *store) startRepair(why string, report nodeInfo) {
	if !s.repairs.running.CompareAndSwap(false, true) {
		return
	}

	if s.repairs.neededReason.Swap(&why) == nil {
		s.log().Error(
			"this node's state has diverged from the cluster; rejoining as a new server", zap.String("reason", why),
		)
	}

	ctx := s.raftNode.Load().ctx
	s.runInBackground(func() {
		defer s.repairs.running.Store(false)
		if err := s.rejoin(ctx, report); err != nil {
			s.log().Error("failed to rejoin the cluster", zap.Error(err))
			// The state can be large, so do not fetch it again with every pulse (periodic status report).
			sleepUnlessDone(ctx, s.cfg.timing.members.maxJoinBackoff)
		}
	})
}

// rejoin leaves the cluster, fetches the leader's state, and restarts raft as a new server with that state. report is a
// member's status report, which names the cluster and its leader.
func (s *store) rejoin(ctx context.Context, report nodeInfo) error {
	if err := s.checkSetAsideLimit(); err != nil {
		return s.abandonRepair(err)
	}

	ctx, cancel := context.WithTimeout(ctx, s.cfg.timing.openTimeout)
	defer cancel()

	// Leave first. The leader refuses if its quorum needs this server, which can never vote again without its files.
	if report.Cluster == s.db.ClusterID() {
		if err := s.leaveForRepair(ctx, report); err != nil {
			return err
		}
	}

	stateFile, err := os.CreateTemp(s.cfg.Dir, "resync-*")
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	defer func() { _ = errors.Join(stateFile.Close(), os.Remove(stateFile.Name())) }() // only a temporary file

	header, err := s.fetchState(ctx, report, stateFile)
	if err != nil {
		return fmt.Errorf("fetch the leader's state: %w", err)
	}

	peers := s.membership.memberAddresses([]string{report.LeaderAddress})
	return s.restartRaft(func() error {
		s.closeOldEndpoint(s.endpoint, endpoint{}) // the port's certificate names the old server
		s.endpoint = endpoint{}                    // the restart opens a new one
		if err := s.resetAsNewServer(header, stateFile); err != nil {
			return s.abandonRepair(err)
		}
		s.membership.rejoinThrough(peers)
		return nil
	})
}

// leaveForRepair asks the leader that report names to remove this server, and then records that a repair is under way.
func (s *store) leaveForRepair(ctx context.Context, report nodeInfo) error {
	err := s.callPeer(ctx, report.LeaderAddress, "remove", serverRequest{ID: string(s.id())}, nil)

	// If a shutdown has cut the call off, the leader may have removed this server all the same.
	mayHaveLeft := err == nil || resource.CodeOf(err) == resource.NotFound || errors.Is(ctx.Err(), context.Canceled)
	if !mayHaveLeft {
		return fmt.Errorf("leave the cluster: %w", err)
	}

	// The empty marker file lets resumeRepair continue after a restart.
	syncToDisk := !s.cfg.Memory
	if err := atomicfile.Write(s.cfg.path(repairingFile), nil, syncToDisk); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	return ctx.Err()
}

// abandonRepair takes this node out of service until it is restarted. It returns err, which is the reason.
func (s *store) abandonRepair(err error) error {
	why := fmt.Sprintf("%s; the repair failed: %v", s.divergenceReason(), err)
	s.repairs.neededReason.Store(&why)
	s.membership.giveUpServerID(why)
	return err
}

// fetchState downloads the state of the leader at report.LeaderAddress to f, verifies it, and rewinds f.
func (s *store) fetchState(ctx context.Context, report nodeInfo, f *os.File) (header state.SnapshotHeader, err error) {
	if err := s.callPeer(ctx, report.LeaderAddress, "snapshot", nil, f); err != nil {
		return header, err
	}

	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return header, err
	}
	if header, err = state.VerifySnapshot(f); err != nil {
		return header, err
	}

	if header.ClusterID != report.Cluster {
		return header, fmt.Errorf("it is of cluster %s instead of %s", header.ClusterID, report.Cluster)
	}

	_, err = f.Seek(0, io.SeekStart)
	return header, err
}

// resetAsNewServer makes this node a new server with an empty log and the state in r. Raft must be stopped. When the
// log arrives, the entries that the state contains are skipped.
func (s *store) resetAsNewServer(header state.SnapshotHeader, r io.Reader) error {
	summary := "this node rejoined as a new server, because " + s.divergenceReason()

	if s.cfg.Memory {
		s.openMemoryLog()
		s.setID(raft.ServerID(newServerID()))
	} else {
		dir, err := s.replaceFiles(header)
		if err != nil {
			return err
		}
		summary += "; " + adminapi.DescribeKeptFiles(dir)
	}

	s.snapshotStats.snapshotIndex.Store(0)
	s.snapshotStats.snapshotTime.Store(0)
	s.caughtUpIndex.Store(0)
	if err := s.db.Restore(r); err != nil {
		return err
	}

	s.log().Warn(summary)
	s.repairs.lastSummary.Store(&summary)
	s.repairs.fetchedIndex.Store(header.Index)
	s.repairs.neededReason.Store(nil)
	return s.saveClusterID()
}

// replaceFiles moves this server's files to dir, and creates those of a new server for the state that header describes.
// The old state stays open and readable.
func (d *data) replaceFiles(header state.SnapshotHeader) (dir string, err error) {
	if dir, err = moveFilesAside(d.cfg, time.Now()); err != nil {
		return "", err
	}

	if err := errors.Join(d.logFile.Close(), d.commitIndex.Reset()); err != nil {
		return "", err
	}
	if err := d.openLog(); err != nil {
		return "", err
	}

	// Forget all earlier promises about forming or joining a cluster, and promise to join this one.
	err = d.clusterPledge.Change(func(v *form.Promises) error {
		*v = form.Promises{Joining: header.ClusterID}
		return nil
	})
	if err != nil {
		return "", err
	}

	const fresh = true // generate a new ID
	id, err := loadOrCreateServerID(d.cfg, fresh)
	if err != nil {
		return "", err
	}
	d.setID(raft.ServerID(id))

	// After a crash, this index keeps the node from serving a state that it has rebuilt from only a part of the log.
	return dir, d.commitIndex.Advance(header.Index)
}

// rejoinThrough makes a repaired server join through its former peers, even if it has no join list.
func (ms *membership) rejoinThrough(peers []string) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.joinAddresses = peers
	ms.removed = false
	ms.problemReportedByLeader = ""
}

// serveSnapshot streams the leader's state, including all committed entries.
func (s *store) serveSnapshot(ctx context.Context, from peer.Identity, r *http.Request) (any, error) {
	if _, err := s.serveBarrier(ctx, from, r); err != nil {
		return nil, err
	}

	snap, err := s.db.BeginSnapshot()
	if err != nil {
		return nil, err
	}
	return streamResult(func(w io.Writer) error {
		defer snap.Release()
		return snap.Write(w)
	}), nil
}

// streamResult is an RPC result that writes the response body itself, instead of being encoded as JSON.
type streamResult func(w io.Writer) error

// WriteTo implements [io.WriterTo]. The count is unused and always 0.
func (f streamResult) WriteTo(w io.Writer) (int64, error) { return 0, f(w) }
