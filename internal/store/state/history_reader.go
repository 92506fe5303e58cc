package state

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"

	bolt "go.etcd.io/bbolt"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// History iterates, newest first, over the transactions whose index is less than before. If before is 0, it visits all
// transactions. Iteration stops after an error.
func (r *Reader) History(before uint64) iter.Seq2[*Transaction, error] {
	return func(yield func(*Transaction, error) bool) {
		bucket := r.tx.Bucket(bucketHistory)
		if bucket == nil {
			return
		}

		cursor := bucket.Cursor()
		for k, v := seekBefore(cursor, before); k != nil; k, v = cursor.Prev() {
			t, err := decodeTransaction(k, v)
			if !yield(t, err) || err != nil {
				return
			}
		}
	}
}

// seekBefore moves cursor to the newest transaction whose index is less than before, or to the newest of all if before
// is 0. key is nil if there is none.
func seekBefore(cursor *bolt.Cursor, before uint64) (key, value []byte) {
	if before > 0 {
		if next, _ := cursor.Seek(indexKey(before)); next != nil {
			return cursor.Prev()
		}
	}
	return cursor.Last()
}

// Transaction returns the transaction with the given [Transaction.Index], which is a resource version rather than a log
// index. It returns nil if the history has no such transaction.
func (r *Reader) Transaction(index uint64) (*Transaction, error) {
	bucket := r.tx.Bucket(bucketHistory)
	if bucket == nil {
		return nil, nil
	}
	value := bucket.Get(indexKey(index))
	if value == nil {
		return nil, nil
	}
	return decodeTransaction(indexKey(index), value)
}

// Content returns the past or current data of a resource, given the data's hash, or false if it is no longer kept. The
// history stores only data that was replaced or deleted, so Content falls back to reading the live resource at key.
func (r *Reader) Content(key resource.Key, content Content) (Record, bool, error) {
	if bucket := r.tx.Bucket(bucketContents); bucket != nil {
		if value := bucket.Get(content[:]); value != nil {
			_, data, err := decodeContent(value)
			return Record{Key: key, Data: bytes.Clone(data)}, err == nil, err
		}
	}

	current, found, err := r.Get(key)
	return Record{Key: key, Data: current.Data}, found && ContentOf(current.Data) == content, err
}

// verifyHistory checks the checksums of all transactions and their contents.
func verifyHistory(tx *bolt.Tx) error {
	for _, name := range [...][]byte{bucketHistory, bucketContents} {
		bucket := tx.Bucket(name)
		if bucket == nil {
			continue
		}
		err := bucket.ForEach(func(_, value []byte) error {
			if _, err := cutChecksum(value); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// recountHistory recomputes the history's count and size after a restore.
func (m *meta) recountHistory(tx *bolt.Tx) error {
	m.historyCount = 0
	m.historyBytes = 0
	if bucket := tx.Bucket(bucketHistory); bucket != nil {
		err := bucket.ForEach(func(_, value []byte) error {
			m.historyCount++
			m.historyBytes += uint64(len(value))
			return nil
		})
		if err != nil {
			return err
		}
	}

	if bucket := tx.Bucket(bucketContents); bucket != nil {
		return bucket.ForEach(func(_, value []byte) error {
			_, data, err := decodeContent(value)
			m.historyBytes += uint64(len(data))
			return err
		})
	}
	return nil
}

// checkHistoryRecord validates a history or content record of a snapshot.
func checkHistoryRecord(s section, key, value []byte) error {
	if s == sectionHistory {
		_, err := decodeTransaction(key, value)
		return err
	}
	_, data, err := decodeContent(value)
	if sum := ContentOf(data); err == nil && !bytes.Equal(key, sum[:]) {
		err = errors.New("a history value does not match its hash")
	}
	return err
}

// LastTransaction returns the index of the newest transaction without decoding it, or 0 if the history is empty.
func (r *Reader) LastTransaction() uint64 {
	if bucket := r.tx.Bucket(bucketHistory); bucket != nil {
		if key, _ := bucket.Cursor().Last(); len(key) == 8 {
			return binary.BigEndian.Uint64(key)
		}
	}
	return 0
}
