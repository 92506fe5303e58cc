package telemetry

import (
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
)

// Bounds are the upper bounds of the buckets that durations are counted in. Hooks take
// microseconds, event streams hours.
var Bounds = traffic.Bounds //nolint:gochecknoglobals // it never changes

// Durations counts how long something took. It is a fifth of the size of a Prometheus histogram,
// of which every route, service and hook would need its own. Its methods may be called from any
// goroutine.
type Durations struct {
	buckets [len(Bounds) + 1]atomic.Uint64
	sum     atomic.Int64 // nanoseconds
}

// Observe counts one.
func (d *Durations) Observe(took time.Duration) {
	i := 0
	for i < len(Bounds) && took > Bounds[i] {
		i++
	}
	d.buckets[i].Add(1)
	d.sum.Add(int64(took))
}

// Read returns how many took at most as long as each of [Bounds], how many there were, and how
// long they took together.
func (d *Durations) Read() (atMost [len(Bounds)]uint64, count uint64, sum time.Duration) {
	for i := range atMost {
		count += d.buckets[i].Load()
		atMost[i] = count
	}
	return atMost, count + d.buckets[len(Bounds)].Load(), time.Duration(d.sum.Load())
}

// Counters is a lock-free list of counters, for keys of which few are ever used.
type Counters[K comparable] struct{ first atomic.Pointer[counter[K]] }

type counter[K comparable] struct {
	key   K
	value atomic.Uint64
	next  *counter[K]
}

func (l *Counters[K]) Add(key K) { l.Of(key).Add(1) }

// Of finds or adds the counter of a key.
func (l *Counters[K]) Of(key K) *atomic.Uint64 {
	for {
		first := l.first.Load()
		for c := first; c != nil; c = c.next {
			if c.key == key {
				return &c.value
			}
		}
		l.first.CompareAndSwap(first, &counter[K]{key: key, next: first})
	}
}

func (l *Counters[K]) All(yield func(K, uint64) bool) {
	for c := l.first.Load(); c != nil && yield(c.key, c.value.Load()); {
		c = c.next
	}
}
