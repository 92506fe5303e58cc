package traffic

import (
	"sync/atomic"
	"time"
)

// Meter has the counts of one series since its last sample. The zero value is ready to use.
type Meter struct {
	queued   atomic.Bool
	statuses [firstBucket]atomic.Uint32
	latency  [decades]atomic.Pointer[[perDecade]atomic.Uint32] // allocated on first use
}

func (m *Meter) add(status, bucket int, n uint32) {
	decade := &m.latency[bucket/perDecade]
	if decade.Load() == nil {
		decade.CompareAndSwap(nil, new([perDecade]atomic.Uint32))
	}
	decade.Load()[bucket%perDecade].Add(n)
	m.statuses[statusColumn(status)].Add(n)
}

// drainTo adds the counts to c, and resets them.
func (m *Meter) drainTo(c *Counts) {
	move := func(from []atomic.Uint32, to []uint64) {
		for i := range from {
			if from[i].Load() != 0 {
				to[i] += uint64(from[i].Swap(0))
			}
		}
	}

	move(m.statuses[:], c[:])
	for i := range m.latency {
		if decade := m.latency[i].Load(); decade != nil {
			move(decade[:], c[firstBucket+i*perDecade:])
		}
	}
}

// Count counts a request or an attempt. A meter must always be used with the same key. The recorder may be nil.
func (r *Recorder) Count(key Key, m *Meter, status int, took time.Duration) {
	if r != nil {
		m.add(status, bucketOf(took), 1)
		r.enqueue(key, m)
	}
}

// enqueue includes a meter in the next sample. Until then, further calls only read a flag.
func (r *Recorder) enqueue(key Key, m *Meter) {
	if m.queued.Load() || m.queued.Swap(true) {
		return
	}
	r.queueMu.Lock()
	defer r.queueMu.Unlock()
	r.queue = append(r.queue, changedMeter{key, m})
}
