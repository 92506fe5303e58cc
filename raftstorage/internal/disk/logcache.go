package disk

import (
	"sync"

	"github.com/hashicorp/raft"
)

// Limits of the log cache, which serves followers that are nearly up to date.
const (
	cachedEntries = 512
	maxCachedSize = 64 << 10 // maximum bytes per entry; larger entries are read from the file
)

// LogCache wraps a log store and caches its newest entries in memory.
type LogCache struct {
	raft.LogStore

	mu   sync.RWMutex
	ring [cachedEntries]*raft.Log
}

// NewLogCache returns an empty cache in front of logs.
func NewLogCache(logs raft.LogStore) *LogCache { return &LogCache{LogStore: logs} }

// IsMonotonic implements raft.MonotonicLogStore: raft then deletes the whole log when it installs a snapshot, leaving
// no gap.
func (c *LogCache) IsMonotonic() bool { return true }

// GetLog implements raft.LogStore.
func (c *LogCache) GetLog(index uint64, entry *raft.Log) error {
	if c.GetCached(index, entry) {
		return nil
	}
	return c.LogStore.GetLog(index, entry)
}

// GetCached is like GetLog, but never reads the disk. It reports whether the entry is in memory.
func (c *LogCache) GetCached(index uint64, entry *raft.Log) bool {
	c.mu.RLock()
	cached := c.ring[index%cachedEntries]
	c.mu.RUnlock()
	if cached == nil || cached.Index != index {
		return false
	}

	*entry = *cached
	return true
}

// StoreLog implements raft.LogStore.
func (c *LogCache) StoreLog(entry *raft.Log) error { return c.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore. Entries are cached only after they are written.
func (c *LogCache) StoreLogs(entries []*raft.Log) error {
	if err := c.LogStore.StoreLogs(entries); err != nil {
		return err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range entries {
		slot := &c.ring[e.Index%cachedEntries]
		*slot = nil
		if len(e.Data) <= maxCachedSize {
			// e points into Raft's future for the entry, and would keep the result of applying it in memory.
			*slot = new(*e)
		}
	}
	return nil
}

// DeleteRange implements raft.LogStore.
func (c *LogCache) DeleteRange(first, last uint64) error {
	c.mu.Lock()
	for i, e := range c.ring {
		if e != nil && e.Index >= first && e.Index <= last {
			c.ring[i] = nil
		}
	}
	c.mu.Unlock()
	return c.LogStore.DeleteRange(first, last)
}

var _ raft.MonotonicLogStore = (*LogCache)(nil)
