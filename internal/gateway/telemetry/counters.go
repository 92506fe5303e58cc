package telemetry

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
)

// longBounds continue [traffic.Bounds] for slow responses, such as those of language models. Statistics cannot have
// them, because their buckets are part of a format that nodes store and exchange.
var longBounds = [...]time.Duration{20 * time.Second, 30 * time.Second, time.Minute, 2 * time.Minute, 5 * time.Minute}

// DurationBounds are the upper bounds of the buckets that durations are counted in. They cover a wide range, because
// hooks take microseconds and event streams hours.
//
//nolint:gochecknoglobals // it never changes
var DurationBounds = [len(traffic.Bounds) + len(longBounds)]time.Duration(
	slices.Concat(traffic.Bounds[:], longBounds[:]),
)

// Durations is a histogram of durations. It is a fifth of the size of a Prometheus histogram, which matters because
// every route, service and hook has its own. It is safe for concurrent use.
type Durations struct {
	buckets [len(DurationBounds) + 1]atomic.Uint64
	sum     atomic.Int64 // nanoseconds
}

// Observe adds one duration.
func (d *Durations) Observe(took time.Duration) {
	i := 0
	for i < len(DurationBounds) && took > DurationBounds[i] {
		i++
	}
	d.buckets[i].Add(1)
	d.sum.Add(int64(took))
}

// Read returns the cumulative count for each of [DurationBounds], the total count, and the sum of all durations.
func (d *Durations) Read() (atMost [len(DurationBounds)]uint64, count uint64, sum time.Duration) {
	for i := range atMost {
		count += d.buckets[i].Load()
		atMost[i] = count
	}
	return atMost, count + d.buckets[len(DurationBounds)].Load(), time.Duration(d.sum.Load())
}

// Counters is a lock-free list of counters. It suits keys of which only a few are ever used.
type Counters[K comparable] struct{ first atomic.Pointer[counter[K]] }

type counter[K comparable] struct {
	key   K
	value atomic.Uint64
	next  *counter[K]
}

// Increment increments the counter of a key.
func (l *Counters[K]) Increment(key K) { l.CounterOf(key).Add(1) }

// CounterOf finds or adds the counter of a key.
func (l *Counters[K]) CounterOf(key K) *atomic.Uint64 {
	for {
		first := l.first.Load()
		for c := first; c != nil; c = c.next {
			if c.key == key {
				return &c.value
			}
		}
		l.first.CompareAndSwap(first, &counter[K]{key: key, next: first}) // either way, the next round looks again
	}
}

// All yields each key with its count.
func (l *Counters[K]) All(yield func(K, uint64) bool) {
	for c := l.first.Load(); c != nil && yield(c.key, c.value.Load()); {
		c = c.next
	}
}
