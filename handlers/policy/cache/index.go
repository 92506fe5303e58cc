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

func (x *urlIndex[T]) add(s slot, value T) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, t := range s.targets() {
		if x.values[t] == nil {
			x.values[t] = map[T]struct{}{}
		}
		x.values[t][value] = struct{}{}
	}
}

func (x *urlIndex[T]) remove(s slot, value T) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, t := range s.targets() {
		delete(x.values[t], value)
		if len(x.values[t]) == 0 {
			delete(x.values, t)
		}
	}
}

func (x *urlIndex[T]) find(t target) []T {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.Collect(maps.Keys(x.values[t]))
}

func (x *urlIndex[T]) all() (found []T) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, values := range x.values {
		found = slices.AppendSeq(found, maps.Keys(values))
	}
	return found
}
