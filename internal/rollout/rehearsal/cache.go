package rehearsal

import "slices"

// maxHits bounds [Run.CacheHits], because each costs a pair of replays.
const maxHits = 4

// RecordStorageValue records a value of dgate/storage, or nil, before the live request reads or changes it. Only the
// first value for a key counts.
func (s *Start) RecordStorageValue(key any, value []byte) { s.values.LoadOrStore(key, value) }

// SawCached reports whether [Start.RecordStorageValue] has recorded a value other than nil.
func (s *Start) SawCached() bool {
	for _, value := range s.values.Range {
		if value.([]byte) != nil {
			return true
		}
	}
	return false
}

// Cached returns what [Start.RecordStorageValue] has recorded, unless it has expired for this run.
func (r *Run) Cached(key any) []byte {
	seen, _ := r.StartState.values.Load(key)
	value, _ := seen.([]byte)
	if value == nil || (r.Expired != nil && r.Expired(key)) {
		return nil
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.hits) < maxHits && !slices.Contains(r.hits, key) {
		r.hits = append(r.hits, key)
	}
	return value
}

// CacheHits returns the first keys for which [Run.Cached] has returned a value, in order.
func (r *Run) CacheHits() []any {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.hits)
}
