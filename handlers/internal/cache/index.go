package cache

import (
	"maps"
	"slices"
	"sync"
)

// urlIndex finds the values of all routes and users by URL, for invalidation.
type urlIndex[T comparable] struct {
	mu     sync.Mutex
	values map[target]map[T]struct{}
}

func newURLIndex[T comparable]() *urlIndex[T] {
	return &urlIndex[T]{values: map[target]map[T]struct{}{}}
}

func (ix *urlIndex[T]) add(s slot, value T) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	for _, t := range s.invalidationTargets() {
		if ix.values[t] == nil {
			ix.values[t] = map[T]struct{}{}
		}
		ix.values[t][value] = struct{}{}
	}
}

func (ix *urlIndex[T]) remove(s slot, value T) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	for _, t := range s.invalidationTargets() {
		delete(ix.values[t], value)
		if len(ix.values[t]) == 0 {
			delete(ix.values, t)
		}
	}
}

func (ix *urlIndex[T]) find(t target) []T {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	return slices.Collect(maps.Keys(ix.values[t]))
}

func (ix *urlIndex[T]) all() (found []T) {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	for _, values := range ix.values {
		found = slices.AppendSeq(found, maps.Keys(values))
	}
	return found
}
