package state

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"

	bolt "go.etcd.io/bbolt"

	"github.com/dgate-io/caddy-dgate/internal/lib/atomicfile"
)

// Restore replaces the state with a snapshot. The snapshot is first written to a separate file and fully verified; if
// it is invalid, the state is unchanged. Open views keep reading the old state. Subscribers must resync.
func (db *DB) Restore(r io.Reader) error {
	db.applyMu.Lock()
	defer db.applyMu.Unlock()
	if db.isClosed() {
		return ErrClosed
	}

	restored, metadata, err := db.buildFromSnapshot(r)
	if err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}

	db.mu.Lock()
	db.haltErr = nil // the new state can apply entries again
	db.mu.Unlock()
	db.swapDatabase(restored, metadata)
	if err := atomicfile.SyncDir(db.dir); err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	return nil
}

// swapDatabase makes b the current database, with metadata m. b's file must already have been renamed to state.db, and
// the caller must hold db.applyMu. Readers of the old file are not interrupted.
func (db *DB) swapDatabase(b *bolt.DB, m meta) {
	old := db.handle
	db.hashes.reset(m) // must come first, so that [DB.HashAt] has the hash once the new index is visible
	db.rewind.reset(m.index)

	db.mu.Lock()
	db.handle = &handle{bolt: b, drained: make(chan struct{})}
	db.meta = m
	db.mu.Unlock()

	db.retireHandle(old)
	db.feed.reset(m.index)
	db.waiters.wakeUpTo(m.index)
}

// buildFromSnapshot creates a database from a snapshot and renames it over state.db.
func (db *DB) buildFromSnapshot(r io.Reader) (*bolt.DB, meta, error) {
	if err := os.Remove(db.newPath()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, meta{}, err
	}

	b, err := bolt.Open(db.newPath(), 0o600, boltOptions())
	if err != nil {
		return nil, meta{}, err
	}

	m, err := loadSnapshot(b, r)
	if err == nil {
		err = b.Sync()
	}
	if err == nil {
		err = os.Rename(db.newPath(), db.path())
	}
	if err != nil {
		return nil, m, errors.Join(err, b.Close(), os.Remove(db.newPath()))
	}
	return b, m, nil
}

// loadSnapshot fills an empty database from a snapshot, and returns its metadata with the sizes recomputed.
func loadSnapshot(b *bolt.DB, r io.Reader) (m meta, err error) {
	l := &bulkLoader{db: b}
	if err := b.Update(func(tx *bolt.Tx) error { return createBuckets(tx, &meta{format: fileFormat}) }); err != nil {
		return m, err
	}
	defer l.rollback()

	if m, err = readSnapshot(r, snapshotMagic, l.add); err != nil {
		return m, err
	}

	if err := l.ensureTx(); err != nil { // add may have just committed
		return m, err
	}
	if m.commandIDCount != l.commandIDCount {
		return m, fmt.Errorf("it has %d command ids instead of %d", l.commandIDCount, m.commandIDCount)
	}

	if m.chunkBytes, err = countChunks(l.tx); err != nil {
		return m, err
	}
	if err := m.recountHistory(l.tx); err != nil {
		return m, err
	}

	if err := m.write(l.tx); err != nil {
		return m, err
	}
	return m, l.commit()
}

// bulkLoader writes records in transactions of a bounded size.
type bulkLoader struct {
	db             *bolt.DB
	tx             *bolt.Tx
	bytes          int
	commandIDCount uint64
}

// loadBatchBytes is how many bytes are written in one transaction.
const loadBatchBytes = 4 << 20

func (l *bulkLoader) ensureTx() (err error) {
	if l.tx == nil {
		const writable = true
		l.tx, err = l.db.Begin(writable)
	}
	return err
}

func (l *bulkLoader) commit() error {
	err := l.tx.Commit()
	l.tx = nil
	l.bytes = 0
	return err
}

func (l *bulkLoader) rollback() {
	if l.tx != nil {
		_ = l.tx.Rollback() // fails only if the transaction is already closed
	}
}

// add writes one record of a snapshot.
func (l *bulkLoader) add(s section, key, value []byte) error {
	if err := l.ensureTx(); err != nil {
		return err
	}
	if err := l.put(s, key, value); err != nil {
		return err
	}
	l.bytes += len(key) + len(value)
	if l.bytes > loadBatchBytes {
		return l.commit()
	}
	return nil
}

// put validates a record and stores it, along with the index entries that snapshots omit.
func (l *bulkLoader) put(s section, key, value []byte) error {
	switch s {
	case sectionResource:
		return l.putResource(key, value)
	case sectionCommandID:
		return l.putCommandID(key, value)
	case sectionHistory:
		return l.putHistory(bucketHistory, s, key, value)
	case sectionContent:
		return l.putHistory(bucketContents, s, key, value)
	default: // sectionChunk; readSnapshot rejects unknown sections
		return l.putChunk(key, value)
	}
}

// putCommandID stores a command's outcome under its ID, by which the store recognizes a repeated command.
func (l *bulkLoader) putCommandID(id, outcome []byte) error {
	const commandIDSize = 16
	l.commandIDCount++
	index, ok := indexOfOutcome(outcome)
	if !ok || len(id) != commandIDSize {
		return errMalformed
	}
	if err := l.tx.Bucket(bucketIDOrder).Put(indexKey(index), id); err != nil {
		return err
	}
	return l.tx.Bucket(bucketIDs).Put(id, outcome)
}

// putChunk stores a piece of a large command. key must be the hash of its data.
func (l *bulkLoader) putChunk(key, value []byte) error {
	header, data, err := cutChunkHeader(value)
	if err != nil {
		return err
	}
	if sum := sha256.Sum256(data); !bytes.Equal(sum[:], key) {
		return errors.New("a chunk does not match its hash")
	}
	if err := l.tx.Bucket(bucketChunkOrder).Put(indexKey(header.index), key); err != nil {
		return err
	}
	return l.tx.Bucket(bucketChunks).Put(key, value)
}

// putResource stores a resource and indexes it. It fails if another resource holds one of its claims, which are values
// that must be unique, such as the requests that a route matches.
func (l *bulkLoader) putResource(recordKey, value []byte) error {
	key, stored, err := decodeResource(recordKey, value)
	if err != nil {
		return err
	}

	bucket, err := l.tx.Bucket(bucketResources).CreateBucketIfNotExists([]byte(key.Kind))
	if err != nil {
		return err
	}
	bucket.FillPercent = 0.9 // snapshot keys are sorted, so pages need little room for later inserts
	if err := bucket.Put(itemKey(key), value); err != nil {
		return err
	}

	for _, c := range stored.claims {
		if owner := l.tx.Bucket(bucketClaims).Get(claimKey(key, c.Token)); owner != nil && string(owner) != key.Name {
			return &contentError{fmt.Errorf("%s and %s have conflicting claims", key, owner)}
		}
	}
	return addToIndexes(l.tx, key, stored)
}

func (l *bulkLoader) putHistory(bucketName []byte, s section, key, value []byte) error {
	if err := checkHistoryRecord(s, key, value); err != nil {
		return err
	}
	bucket, err := l.tx.CreateBucketIfNotExists(bucketName)
	if err != nil {
		return err
	}
	return bucket.Put(key, value)
}
