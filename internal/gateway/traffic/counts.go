// Package traffic keeps a node's request statistics for 24 hours and its last failed requests, and merges those of a
// cluster for queries.
//
// Requests only increment the counters that metrics use. A [Recorder] samples those that have changed into frames,
// and merges old frames to stay within a fixed amount of memory.
package traffic

import (
	"net/http"
	"sync/atomic"
	"time"
)

// Bounds are the upper bounds of the latency buckets. They are part of the file format and of the messages between nodes.
var Bounds = [...]time.Duration{
	100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond,
	10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond,
	time.Second, 2500 * time.Millisecond, 5 * time.Second, 10 * time.Second,
}

// The indexes of Counts. A request has one status and one bucket. The most common ones come first, which keeps the
// bit masks of frames short.
const (
	status2xx = iota
	status4xx // except the next two
	status429
	status499
	status5xx
	status3xx
	status1xx
	firstBucket
	columns = firstBucket + len(Bounds) + 1
)

// StatusCanceled is the status of a request whose client has left.
const StatusCanceled = 499

// Counts are numbers of requests by status class and by latency.
type Counts [columns]uint64

// AddStatus adds n responses with a status.
func (c *Counts) AddStatus(status int, n uint64) {
	switch {
	case status >= 500:
		c[status5xx] += n
	case status == StatusCanceled:
		c[status499] += n
	case status == http.StatusTooManyRequests:
		c[status429] += n
	case status >= 400:
		c[status4xx] += n
	case status >= 300:
		c[status3xx] += n
	case status >= 200:
		c[status2xx] += n
	default:
		c[status1xx] += n
	}
}

// Histogram returns the latency buckets, of which the last has no upper bound.
func (c *Counts) Histogram() []uint64 { return c[firstBucket:] }

func (c *Counts) add(other *Counts) {
	for i, n := range other {
		c[i] += n
	}
}

func (c *Counts) requests() uint64 { return sum(c[:firstBucket]) }

func (c *Counts) clientErrors() uint64 { return c[status4xx] + c[status429] + c[status499] }

func sum(numbers []uint64) (total uint64) {
	for _, n := range numbers {
		total += n
	}
	return total
}

// quantile estimates a latency by linear interpolation within its bucket.
func (c *Counts) quantile(q float64) time.Duration {
	buckets := c.Histogram()
	rank, lower := q*float64(sum(buckets)), time.Duration(0)
	if rank == 0 {
		return 0
	}
	for i, upper := range Bounds {
		n := float64(buckets[i])
		if rank <= n {
			return lower + time.Duration(float64(upper-lower)*rank/n)
		}
		rank, lower = rank-n, upper
	}
	return lower
}

// Summary is the form of [Counts] in the admin API.
type Summary struct {
	Requests uint64  `json:"requests"`
	Status   Classes `json:"status"`
	// Throttled and Canceled are the responses with 429 and 499 among the 4xx.
	Throttled uint64 `json:"throttled"`
	Canceled  uint64 `json:"canceled"`
	// P50, P95 and P99 are estimates, and at most the last of [Bounds].
	P50 time.Duration `json:"p50,omitempty"`
	P95 time.Duration `json:"p95,omitempty"`
	P99 time.Duration `json:"p99,omitempty"`
}

// Classes are numbers of responses by status class.
type Classes struct {
	Informational uint64 `json:"1xx"`
	Successful    uint64 `json:"2xx"`
	Redirection   uint64 `json:"3xx"`
	ClientError   uint64 `json:"4xx"`
	ServerError   uint64 `json:"5xx"`
}

func (c *Counts) summary() Summary {
	return Summary{
		Requests: c.requests(), Status: Classes{c[status1xx], c[status2xx], c[status3xx], c.clientErrors(), c[status5xx]},
		Throttled: c[status429], Canceled: c[status499], P50: c.quantile(.5), P95: c.quantile(.95), P99: c.quantile(.99),
	}
}

// Kind says what a series counts.
type Kind uint8

// The kinds of series.
const (
	Namespace Kind = iota // the sum of its routes
	Route                 // requests; the name is empty for those that matched no route
	Service               // upstream attempts
)

// Key identifies a series. It outlives the resource of that name.
type Key struct {
	Kind            Kind
	Namespace, Name string
}

// Source has counters that only grow.
type Source interface {
	// Totals adds the current values to c.
	Totals(c *Counts)
}

// Meter is what a [Recorder] needs to know about one [Source]. The zero value is ready to use.
type Meter struct {
	queued  atomic.Bool
	sampled [columns]uint32 // the low bits of the totals at the last sample
}

// take replaces totals with their growth since the last call.
func (m *Meter) take(totals *Counts) {
	for i, n := range totals {
		totals[i], m.sampled[i] = uint64(uint32(n)-m.sampled[i]), uint32(n)
	}
}
