package state

import (
	"bytes"
	"encoding/binary"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// A resource ceases to exist at its expiry time. Reads compare that time with the local clock. Applying a command
// compares it with [Command.Time] instead, so that all nodes agree. Each command also deletes a batch of expired
// resources from the database.

// maxExpired limits how many expired resources one command deletes in addition to its own changes.
const maxExpired = 500

// expiryOf converts an expiry time to Unix milliseconds. It returns 0, meaning never, only for the zero time.
func expiryOf(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return max(t.UnixMilli(), 1)
}

func (s *storedValue) expired(now time.Time) bool {
	return s.expires != 0 && s.expires <= now.UnixMilli()
}

// expiryKey returns a resource's key in bucketExpiries, which sorts by expiry time.
func expiryKey(key resource.Key, s *storedValue) []byte {
	return append(binary.BigEndian.AppendUint64(nil, uint64(s.expires)), joinKey(key.Kind, key.Namespace, key.Name)...)
}

// addToExpiryIndex adds a resource to bucketExpiries, if it expires.
func addToExpiryIndex(tx *bolt.Tx, key resource.Key, s *storedValue) error {
	if s.expires == 0 {
		return nil
	}
	expiries, err := tx.CreateBucketIfNotExists(bucketExpiries)
	if err != nil {
		return err
	}
	return expiries.Put(expiryKey(key, s), nil)
}

func removeFromExpiryIndex(tx *bolt.Tx, key resource.Key, s *storedValue) error {
	if s.expires == 0 {
		return nil
	}
	return tx.Bucket(bucketExpiries).Delete(expiryKey(key, s))
}

// listExpired lists up to limit expired resources, earliest first.
func listExpired(tx *bolt.Tx, now time.Time, limit int) (keys []resource.Key, err error) {
	expiries := tx.Bucket(bucketExpiries)
	if expiries == nil || now.UnixMilli() < 0 {
		return nil, nil
	}

	// Keys begin with the expiry time, so those of expired resources sort before end.
	end := binary.BigEndian.AppendUint64(nil, uint64(now.UnixMilli())+1)
	cursor := expiries.Cursor()
	for k, _ := cursor.First(); k != nil && len(keys) < limit && bytes.Compare(k, end) < 0; k, _ = cursor.Next() {
		key, ok := splitKey(k[min(len(k), 8):]) // skip the 8 bytes of the time
		if !ok {
			return nil, damagedError(key, errMalformed)
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// addExpiredDeletions adds the deletion of expired resources to the plan.
func (p *plan) addExpiredDeletions() error {
	keys, err := listExpired(p.tx, p.now, maxExpired)
	// Loading an expired resource into the plan marks it as deleted.
	for _, key := range keys {
		if _, err := p.ensureEffect(key); err != nil {
			return err
		}
	}
	return err
}

// HasExpired reports whether there are expired resources to delete. Applying any command deletes some.
func (db *DB) HasExpired(now time.Time) (found bool, err error) {
	err = db.View(func(r *Reader) error {
		keys, err := listExpired(r.tx, now, 1)
		found = len(keys) > 0
		return err
	})
	return found, err
}
