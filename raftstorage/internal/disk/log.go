package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/lib/atomicfile"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/internal/store/state/boltfile"
)

// Dir is a data directory.
type Dir struct {
	Path   string
	Logger func() *zap.Logger
	// CompactSize is the size above which raft.db is compacted.
	CompactSize int64
}

func (d Dir) path(name string) string { return filepath.Join(d.Path, name) }

// Names in the data directory.
const (
	LogFile     = "raft.db"
	LockFile    = "node.lock"
	SnapshotDir = "snapshots"
)

// Log is an open raft.db. The file lock on raft.db keeps other processes out; node.lock only names the holder.
type Log struct {
	*raftboltdb.BoltStore
	info os.FileInfo
	dir  Dir
}

// Moved reports whether raft.db was removed or replaced, with the error from os.Stat if there is one.
func (l *Log) Moved() (moved bool, err error) {
	info, err := os.Stat(l.dir.path(LogFile))
	return err != nil || !os.SameFile(info, l.info), err
}

// LogOptions returns the bbolt options for raft.db. They keep bbolt's free list in memory only. Deleting old entries
// makes that list large, so persisting it would make each append write megabytes instead of kilobytes.
func LogOptions(readOnly bool) *bolt.Options {
	return &bolt.Options{
		Timeout:        time.Second,
		NoFreelistSync: true,
		FreelistType:   bolt.FreelistMapType,
		ReadOnly:       readOnly,
	}
}

// OpenLog opens raft.db exclusively, after checking it for damage and compacting it if it is mostly unused. No file in
// the directory is changed before the lock is held.
func OpenLog(d Dir) (*Log, error) {
	if err := os.MkdirAll(d.Path, 0o700); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	// Only its owner can change the mode of a directory, and the root of a volume often belongs to root. The files in
	// it are private either way.
	if err := os.Chmod(d.Path, 0o700); err != nil && !errors.Is(err, os.ErrPermission) {
		return nil, fmt.Errorf("data directory: %w", err)
	}

	report, err := checkLog(d)
	if err != nil {
		return nil, err
	}

	if worthCompacting(report, d.CompactSize) {
		oldFile, err := compactLog(d)
		switch {
		case state.IsDiskFull(err):
			d.Logger().Warn("not enough disk space to compact the raft log; skipping", zap.Error(err))
		case err != nil:
			return nil, err
		default:
			// Keep the old file locked until the new one is open. The old file was only read, so a Close error is
			// harmless.
			defer oldFile.Close()
		}
	}

	isNewFile := report.Size == 0
	store, err := openBolt(d, isNewFile)
	if err != nil {
		return nil, err
	}

	info, err := os.Stat(d.path(LogFile))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("data directory: %w", err), store.Close())
	}
	if err := writePIDFile(d); err != nil {
		return nil, errors.Join(err, store.Close())
	}

	return &Log{BoltStore: store, info: info, dir: d}, nil
}

// openBolt opens raft.db. A new file that a full disk left incomplete is removed, because it would look damaged.
func openBolt(d Dir, isNewFile bool) (opened *raftboltdb.BoltStore, err error) {
	err = CatchPanic(func() error {
		const readOnly = false
		opened, err = raftboltdb.New(raftboltdb.Options{Path: d.path(LogFile), BoltOptions: LogOptions(readOnly)})
		return err
	})
	switch {
	case isLockTimeout(err):
		return nil, inUseError(d)
	case isNewFile && state.IsDiskFull(err):
		err = errors.Join(err, atomicfile.Remove(d.path(LogFile)))
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", d.path(LogFile), err)
	}
	return opened, nil
}

// isLockTimeout reports whether err means that another process holds the database lock.
func isLockTimeout(err error) bool { return errors.Is(err, bolterrors.ErrTimeout) }

// checkLog checks raft.db for corruption before the file is opened for writing. It holds a shared file lock during the
// check, so that writes by another process are not mistaken for damage. The report is zero if the file is missing or
// empty.
func checkLog(d Dir) (report boltfile.Report, err error) {
	path := d.path(LogFile)
	info, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) || (err == nil && info.Size() == 0) {
		return report, nil
	}
	if err != nil {
		return report, fmt.Errorf("data directory: %w", err)
	}

	var lockHolder *bolt.DB
	err = CatchPanic(func() (err error) {
		const readOnly = true // takes the shared lock
		lockHolder, err = bolt.Open(path, 0o600, LogOptions(readOnly))
		return err
	})
	if isLockTimeout(err) {
		return report, inUseError(d)
	}
	if err != nil {
		return report, d.DamagedLogError(err)
	}

	if report, err = boltfile.Check(path); err != nil {
		err = d.DamagedLogError(err)
	}
	return report, errors.Join(err, lockHolder.Close())
}

// DamagedLogError wraps err in a [DamageError] that advises restoring a backup. The log is the only file that cannot be
// rebuilt locally.
func (d Dir) DamagedLogError(err error) error {
	return WrapAsDamage(fmt.Errorf(
		"%s is damaged and was left as it is; restore the data directory from a backup: %w", d.path(LogFile), err,
	))
}

// Close closes the log and releases the directory.
func (l *Log) Close() error {
	var removeErr error
	if err := os.Remove(l.dir.path(LockFile)); err != nil && !errors.Is(err, os.ErrNotExist) {
		removeErr = err
	}
	return errors.Join(removeErr, l.BoltStore.Close())
}

// writePIDFile writes the PID file, so that a process that finds the directory locked can name the holder in its error.
// A full disk is not an error.
func writePIDFile(d Dir) error {
	text := fmt.Sprintf("%d %s\n", os.Getpid(), time.Now().UTC().Format(time.RFC3339))
	const syncToDisk = false
	err := atomicfile.Write(d.path(LockFile), []byte(text), syncToDisk)
	if state.IsDiskFull(err) {
		d.Logger().Warn("failed to write the PID file, which is only informational", zap.Error(err))
		return nil
	}
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	return nil
}

// inUseError returns the error for a directory that another process has locked. It includes the process ID if the PID
// file has one.
func inUseError(d Dir) error {
	text, _ := os.ReadFile(d.path(LockFile)) // on error, the message omits the PID
	pid, since, _ := strings.Cut(strings.TrimSpace(string(text)), " ")
	if _, err := strconv.Atoi(pid); err != nil {
		return fmt.Errorf(
			"the data directory %s is in use by another process: stop it, or set another data_dir", d.Path,
		)
	}
	return fmt.Errorf(
		"the data directory %s is in use by process %s, since %s: stop it, or set another data_dir", d.Path, pid, since,
	)
}

// DamageError reports a data directory that this server cannot run on. A cluster member can move its files aside and
// rejoin as a new server, because its peers have the same data.
type DamageError struct{ err error }

func (d *DamageError) Error() string { return d.err.Error() }
func (d *DamageError) Unwrap() error { return d.err }

// WrapAsDamage wraps err in a [DamageError].
func WrapAsDamage(err error) error { return &DamageError{err} }
