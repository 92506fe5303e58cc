package raftstorage

import (
	"errors"
	"fmt"
	"os"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/atomicfile"
	"github.com/dgate-io/caddy-dgate/internal/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/disk"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/form"
)

// openFiles opens a data directory: the log first, because its lock makes the rest ours, then
// the state, which is brought up to the newest snapshot if it is behind that.
func (d *data) openFiles(c *Cluster) (err error) {
	if d.files, err = disk.OpenLog(d.cfg.dir()); err != nil {
		return err
	}
	d.logs, d.stable = d.files, d.files
	d.guard = d.newGuard(d.stop)
	if d.snaps, err = disk.OpenSnapshots(d.cfg.dir(), newLogger(d.cfg.Logger)); err != nil {
		return err
	}
	if d.pledge, err = form.Open(d.cfg.path(form.File)); err != nil {
		return err
	}
	if err := d.resumeDrop(); err != nil {
		return err
	}
	fresh, err := d.isFresh()
	if err != nil {
		return err
	}
	id, err := serverID(d.cfg, fresh)
	if err != nil {
		return err
	}
	d.setID(raft.ServerID(id))
	if err := d.begin(c, fresh); err != nil {
		return err
	}
	if d.db, err = state.Open(d.cfg.Dir, state.Options{BootID: d.cfg.bootID}); err != nil {
		return err
	}
	if fresh && d.db.Applied() > 0 {
		return d.logLost()
	}
	if d.rebuilt = d.db.Rebuilt(); d.rebuilt == "" && d.db.Applied() == 0 && !fresh {
		d.rebuilt = "state.db was missing"
	}
	if err := d.bringUp(); err != nil {
		return err
	}
	return d.checkTogether()
}

// openMemory makes a store that keeps nothing.
func (d *data) openMemory() error {
	dir, err := os.MkdirTemp("", "dgate-memory-")
	if err != nil {
		return fmt.Errorf("temporary directory: %w", err)
	}
	d.cfg.Dir = dir
	logs := raft.NewInmemStore()
	d.logs, d.stable = logs, logs
	d.guard = d.newGuard(d.stop)
	d.snaps = &disk.Snapshots{SnapshotStore: raft.NewInmemSnapshotStore()}
	if d.db, err = state.Open(dir, state.Options{BootID: d.cfg.bootID}); err != nil {
		return errors.Join(err, removeMemory(dir))
	}
	d.setID(raft.ServerID(newServerID()))
	d.pledge, err = form.Open("")
	return err
}

func removeMemory(dir string) error {
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("temporary directory: %w", err)
	}
	return nil
}

// newGuard makes a guard for one run of raft, which ends with stop.
func (d *data) newGuard(stop <-chan struct{}) *disk.Guard {
	logs, stable := d.logs, d.stable
	if d.cfg.faults != nil {
		logs, stable = d.cfg.faults(logs, stable)
	}
	return disk.NewGuard(disk.Options{
		Logs: logs, Stable: stable, Logger: d.log, Pause: d.cfg.timing.retry, Stop: stop, Grown: d.logGrew,
		Stall: d.cfg.timing.stall,
	})
}

// isFresh tells a directory in which there is nothing yet. If the log is what is missing, the state
// is perhaps the last copy of everything: it is refused before anything opens and discards it.
func (d *data) isFresh() (bool, error) {
	last, err := d.guard.LastIndex()
	if err != nil {
		return false, fmt.Errorf("read log: %w", err)
	}
	if last > 0 {
		return false, nil
	}
	snaps, err := d.snaps.List()
	if err != nil {
		return false, fmt.Errorf("list snapshots: %w", err)
	}
	term, err := d.guard.GetUint64(currentTerm)
	if err != nil && !disk.IsAnswer(err) {
		return false, fmt.Errorf("read log: %w", err)
	}
	if len(snaps) > 0 && term >= snaps[0].Term {
		return false, nil // a snapshot has replaced all of the log
	}
	_, waiting := os.Stat(d.cfg.path(joiningFile))
	switch info, err := os.Stat(d.cfg.path(state.FileName)); {
	case len(snaps) > 0 || err == nil && info.Size() > 0 && waiting != nil:
		return false, d.logLost()
	case err != nil && !errors.Is(err, os.ErrNotExist):
		return false, fmt.Errorf("data directory: %w", err)
	}
	return true, nil
}

func (d *data) logLost() error {
	return disk.Damaged(fmt.Errorf("the log in %s is empty, but there is a state or a snapshot: restore %s from a backup", d.cfg.Dir, disk.LogFile))
}

// begin makes a new directory that of a cluster of one, or notes that others are waited for. The
// log has its first entry, or the note is there, before there is a state.
func (d *data) begin(c *Cluster, fresh bool) error {
	path := d.cfg.path(joiningFile)
	switch {
	case !fresh:
		return atomicfile.Remove(path)
	case c.mayBegin() && d.pledge.Promises().Cluster() == "":
		address := string(localAddress)
		if c != nil && c.Advertise != "" {
			address = c.Advertise // until the leader corrects it
		}
		_, err := d.bootstrap(address)
		return errors.Join(err, atomicfile.Remove(path))
	}
	if err := atomicfile.Write(path, nil, true); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	return nil
}

// bringUp restores the newest snapshot that is sound, if the state is behind it.
func (d *data) bringUp() error {
	list, err := d.snaps.List()
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	var problems []error
	for _, meta := range list {
		err := d.restore(meta)
		if err == nil {
			d.upkeep.restored(meta)
			return nil
		}
		if state.NoSpace(err) {
			return fmt.Errorf("no space to restore snapshot %s: %w", meta.ID, err)
		}
		d.log().Error("a snapshot cannot be used; trying the previous one", zap.String("snapshot", meta.ID), zap.Error(err))
		d.snaps.Hide(meta.ID)
		problems = append(problems, fmt.Errorf("snapshot %s: %w", meta.ID, err))
	}
	if len(problems) == 0 {
		return nil
	}
	first, err := d.guard.FirstIndex()
	if err == nil && first == 1 {
		return nil // the log still has everything
	}
	return disk.Damaged(errors.Join(append(problems, err)...))
}

// restore loads a snapshot into the state, unless the state is as new.
func (d *data) restore(meta *raft.SnapshotMeta) error {
	header, err := d.snaps.Header(meta.ID)
	if err != nil {
		return err
	}
	if d.db.Applied() >= header.Index {
		return nil
	}
	_, r, err := d.snaps.Open(meta.ID)
	if err != nil {
		return err
	}
	return errors.Join(d.db.Restore(r), r.Close())
}

// logEnds are the indexes of the first and the last entry of the log; 0 if it is empty.
func (d *data) logEnds() (first, last uint64, err error) {
	if first, err = d.guard.FirstIndex(); err == nil {
		last, err = d.guard.LastIndex()
	}
	if err != nil {
		return 0, 0, fmt.Errorf("read log: %w", err)
	}
	return first, last, nil
}

// checkTogether refuses a log, a state and a snapshot that are not of one piece, and a log with
// damaged entries, before raft gets to see them.
func (d *data) checkTogether() error {
	first, last, err := d.logEnds()
	if err != nil {
		return err
	}
	snapshot := d.upkeep.snapshotIndex.Load()
	applied := d.db.Applied()
	switch {
	case last > 0 && first > snapshot+1:
		return disk.Damaged(fmt.Errorf("the log begins at %d and the newest usable snapshot ends at %d: entries are missing; restore the data directory from a backup", first, snapshot))
	case applied > max(last, snapshot):
		return disk.Damaged(fmt.Errorf("the state is at index %d and the log ends at %d: they do not belong together", applied, max(last, snapshot)))
	}
	for i := first; i <= last && i > 0; i++ {
		var entry raft.Log
		err := d.guard.GetLog(i, &entry)
		if errors.Is(err, raft.ErrLogNotFound) && i <= snapshot {
			i = snapshot // a snapshot that came from a leader stands for what was never here
			continue
		}
		if err != nil {
			return d.cfg.dir().DamagedLog(fmt.Errorf("entry %d: %w", i, err))
		}
		if entry.Index != i {
			return d.cfg.dir().DamagedLog(fmt.Errorf("entry %d has the index %d", i, entry.Index))
		}
		if entry.Type == raft.LogCommand || entry.Type == raft.LogConfiguration {
			d.behind = i > applied
		}
		if entry.Type == raft.LogCommand {
			if err := state.Verify(entry.Data); err != nil {
				return d.cfg.dir().DamagedLog(fmt.Errorf("entry %d: %w", i, err))
			}
		}
		if i == applied && entry.Term != d.db.AppliedTerm() {
			return disk.Damaged(fmt.Errorf("the state has entry %d of term %d and the log that of term %d: they do not belong together", i, d.db.AppliedTerm(), entry.Term))
		}
	}
	return nil
}
