package raftstorage

import (
	"maps"
)

// appliedByProcess detects a server that was restarted on a stale copy of its data directory. It maps each process of
// the server, identified by its nonce, to the last applied index that the process reported. The copy is stale if its
// log ends before an index that an earlier process had applied.
type appliedByProcess map[string]uint64

// withProcess returns a copy of a, updated with the applied index of the process identified by nonce, or a itself if
// nothing changes. A report without a nonce is ignored.
func (a appliedByProcess) withProcess(nonce string, applied uint64) appliedByProcess {
	if nonce == "" || applied <= a[nonce] {
		return a
	}

	a = maps.Clone(a) // readers share the old map
	if a == nil {
		a = appliedByProcess{}
	}
	a[nonce] = applied

	// Keep the map small by forgetting the process with the lowest index.
	if len(a) > maxNonces {
		lowest := nonce
		for other, index := range a {
			if index < a[lowest] {
				lowest = other
			}
		}
		delete(a, lowest)
	}
	return a
}

// highestOfOtherProcesses returns the highest applied index reported by the server's other processes. The process
// identified by nonce is excluded because the caller compares the result with the last log index in one of that
// process's reports. A newer report could have a higher applied index, which would make the process look stale.
func (a appliedByProcess) highestOfOtherProcesses(nonce string) (highest uint64) {
	for other, index := range a {
		if other != nonce {
			highest = max(highest, index)
		}
	}
	return highest
}
