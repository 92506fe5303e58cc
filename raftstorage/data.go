package raftstorage

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/disk"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/form"
)

// data is a node's persistent storage: the raft log, snapshots, the state machine, and the record of which cluster the
// node has promised to join. It does no networking.
type data struct {
	cfg           Config
	identity      atomic.Pointer[raft.ServerID]
	logFile       *disk.Log         // nil if Config.Memory is set
	commitIndex   *disk.CommitIndex // nil if Config.Memory is set
	logs          raft.LogStore
	stable        raft.StableStore
	db            *state.DB
	retryingLog   *disk.RetryingStore // wraps logs and stable, for use while raft is stopped
	snaps         *disk.Snapshots
	clusterPledge *form.Pledge // which cluster this node has promised to join or form
	snapshotStats snapshotStats

	stateIncomplete atomic.Bool   // the state is new or was lost, and has yet to catch up with the cluster
	caughtUpIndex   atomic.Uint64 // the index at which this process caught up, or 0

	rebuildReason  string                 // why the state was rebuilt, or ""
	behindAtStart  bool                   // at startup, the log had entries that db had not applied
	clusterIDMu    sync.Mutex             // held while the cluster-id file is written
	savedClusterID atomic.Pointer[string] // the last ID read from the cluster-id file, or attempted to be written
	stop           chan struct{}          // closed on shutdown, to abort all waits
}

func (d *data) log() *zap.Logger { return d.cfg.Logger() }

// id returns this server's ID. It changes only when the server sets its data files aside and starts anew.
func (d *data) id() raft.ServerID {
	if id := d.identity.Load(); id != nil {
		return *id
	}
	return ""
}

func (d *data) setID(id raft.ServerID) { d.identity.Store(&id) }

// configuration returns the latest raft configuration in the log or snapshots; it is empty if there is none.
func (d *data) configuration() (raft.Configuration, error) {
	var none raft.Configuration
	first, last, err := d.logBounds()
	if err != nil {
		return none, err
	}

	snaps, err := d.snaps.List()
	if err != nil {
		return none, fmt.Errorf("list snapshots: %w", err)
	}

	var latest raft.Configuration
	if len(snaps) > 0 {
		latest = snaps[0].Configuration // the newest
		first = max(first, snaps[0].Index+1)
	}

	// The last configuration entry after the snapshot, if any, is newer than the snapshot's.
	for i := last; i >= first && i > 0; i-- {
		var entry raft.Log
		if err := d.retryingLog.GetLog(i, &entry); err != nil {
			return none, fmt.Errorf("read log: %w", err)
		}
		if entry.Type == raft.LogConfiguration {
			// Raft panics on a configuration that it cannot decode, so turn that into an error.
			err := disk.CatchPanic(func() error {
				latest = raft.DecodeConfiguration(entry.Data)
				return nil
			})
			return latest, err
		}
	}
	return latest, nil
}

// isSoleVoter reports whether this server is the only voter in conf.
func (d *data) isSoleVoter(conf raft.Configuration) bool {
	voters := votersOf(conf.Servers)
	return len(voters) == 1 && voters[0].ID == d.id()
}
