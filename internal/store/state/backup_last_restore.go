package state

import (
	"encoding/json"
	"fmt"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Restored describes the backup that was restored last.
type Restored struct {
	// ID is the ID of the [Restore].
	ID string `json:"id"`
	// ClusterID and Index identify the state that was backed up.
	ClusterID string `json:"cluster"`
	Index     uint64 `json:"index"`
	// Taken is when the backup was made, in UTC.
	Taken time.Time `json:"taken"`
	// At is when the backup was restored, in UTC.
	At time.Time `json:"at"`
	// Version is the index of the restore in the history.
	Version uint64 `json:"-"`
}

func restoredKey() resource.Key { return resource.Key{Kind: Setting, Name: "restored"} }

// LastRestore describes the most recently restored backup. found is false if no backup was ever restored.
func (db *DB) LastRestore() (restored Restored, found bool, err error) {
	err = db.View(func(r *Reader) error {
		rec, ok, err := r.Get(restoredKey())
		if err != nil || !ok {
			return err
		}

		found = true
		restored.Version = rec.Version
		if err := json.Unmarshal(rec.Data, &restored); err != nil {
			return fmt.Errorf("stored %s: %w", restoredKey(), err)
		}
		return nil
	})
	return restored, found, err
}

// RequireLast returns an operation that fails its command if a backup has been restored after r. With the zero
// Restored, it requires that none was ever restored.
func (r Restored) RequireLast() Op { return Require(restoredKey(), IfVersion(r.Version)) }

// recordRestore records the restore, for [DB.LastRestore].
func (r *replacement) recordRestore(tx *bolt.Tx, backup meta) error {
	header := backup.header()
	at := r.cmd.Time.UTC()
	data, err := json.Marshal(Restored{
		ID: r.restore.ID, ClusterID: header.ClusterID, Index: header.Index, Taken: header.Taken, At: at,
	})
	if err != nil {
		return &contentError{err} // only a timestamp can fail to encode, so every node rejects the backup alike
	}

	settings, err := tx.Bucket(bucketResources).CreateBucketIfNotExists([]byte(restoredKey().Kind))
	if err != nil {
		return err
	}
	stored := &storedValue{
		created: at.UnixNano(), updated: at.UnixNano(), version: r.meta.version(r.entry.Index), data: data,
	}
	return settings.Put(itemKey(restoredKey()), stored.encode())
}
