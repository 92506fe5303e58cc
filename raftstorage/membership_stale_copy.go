package raftstorage

import (
	"maps"
)

// confirmed detects a server that was restarted on a stale copy of its data directory. It maps each process of the
// server, identified by its nonce, to the last applied index that the process reported. The copy is stale if its log
// ends before an index that an earlier process had applied.
type confirmed map[string]uint64

// with returns c updated with the applied index of the process identified by nonce. It does not modify c. Nodes that
// run DGate 0.1.0 send no nonce, so their reports are ignored.
func (c confirmed) with(nonce string, applied uint64) confirmed {
	if nonce == "" || applied <= c[nonce] {
		return c
	}
	c = maps.Clone(c)
	if c == nil { // readers share the old map
		c = confirmed{}
	}
	c[nonce] = applied
	if len(c) > maxNonces {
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

// before returns the highest applied index reported by the server's other processes. The process identified by nonce is
// excluded because the caller compares the result with the last log index in one of that process's reports. A newer
// report could have a higher applied index, which would make the process look stale.
func (c confirmed) before(nonce string) (last uint64) {
	for other, index := range c {
		if other != nonce {
			last = max(last, index)
		}
	}
	return last
}
