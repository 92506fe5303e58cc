package raftstorage

import (
	"maps"
)

// confirmed maps each process of a server, by nonce, to the last applied index that it reported. A later process whose
// log ends before that index runs on a stale copy of the data directory.
type confirmed map[string]uint64

// with returns c updated with a process's applied index. Nodes of the first release send no nonce, so their reports
// cannot be attributed and are ignored.
func (c confirmed) with(nonce string, applied uint64) confirmed {
	if nonce == "" || applied <= c[nonce] {
		return c
	}
	if c = maps.Clone(c); c == nil { // readers share the old map
		c = confirmed{}
	}
	c[nonce] = applied
	if len(c) > noncesKept {
		lowest := nonce
		for other, index := range c {
			if index < c[lowest] {
				lowest = other
			}
		}
		delete(c, lowest)
	}
	return c
}

// before returns the highest index applied by any other process. A process's own index says nothing about its
// directory, because it advances while a pulse is in flight.
func (c confirmed) before(nonce string) (last uint64) {
	for other, index := range c {
		if other != nonce {
			last = max(last, index)
		}
	}
	return last
}
