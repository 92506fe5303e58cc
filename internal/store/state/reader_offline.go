package state

import (
	"fmt"
	"path/filepath"

	bolt "go.etcd.io/bbolt"

	"github.com/dgate-io/caddy-dgate/internal/store/state/boltfile"
)

// StoredNames returns the names of the resources of a kind by reading state.db in dir directly, without modifying it.
// The database must not be open. Callers use it to inspect a data directory that they cannot open normally.
func StoredNames(dir, kind string) (names []string, err error) {
	path := filepath.Join(dir, FileName)
	report, err := boltfile.Check(path)
	if err != nil {
		return nil, &damageError{err}
	}
	// A missing or empty file has no resources.
	if report.Size == 0 {
		return nil, nil
	}

	opts := boltOptions()
	opts.ReadOnly = true
	opts.InitialMmapSize = 0
	db, err := bolt.Open(path, 0o600, opts)
	if err != nil {
		return nil, fmt.Errorf("open state: %w", err)
	}

	err = db.View(func(tx *bolt.Tx) (err error) {
		names, err = namesOfKind(tx, kind)
		return err
	})

	if closeErr := db.Close(); err == nil {
		err = closeErr
	}
	return names, err
}

// namesOfKind returns the names of the resources of a kind. The buckets need not exist.
func namesOfKind(tx *bolt.Tx, kind string) ([]string, error) {
	resources := tx.Bucket(bucketResources)
	if resources == nil {
		return nil, nil
	}
	bucket := resources.Bucket([]byte(kind))
	if bucket == nil {
		return nil, nil
	}

	var names []string
	err := bucket.ForEach(func(k, _ []byte) error {
		key, ok := splitItemKey(kind, k)
		if !ok {
			return errMalformed
		}
		names = append(names, key.Name)
		return nil
	})
	return names, err
}
