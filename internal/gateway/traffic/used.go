package traffic

import "time"

// SeriesKeys returns the routes and services for which this node has statistics.
func (r *Recorder) SeriesKeys() (keys []Key) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.flushMeters(time.Now().Unix())
	for _, s := range r.detailHistory.series {
		if s.Last != 0 { // it has had counts at some time
			keys = append(keys, s.Key)
		}
	}
	return keys
}

// WasUsed reports whether this node remembers a call of [Recorder.RecordKeyUse] with the ID.
func (r *Recorder) WasUsed(id uint64) bool { return r.keys.lastUses([]uint64{id})[0] != 0 }
