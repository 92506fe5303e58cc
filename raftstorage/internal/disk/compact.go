package disk

import (
	"errors"
	"fmt"
	"os"

	bolt "go.etcd.io/bbolt"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/lib/atomicfile"
	"github.com/dgate-io/caddy-dgate/internal/store/state/boltfile"
)

// raft.db never shrinks by itself, so it is rewritten at startup if it is large and mostly free space.
const (
	CompactSize = 256 << 20 // bytes; smaller files are left alone
	compactTx   = 4 << 20   // bytes per transaction while copying
)

// worthCompacting reports whether the file is larger than size bytes and more than half unused.
func worthCompacting(r boltfile.Report, size int64) bool { return r.Size > size && r.Used < r.Size/2 }

// compactLog rewrites raft.db and returns the old database, still open. Its file lock keeps other processes out, so the
// caller must close it only after opening the new file.
func compactLog(d Dir) (old *bolt.DB, err error) {
	path := d.path(LogFile)
	temp := path + ".compact"

	err = CatchPanic(func() (err error) {
		const readOnly = false // opening for writing takes the exclusive lock
		old, err = bolt.Open(path, 0o600, LogOptions(readOnly))
		return err
	})
	if isLockTimeout(err) {
		return nil, inUseError(d)
	}
	if err != nil {
		return nil, fmt.Errorf("compact %s: %w", path, err)
	}

	err = errors.Join(writePIDFile(d), copyLog(old, temp))
	if err == nil {
		err = os.Rename(temp, path)
	}
	if err != nil {
		err = errors.Join(err, atomicfile.Remove(temp), old.Close())
		return nil, fmt.Errorf("compact %s: %w", path, err)
	}

	d.Logger().Info("the raft log was compacted", zap.String("file", path))
	return old, nil
}

// copyLog copies everything to a new file and syncs it.
func copyLog(from *bolt.DB, path string) error {
	if err := atomicfile.Remove(path); err != nil {
		return err
	}

	to, err := bolt.Open(path, 0o600, &bolt.Options{
		NoFreelistSync: true, FreelistType: bolt.FreelistMapType, NoSync: true,
	})
	if err != nil {
		return err
	}

	err = bolt.Compact(to, from, compactTx)
	if err == nil {
		err = to.Sync()
	}
	return errors.Join(err, to.Close())
}
