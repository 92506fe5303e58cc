package state

import (
	"errors"
	"fmt"
	"math/bits"
	"os"
	"path/filepath"
	"runtime"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/dgate-io/caddy-dgate/internal/lib/atomicfile"
	"github.com/dgate-io/caddy-dgate/internal/store/state/boltfile"
)

// dirtyFile names a marker file. Open writes it and Close removes it, so finding it at startup indicates an unclean
// shutdown. Any page of state.db may then be outdated, even without a reboot: a network volume that is detached loses
// unsynced writes too. Checksums cannot reveal that, because an outdated page was once valid.
const dirtyFile = "dirty"

// FileNames returns the names of the files in which a state keeps its data.
func FileNames() []string { return []string{FileName, FileName + ".new"} }

// boltOptions returns the options for state.db. Writes skip fsync, because the state is rebuilt from the Raft log after
// a crash. The initial mmap is large because bbolt must wait for all readers before it can remap a growing file.
func boltOptions() *bolt.Options {
	opts := &bolt.Options{
		Timeout:        time.Second,
		NoSync:         true,
		NoGrowSync:     true,
		NoFreelistSync: true,
		FreelistType:   bolt.FreelistMapType,
	}
	if bits.UintSize == 64 && runtime.GOOS != "windows" { // Windows would grow the file to the mmap size
		opts.InitialMmapSize = 1 << 30
	}
	return opts
}

// damageError means that a file is corrupt, as opposed to written by a newer version.
type damageError struct{ err error }

func (e *damageError) Error() string { return "state.db is damaged: " + e.err.Error() }
func (e *damageError) Unwrap() error { return e.err }

// deleteForRebuild deletes the database. No data is lost, because it can be rebuilt from the log and snapshots.
func (db *DB) deleteForRebuild(reason string) error {
	switch err := os.Remove(db.path()); {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("rebuild state: %w", err)
	}
	db.rebuildReason = reason
	return nil
}

// openFile opens state.db if it is valid, and otherwise creates a new one. dirtyFileErr is the error from writing
// [dirtyFile], if any. If it is set, openFile returns it instead of creating a database: without the dirty file, a
// machine crash could lose unsynced writes unnoticed.
func (db *DB) openFile(dirtyFileErr error) error {
	if _, err := os.Stat(db.path()); err != nil && dirtyFileErr != nil {
		return dirtyFileErr
	}

	boltDB, metadata, err := openAndVerify(db.path())
	if damage, ok := errors.AsType[*damageError](err); ok {
		if err := db.deleteForRebuild(damage.Error()); err != nil {
			return err
		}
		if dirtyFileErr != nil {
			return dirtyFileErr
		}
		boltDB, metadata, err = openAndVerify(db.path())
	}
	if err != nil {
		return err
	}

	db.handle = &handle{bolt: boltDB, drained: make(chan struct{})}
	db.meta = metadata
	return nil
}

// markDirty durably writes [dirtyFile], unless it exists. It must be called before any write to state.db.
func (db *DB) markDirty() error {
	if !db.needsDirtyFile {
		return nil
	}
	const sync = true
	if err := atomicfile.Write(filepath.Join(db.dir, dirtyFile), []byte("state.db is open\n"), sync); err != nil {
		return fmt.Errorf("state directory: %w", err)
	}
	db.needsDirtyFile = false
	return nil
}

// openAndVerify opens the database at path, creating it if there is none, and verifies all of it.
func openAndVerify(path string) (*bolt.DB, meta, error) {
	if _, err := boltfile.Check(path); err != nil {
		return nil, meta{}, &damageError{err}
	}

	b, err := bolt.Open(path, 0o600, boltOptions())
	if err != nil {
		return nil, meta{}, fmt.Errorf("open state: %w", err)
	}

	m, err := initOrVerify(b)
	if err != nil {
		return nil, meta{}, errors.Join(err, b.Close())
	}
	return b, m, nil
}

// initOrVerify initializes an empty database, or verifies an existing one.
func initOrVerify(b *bolt.DB) (meta, error) {
	m := meta{format: fileFormat}
	var isEmpty bool
	err := b.View(func(tx *bolt.Tx) (err error) {
		isEmpty = tx.Bucket(bucketMeta) == nil
		if !isEmpty {
			m, err = verifyDatabase(tx)
		}
		return err
	})
	if isEmpty {
		err = b.Update(func(tx *bolt.Tx) error { return createBuckets(tx, &m) })
	}
	return m, err
}

// createBuckets initializes an empty database with the metadata m.
func createBuckets(tx *bolt.Tx, m *meta) error {
	for _, name := range allBuckets {
		if _, err := tx.CreateBucketIfNotExists(name); err != nil {
			return fmt.Errorf("create state: %w", err)
		}
	}
	return m.write(tx)
}

// verifyDatabase checks the file format, the buckets, and the checksums of all resources and history records, so that
// corruption is found at startup. It returns the state's metadata.
func verifyDatabase(tx *bolt.Tx) (meta, error) {
	m, err := readMeta(tx)
	var newerFormat *newerFormatError
	if errors.As(err, &newerFormat) || (err == nil && m.format != fileFormat) {
		return m, fmt.Errorf("open state: state.db was written by a newer version of the program (format %d)", m.format)
	}
	if err != nil {
		return m, &damageError{err}
	}

	for _, name := range allBuckets {
		if tx.Bucket(name) == nil {
			return m, &damageError{fmt.Errorf("it has no %s", name)}
		}
	}

	if err := verifyResources(tx); err != nil {
		return m, &damageError{err}
	}
	if err := verifyHistory(tx); err != nil {
		return m, &damageError{err}
	}
	return m, nil
}

// verifyResources checks the checksum of each resource.
func verifyResources(tx *bolt.Tx) error {
	resources := tx.Bucket(bucketResources)
	return resources.ForEachBucket(func(kind []byte) error {
		return resources.Bucket(kind).ForEach(func(k, v []byte) error {
			if _, err := cutChecksum(v); err != nil {
				key, _ := splitItemKey(string(kind), k)
				return damagedError(key, err)
			}
			return nil
		})
	})
}

// markClean removes the dirty file. The state must have been synced.
func markClean(dir string) error {
	if err := os.Remove(filepath.Join(dir, dirtyFile)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("close state: %w", err)
	}
	return nil
}
