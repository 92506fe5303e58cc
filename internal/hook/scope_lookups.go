package hook

import "slices"

// maxLookups bounds the ids of dgate/storage that a request remembers.
const maxLookups = 32

// NoteLookup records that the request has looked up an id in dgate/storage.
func (f *frame) NoteLookup(id string) {
	if !f.MayHaveLookedUp(id) {
		extras := f.scope.ensureExtras()
		extras.lookups = append(extras.lookups, id)
	}
}

// MayHaveLookedUp is false if no hook of the request has looked up the id. It is always true once maxLookups ids are
// recorded, and for background work, which must not access the request.
func (f *frame) MayHaveLookedUp(id string) bool {
	if f.background.onlyBackgroundRemains() {
		return true
	}
	ids := f.scope.ensureExtras().lookups
	return len(ids) == maxLookups || slices.Contains(ids, id)
}

// NoteCanaryValue keeps the response out of caches, because the hook has read a value that only the clients of a canary
// (a change under test on a share of the requests) may get. On a route that the canary does not affect, those clients
// use the same cache entries as all others.
func (f *frame) NoteCanaryValue() {
	if !f.background.onlyBackgroundRemains() && f.scope.info.Record != nil {
		f.scope.info.Record.MarkUncacheable()
	}
}
