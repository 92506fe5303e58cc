package state

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	bolt "go.etcd.io/bbolt"
)

// FileName is the name of the database in its directory.
const FileName = "state.db"

// closeTimeout is how long Close waits for read transactions to finish.
const closeTimeout = 5 * time.Second

// Options are the rarely needed settings of [Open].
type Options struct {
	window        int           // overrides dedupeWindow in tests
	historyLimits historyLimits // overrides the history limits in tests
}

// DB is one node's copy of the replicated state. It is safe for concurrent use.
type DB struct {
	dir           string
	dedupeWindow  int           // number of command IDs kept for deduplication; the same on all nodes
	historyLimits historyLimits // history limits; the same on all nodes
	rebuildReason string        // why Open discarded the state

	applyMu        sync.Mutex // serializes Apply, Restore and Close
	handle         *handle    // replacing the handle requires both applyMu and mu
	needsDirtyFile bool       // [dirtyFile] has yet to be written, because the disk was full during Open

	mu      sync.Mutex // never held across a blocking call
	meta    meta
	haltErr *HaltError
	closed  bool

	feed    feed
	hashes  hashes
	waiters waiters
	rewind  rewindLog
}

// handle is a reference-counted database file. A restore creates a new handle, and the last reader of the old one
// closes it.
type handle struct {
	bolt    *bolt.DB
	users   int
	retired bool
	drained chan struct{} // closed once the file is closed and err is set
	err     error
}

// Open opens or creates the state in dir, which is created with mode 0700 if needed. If state.db is damaged, or was
// not closed by its last process, it is deleted: [DB.RebuildReason] reports this, and the caller must rebuild the state
// from a snapshot and the log. A state.db written by a newer version is an error and is left untouched. On a full
// disk, a valid state.db is opened for reading, and writes resume once there is space.
//
// The caller must ensure exclusive access to the directory.
func Open(dir string, opts Options) (*DB, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("state directory: %w", err)
	}

	db := &DB{
		dir:           dir,
		dedupeWindow:  cmp.Or(opts.window, dedupeWindow),
		historyLimits: cmp.Or(opts.historyLimits, historyLimits{count: maxHistory, bytes: maxHistoryBytes}),
	}

	if err := db.cleanUpAfterLastProcess(); err != nil {
		return nil, err
	}

	// On a full disk, the dirty file cannot be written, but the state is still opened for reading.
	dirtyFileErr := db.markDirty()
	if dirtyFileErr != nil && !IsDiskFull(dirtyFileErr) {
		return nil, dirtyFileErr
	}
	if err := db.openFile(dirtyFileErr); err != nil {
		return nil, err
	}

	db.feed.startsAfterIndex = db.meta.index
	db.hashes.reset(db.meta)
	db.waiters.applied = db.meta.index
	return db, nil
}

// cleanUpAfterLastProcess removes an unfinished replacement of the database, and the database itself if the last
// process has not closed it. If it has, the method sets db.needsDirtyFile.
func (db *DB) cleanUpAfterLastProcess() error {
	if err := os.Remove(db.newPath()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("unfinished state: %w", err)
	}

	// The dirty file exists while the state is open. If it is still there, unsynced writes may have been lost.
	_, err := os.Stat(filepath.Join(db.dir, dirtyFile))
	if errors.Is(err, os.ErrNotExist) {
		db.needsDirtyFile = true
		return nil
	}
	if err != nil {
		return fmt.Errorf("state directory: %w", err)
	}
	return db.deleteForRebuild("the process ended without closing state.db")
}

func (db *DB) path() string    { return filepath.Join(db.dir, FileName) }
func (db *DB) newPath() string { return db.path() + ".new" }

// RebuildReason returns the reason that [Open] discarded the state, or "" if it was kept.
func (db *DB) RebuildReason() string { return db.rebuildReason }

// AppliedIndex is the index of the last applied entry.
func (db *DB) AppliedIndex() uint64 { return db.currentMeta().index }

// AppliedTerm is the term of the last applied entry.
func (db *DB) AppliedTerm() uint64 { return db.currentMeta().term }

// AppliedEntry returns [DB.AppliedIndex] and [DB.AppliedTerm] atomically.
func (db *DB) AppliedEntry() (index, term uint64) {
	m := db.currentMeta()
	return m.index, m.term
}

// ClusterID is the id of the cluster, or "" before the first command.
func (db *DB) ClusterID() string { return db.currentMeta().clusterID }

// SealID returns the cluster ID that is needed to decrypt stored secrets: the ID that the cluster had when it was
// created. Unlike [DB.ClusterID], it is not changed by [Command.ReplaceID]. After a backup is restored, it is the seal
// ID of the cluster that made the backup.
func (db *DB) SealID() string {
	m := db.currentMeta()
	return m.sealID()
}

// Hash returns a rolling hash of all applied changes, in hexadecimal. Nodes that have applied the log up to the same
// index have the same hash.
func (db *DB) Hash() string {
	m := db.currentMeta()
	return hex.EncodeToString(m.hash[:])
}

// Changelog describes all changes so far.
type Changelog struct {
	// Index is the index of the last applied entry.
	Index uint64
	// Count is the total number of times that a resource was created, modified or deleted.
	Count uint64
	// Hash is equal on all nodes at the same index, see [DB.Hash].
	Hash string
	// Latest is the id of the last command that changed something, in hexadecimal, or "".
	Latest string
	// LatestIndex is the log index of the command in Latest.
	LatestIndex uint64
}

// Changelog returns a consistent summary of the changes so far.
func (db *DB) Changelog() Changelog {
	m := db.currentMeta()
	c := Changelog{
		Index:       m.index,
		Count:       m.changeCount,
		Hash:        hex.EncodeToString(m.hash[:]),
		LatestIndex: m.latestIndex,
	}
	if m.latestIndex > 0 {
		c.Latest = hex.EncodeToString(m.latestCommandID[:])
	}
	return c
}

// HaltErr returns the error that stopped this node from applying entries, or nil.
func (db *DB) HaltErr() error {
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.haltErr == nil {
		return nil
	}
	return db.haltErr
}

// halt stops this node from applying entries. Only the first error is kept.
func (db *DB) halt(err *HaltError) {
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.haltErr == nil {
		db.haltErr = err
	}
}

func (db *DB) currentMeta() meta {
	db.mu.Lock()
	defer db.mu.Unlock()
	return db.meta
}

func (db *DB) isClosed() bool {
	db.mu.Lock()
	defer db.mu.Unlock()
	return db.closed
}

// publishCommit makes a committed batch visible to subscribers and waiters.
func (db *DB) publishCommit(m meta, changes []Change, hashes []hashAt) {
	db.hashes.add(hashes)
	db.mu.Lock()
	db.meta = m
	db.mu.Unlock()
	db.feed.publish(changes)
	db.waiters.wakeUpTo(m.index)
}

// acquireHandle takes a reference to the current file. The caller must release it.
func (db *DB) acquireHandle() (*handle, error) {
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.closed {
		return nil, ErrClosed
	}
	db.handle.users++
	return db.handle, nil
}

func (db *DB) releaseHandle(h *handle) {
	db.mu.Lock()
	h.users--
	last := h.retired && h.users == 0
	db.mu.Unlock()
	if last {
		h.close()
	}
}

// retireHandle closes a handle's file once its last reference is released.
func (db *DB) retireHandle(h *handle) {
	db.mu.Lock()
	h.retired = true
	last := h.users == 0
	db.mu.Unlock()
	if last {
		h.close()
	}
}

func (h *handle) close() {
	h.err = h.bolt.Close()
	close(h.drained)
}

// Sync writes everything applied so far to the disk.
func (db *DB) Sync() error {
	h, err := db.acquireHandle()
	if err != nil {
		return err
	}
	defer db.releaseHandle(h)
	if err := h.bolt.Sync(); err != nil {
		return &StorageError{err}
	}
	return nil
}

// Size is the size of the database file in bytes, free pages included.
func (db *DB) Size() int64 {
	h, err := db.acquireHandle()
	if err != nil {
		return 0
	}
	defer db.releaseHandle(h)
	var size int64
	_ = h.bolt.View(func(tx *bolt.Tx) error { // the callback always returns nil
		size = tx.Size()
		return nil
	})
	return size
}

// Close closes the state. It waits for running Apply calls, and up to 5 s for open views. Subscribers and waiters get
// [ErrClosed]. Closing twice is not an error.
func (db *DB) Close() error {
	db.applyMu.Lock()
	defer db.applyMu.Unlock()

	db.mu.Lock()
	if db.closed {
		db.mu.Unlock()
		return nil
	}
	db.closed = true
	db.mu.Unlock()

	db.feed.close()
	db.waiters.close()

	h := db.handle
	syncErr := h.bolt.Sync()
	db.retireHandle(h)

	select {
	case <-h.drained:
	case <-time.After(closeTimeout):
		return errors.New("close state: views are still open")
	}
	if err := errors.Join(syncErr, h.err); err != nil {
		return fmt.Errorf("close state: %w", err)
	}
	return markClean(db.dir)
}
