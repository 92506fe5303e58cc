package state

import (
	"slices"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// maxRewindBytes limits the memory that a rewindLog uses. Above it, the oldest entries are dropped.
const maxRewindBytes = 32 << 20

// rewindLog holds the previous values of documents and collections during a rehearsal, which tests a pending change by
// replaying live requests. It lets a replay read the data as it was when the original request began. The log is local
// to the node, and empty outside of rehearsals.
type rewindLog struct {
	mu      sync.Mutex
	until   time.Time // when recording ends; zero if recording is off
	floor   uint64    // every change after this index is in entries
	entries []rewindEntry
	size    int
}

// rewindEntry holds the value that a resource had before the log entry at index changed it.
type rewindEntry struct {
	index  uint64
	key    resource.Key
	record *Record // nil if the resource did not exist
}

func (e rewindEntry) size() int {
	const overhead = 256
	if e.record == nil {
		return overhead + len(e.key.Name)
	}
	return overhead + len(e.key.Name) + len(e.record.Data)
}

// AllowRewindUntil starts recording previous values for [DB.Rewind] at the current index. Recording ends with the first
// command whose timestamp is after the given time. Passing the zero time ends recording immediately.
func (db *DB) AllowRewindUntil(until time.Time) {
	db.applyMu.Lock()
	defer db.applyMu.Unlock()

	l := &db.rewind
	l.mu.Lock()
	defer l.mu.Unlock()
	if until.IsZero() || l.until.IsZero() {
		l.floor = db.AppliedIndex()
		l.entries = nil
		l.size = 0
	}
	l.until = until
}

// reset restarts the log at index, because a restore changes values without recording them. It must run before the
// restored state is visible.
func (l *rewindLog) reset(index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.floor = index
	l.entries = nil
	l.size = 0
}

// recordOldValues records the values that p is about to replace. It runs before the transaction commits, so every
// change that a reader can see is already recorded.
func (l *rewindLog) recordOldValues(index uint64, p *plan) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.until.IsZero() {
		return
	}
	// Recording has timed out.
	if p.now.After(l.until) {
		l.until = time.Time{}
		l.entries = nil
		l.size = 0
		return
	}

	for _, effect := range p.effects {
		if (effect.key.Kind != "document" && effect.key.Kind != "collection") || !effect.changed() {
			continue
		}
		entry := rewindEntry{index: index, key: effect.key}
		if effect.old != nil && !effect.old.expired(p.now) {
			entry.record = new(effect.old.record(effect.key))
		}
		l.entries = append(l.entries, entry)
		l.size += entry.size()
	}

	// Drop the oldest entries, after which Rewind can no longer go back that far.
	for l.size > maxRewindBytes {
		l.floor = l.entries[0].index
		l.size -= l.entries[0].size()
		l.entries[0] = rewindEntry{}
		l.entries = l.entries[1:]
	}
}

// Rewind returns the values that the selected documents and collections had at a past log index. The map contains only
// resources that have changed since, with nil for a resource that did not exist then. The boolean is false if the
// values are no longer recorded. A caller that reads the other resources from a [DB.View] must open the view first, so
// that the map covers every change that the view can see.
func (db *DB) Rewind(index uint64, selected func(resource.Key) bool) (map[resource.Key]*Record, bool) {
	l := &db.rewind
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.until.IsZero() || index < l.floor {
		return nil, false
	}

	// Go from newest to oldest, so that each key ends up with its value before its first change after index.
	values := map[resource.Key]*Record{}
	for _, e := range slices.Backward(l.entries) {
		if e.index <= index {
			break
		}
		if selected(e.key) {
			values[e.key] = e.record
		}
	}
	return values, true
}
