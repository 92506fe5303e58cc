package raftstorage

import (
	"maps"
)

// confirmed holds the last applied index that each process of one server has reported, keyed by the process's nonce. If
// a later process has a log that ends before such an index, it is running on a stale copy of the data directory.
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

// before returns the highest index applied by any process other than nonce. The process's own index is ignored: it can
// advance while a status report is in flight, which would make the reported log look stale.
func (c confirmed) before(nonce string) (last uint64) {
	for other, index := range c {
		if other != nonce {
			last = max(last, index)
		}
	}
	return last
}
