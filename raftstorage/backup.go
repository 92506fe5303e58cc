package raftstorage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Backup writes a consistent copy of all user data to w. It reads only local state, so it also works on a node that has
// no leader or is read-only. A truncated backup is detected when it is read. Secrets stay encrypted as stored: with
// data keys that are wrapped by the configured encryption keys.
//
// The backup is spooled to the data directory, so that a slow w blocks nothing else. If the disk is full, or the
// directory is gone, it is written to w directly.
func (n *Node) Backup(ctx context.Context, w io.Writer) (state.SnapshotHeader, error) {
	s, err := n.currentStore()
	if err != nil {
		return state.SnapshotHeader{}, err
	}

	header, err := s.backup(ctx, time.Now().UTC(), &stoppableWriter{cancelableWriter(ctx, w), s.stop})
	if err != nil {
		return state.SnapshotHeader{}, fmt.Errorf("backup: %w", err)
	}
	return header, nil
}

// backup writes a backup to a temporary file, and then copies that to w. If the file cannot be created, or the disk
// fills up, it writes to w directly: this process may have the only copy of the data, so the backup must not depend on
// the disk.
func (s *store) backup(ctx context.Context, now time.Time, w io.Writer) (header state.SnapshotHeader, err error) {
	f, err := newSpool(s.cfg.Dir)
	if err != nil {
		return s.db.BackupWith(w, now, s.cfg.BackupUsage)
	}

	header, err = s.db.BackupWith(&stoppableWriter{cancelableWriter(ctx, f), s.stop}, now, s.cfg.BackupUsage)
	if err != nil {
		err = errors.Join(err, f.discard())
		if state.IsDiskFull(err) {
			return s.db.BackupWith(w, now, s.cfg.BackupUsage)
		}
		return header, err
	}

	defer func() { err = errors.Join(err, f.discard()) }()
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return header, err
	}
	_, err = io.Copy(w, f.File)
	return header, err
}

// spool is a private temporary file in the data directory.
type spool struct{ *os.File }

// spoolPattern matches spool files. A killed process can leave one behind on systems that cannot unlink open files.
const spoolPattern = "spool-*.tmp"

// newSpool creates a spool file in dir. It unlinks the file at once, so that a crash leaves nothing behind.
func newSpool(dir string) (*spool, error) {
	f, err := os.CreateTemp(dir, spoolPattern)
	if err != nil {
		return nil, err
	}
	_ = os.Remove(f.Name()) // if this fails, discard removes it
	return &spool{f}, nil
}

// discard closes the file, and removes it if it still exists.
func (f *spool) discard() error {
	err := f.Close()
	if removeErr := os.Remove(f.Name()); removeErr != nil && !errors.Is(removeErr, os.ErrNotExist) {
		err = errors.Join(err, removeErr)
	}
	return err
}

// cancelableWriter returns a writer that fails once ctx is done.
func cancelableWriter(ctx context.Context, w io.Writer) io.Writer { return &contextWriter{ctx, w} }

type contextWriter struct {
	ctx context.Context //nolint:containedctx // scoped to one call
	w   io.Writer
}

func (w *contextWriter) Write(b []byte) (int, error) {
	if w.ctx.Err() != nil {
		return 0, context.Cause(w.ctx)
	}
	return w.w.Write(b)
}
