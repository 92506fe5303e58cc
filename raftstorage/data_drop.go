package raftstorage

import (
	"bytes"
	"errors"
	"fmt"
	"os"

	"github.com/hashicorp/raft"

	"github.com/dgate-io/caddy-dgate/internal/lib/atomicfile"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/disk"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/form"
)

// dropCluster deletes this server's state, log and snapshots, so that it can join another cluster. joining is that
// cluster's ID. Raft must be stopped. If dropCluster is interrupted, the next start completes it.
func (d *data) dropCluster(joining string) error {
	// Record the intent first. clusterPledge is the file of this node's promises to clusters, which the next start
	// reads.
	err := d.clusterPledge.Change(func(v *form.Promises) error {
		v.Dropping = true
		v.Joining = joining
		return nil
	})
	if err != nil {
		return err
	}

	if err := d.clearState(); err != nil {
		// The log is still complete, so cancel the drop and stay in the current cluster.
		cancelErr := d.clusterPledge.Change(func(v *form.Promises) error {
			v.Dropping = false
			v.Joining = ""
			return nil
		})
		return errors.Join(err, cancelErr)
	}
	return d.finishDrop() // if this fails, it is retried before raft next starts
}

// clearState empties the state by restoring the snapshot of a new, temporary one.
func (d *data) clearState() (err error) {
	dir, err := os.MkdirTemp(d.cfg.Dir, "empty-")
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	empty, err := state.Open(dir, state.Options{})
	if err != nil {
		return err
	}

	var snapshot bytes.Buffer
	if _, err := empty.Snapshot(&snapshot); err != nil {
		return errors.Join(err, empty.Close())
	}
	return errors.Join(empty.Close(), d.db.Restore(&snapshot))
}

// finishDrop completes dropCluster once the state is empty. It deletes the log, snapshots and cluster-id file, and
// resets raft's term. Raft must be stopped.
func (d *data) finishDrop() error {
	first, last, err := d.logBounds()
	if err != nil {
		return err
	}

	if err := errors.Join(d.markStateIncomplete(), d.commitIndex.Reset()); err != nil {
		return err
	}

	if err := d.dropSnapshotsAndClusterID(); err != nil {
		return err
	}

	if last > 0 {
		if err := d.logs.DeleteRange(first, last); err != nil {
			return fmt.Errorf("empty the log: %w", err)
		}
	}

	// Reset raft's current term, and the term of its last vote.
	for _, key := range [][]byte{currentTermKey, []byte("LastVoteTerm")} {
		if err := d.stable.SetUint64(key, 0); err != nil {
			return fmt.Errorf("empty the log: %w", err)
		}
	}

	d.snapshotStats.snapshotIndex.Store(0)
	d.snapshotStats.snapshotTime.Store(0)
	return d.clusterPledge.Change(func(v *form.Promises) error {
		v.Dropping = false
		return nil
	})
}

// dropSnapshotsAndClusterID replaces d.snaps with an empty store. Unless the node runs in memory, it also replaces the
// cluster-id file with the empty joiningFile, which marks a node that has no log and waits to be admitted.
func (d *data) dropSnapshotsAndClusterID() error {
	if d.cfg.Memory {
		d.snaps = &disk.Snapshots{SnapshotStore: raft.NewInmemSnapshotStore()}
		return nil
	}

	if err := os.RemoveAll(d.cfg.path(disk.SnapshotDir)); err != nil {
		return fmt.Errorf("snapshot directory: %w", err)
	}
	var err error
	if d.snaps, err = disk.OpenSnapshots(d.cfg.dir(), newLogger(d.cfg.Logger)); err != nil {
		return err
	}

	const withSync = true
	removeErr := atomicfile.Remove(d.cfg.path(clusterIDFile))
	writeErr := atomicfile.Write(d.cfg.path(joiningFile), nil, withSync)
	if err := errors.Join(removeErr, writeErr); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	return nil
}

// resumeDropCluster completes an interrupted [data.dropCluster]. It deletes state.db, so it must run before that file
// is opened.
func (d *data) resumeDropCluster() error {
	if !d.clusterPledge.Promises().Dropping {
		return nil
	}
	if err := atomicfile.Remove(d.cfg.path(state.FileName)); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	return d.finishDrop()
}
