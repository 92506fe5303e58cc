// Package memoize remembers the latest results of a pure function of a short byte string.
package memoize

import (
	"hash/crc32"
	"sync/atomic"
)

// A table retains at most 1 MiB of keys.
const (
	slots  = 256
	maxKey = 4 << 10
)

// Table is a direct-mapped cache. Its zero value is empty, it starts no goroutine, and it is safe for concurrent use.
type Table[T any] struct {
	slots [slots]atomic.Pointer[entry[T]]
}

type entry[T any] struct {
	key   string
	value T
}

// Get returns the value of a key, and calls compute if it has none. Callers share values, and must not modify them.
func (t *Table[T]) Get(key []byte, compute func() T) T {
	if len(key) > maxKey {
		return compute()
	}
	slot := &t.slots[crc32.ChecksumIEEE(key)%slots]
	e := slot.Load()
	if e == nil || e.key != string(key) {
		e = &entry[T]{string(key), compute()}
		slot.Store(e)
	}
	return e.value
}
