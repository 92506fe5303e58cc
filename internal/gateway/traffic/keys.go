package traffic

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxKeys bounds the API keys whose last use a node remembers. Beyond it, the least recently used tenth is dropped.
	maxKeys = 1_000_000
	// keysPerMessage keeps a query within the size limit of messages between nodes.
	keysPerMessage = 50_000
)

// KeyID identifies an API key by its namespace and its stored hash, so a key that gets a new value starts as unused.
func KeyID(namespace, hash string) uint64 {
	digest := sha256.Sum256([]byte(namespace + "/" + hash))
	return binary.BigEndian.Uint64(digest[:])
}

// keyLog has the last use of API keys on this node.
type keyLog struct {
	mu      sync.Mutex
	used    map[uint64]int64 // in Unix seconds, by KeyID
	changes atomic.Uint64    // counts the updates of used
}

// keyTime is the last use of an API key, in Unix seconds.
type keyTime struct {
	ID   uint64
	Used int64
}

// RecordKeyUse records the use of an API key at a time in Unix seconds. The recorder may be nil.
func (r *Recorder) RecordKeyUse(id uint64, at int64) {
	if r == nil {
		return
	}

	log := &r.keys
	log.mu.Lock()
	defer log.mu.Unlock()
	if log.used == nil {
		log.used = map[uint64]int64{}
	}
	log.used[id] = at
	log.changes.Add(1)

	if len(log.used) > maxKeys {
		all := log.entries()
		slices.SortFunc(all, func(a, b keyTime) int { return cmp.Compare(a.Used, b.Used) })
		for _, key := range all[:maxKeys/10] {
			delete(log.used, key.ID)
		}
	}
}

// mergeKeyUses records the uses that are later than the known ones.
func (r *Recorder) mergeKeyUses(keys []keyTime) {
	for _, key := range keys {
		if key.Used > r.keys.lastUses([]uint64{key.ID})[0] {
			r.RecordKeyUse(key.ID, key.Used)
		}
	}
}

// entries returns the last use of every key. The caller holds l.mu.
func (l *keyLog) entries() []keyTime {
	all := make([]keyTime, 0, len(l.used))
	for id, at := range l.used {
		all = append(all, keyTime{ID: id, Used: at})
	}
	return all
}

func (l *keyLog) list() []keyTime {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.entries()
}

// lastUses returns the time of the last use of each key, or 0.
func (l *keyLog) lastUses(ids []uint64) []int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	used := make([]int64, len(ids))
	for i, id := range ids {
		used[i] = l.used[id]
	}
	return used
}

// KeyUse says when an API key was last used.
type KeyUse struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Consumer  string `json:"consumer"`
	// LastUsed is zero if no node has recorded a use.
	LastUsed time.Time `json:"lastUsed,omitzero"`
	// ID is the result of [KeyID].
	ID uint64 `json:"-"`
}

// KeyUses lists API keys by namespace and name.
type KeyUses struct {
	Keys    []KeyUse `json:"keys"`
	Missing []string `json:"missing"`
}

// Keys returns the selected API keys with their last use on any node.
func (r *Reporter) Keys(ctx context.Context, q Query) (KeyUses, error) {
	keys, err := r.Node.Keys(ctx, &q)
	if err != nil {
		return KeyUses{}, err
	}

	cluster := r.newClusterQuery()
	for batch := range slices.Chunk(keys, keysPerMessage) {
		ids := make([]uint64, len(batch))
		for i := range batch {
			ids[i] = batch[i].ID
		}

		for _, response := range cluster.askNodes(ctx, topicKeys, Query{KeyIDs: ids}) {
			advanceLastUsed(batch, response.KeysUsed)
		}
	}
	return KeyUses{Keys: append([]KeyUse{}, keys...), Missing: cluster.missingNodes}, nil // an empty list is not nil
}

// advanceLastUsed merges the times that one node reports into keys. usedAt has the Unix time of the last use of each
// key, or 0 if the node knows of none.
func advanceLastUsed(keys []KeyUse, usedAt []int64) {
	for i, at := range usedAt {
		if i < len(keys) && at != 0 && unixTime(at).After(keys[i].LastUsed) {
			keys[i].LastUsed = unixTime(at)
		}
	}
}
