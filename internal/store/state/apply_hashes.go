package state

import (
	"encoding/hex"
	"sort"
	"sync"
)

// hashesKept is the minimum number of recent state hashes to keep.
const hashesKept = 4096

// hashes holds the state hash after each recent change.
type hashes struct {
	mu    sync.Mutex
	floor uint64 // hashes before this index are unknown
	list  []hashAt
}

type hashAt struct {
	index uint64
	hash  [32]byte
}

// reset discards the recorded hashes and keeps only m.hash.
func (h *hashes) reset(m meta) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.floor = m.latestIndex
	h.list = []hashAt{{index: m.latestIndex, hash: m.hash}}
}

// add appends hashes, which must be in index order.
func (h *hashes) add(more []hashAt) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.list = append(h.list, more...)
	if len(h.list) > 2*hashesKept {
		h.list = append([]hashAt(nil), h.list[len(h.list)-hashesKept:]...)
		h.floor = h.list[0].index
	}
}

// AppliedHash returns [DB.AppliedIndex] and [DB.Hash] atomically.
func (db *DB) AppliedHash() (index uint64, hash string) {
	m := db.currentMeta()
	return m.index, hex.EncodeToString(m.hash[:])
}

// HashAt returns the value of [DB.Hash] at index. It returns false if index is too old or not yet applied.
func (db *DB) HashAt(index uint64) (string, bool) {
	if index > db.AppliedIndex() {
		return "", false
	}

	h := &db.hashes
	h.mu.Lock()
	defer h.mu.Unlock()
	if index < h.floor {
		return "", false
	}

	i := sort.Search(len(h.list), func(i int) bool { return h.list[i].index > index })
	if i == 0 {
		return "", false
	}
	return hex.EncodeToString(h.list[i-1].hash[:]), true
}
