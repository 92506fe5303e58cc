package hook

import "slices"

// maxLookups bounds the ids of dgate/storage that a request remembers.
const maxLookups = 32

// NoteLookup records that the request has looked up an id in dgate/storage.
func (f *frame) NoteLookup(id string) {
	if !f.MayHaveLookedUp(id) {
		kept := f.s.bags()
		kept.lookups = append(kept.lookups, id)
	}
}

// MayHaveLookedUp is false if no hook of the request has looked up the id. Background work cannot tell, because it
// must not access the request.
func (f *frame) MayHaveLookedUp(id string) bool {
	if f.late.begun() {
		return true
	}
	ids := f.s.bags().lookups
	return len(ids) == maxLookups || slices.Contains(ids, id)
}
