// Package traffic keeps a node's request statistics for 24 hours and its last failed requests, and merges those of a
// cluster for queries.
//
// Requests only increment the counters of a [Meter]. A [Recorder] samples the meters that have changed into frames,
// and merges old frames to stay within a fixed amount of memory.
//
// # Where to find what
//
//   - Counting requests and their latency: counts.go, latency.go, meter.go and recorder.go
//   - Keeping 24 hours in bounded memory: frame.go and history.go
//   - Keeping statistics across a restart: file.go, and coarse.go for the older format. When a node leaves: handover.go
//   - The busiest consumers: consumers.go. When keys, secrets and collections were last used: keys.go and used.go
//   - The last failed requests: failures.go. Hiding secrets in them: redact.go
//   - Events and the runs of scheduled modules: events.go. Requests in flight: inflight.go
//   - Queries: query.go (on one node) and cluster.go (on all nodes)
//   - Unhealthy upstreams, expiring certificates and nearly used quotas: alerts.go
package traffic

import (
	"net/http"
	"time"
)

// Bounds are the upper bounds of the latency buckets in metrics and in the admin API. Percentiles come from finer
// buckets.
var Bounds = [...]time.Duration{
	100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond,
	10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond,
	100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond,
	time.Second, 2500 * time.Millisecond, 5 * time.Second, 10 * time.Second,
}

// The indexes of Counts. A request is counted in one status column and in one latency bucket.
const (
	status2xx = iota
	status4xx // except the next two
	status429
	status499
	status5xx
	status3xx
	status1xx
	firstBucket
	columnCount = firstBucket + bucketCount
)

// StatusCanceled is the status of a request whose client has left.
const StatusCanceled = 499

// Counts are numbers of requests by status class and by latency.
type Counts [columnCount]uint64

func statusColumn(status int) int {
	switch {
	case status >= 500:
		return status5xx
	case status == StatusCanceled:
		return status499
	case status == http.StatusTooManyRequests:
		return status429
	case status >= 400:
		return status4xx
	case status >= 300:
		return status3xx
	case status >= 200:
		return status2xx
	}
	return status1xx
}

func (c *Counts) add(other *Counts) {
	for i, n := range other[:] {
		if n != 0 {
			c[i] += n
		}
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

// Summary is the form of [Counts] in the admin API.
type Summary struct {
	Requests uint64  `json:"requests"`
	Status   Classes `json:"status"`
	// Throttled and Canceled are the responses with 429 and 499 among the 4xx.
	Throttled uint64 `json:"throttled"`
	Canceled  uint64 `json:"canceled"`
	// P50, P95 and P99 are within 10% of the exact percentiles.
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
		Requests: c.requests(),
		Status: Classes{
			Informational: c[status1xx],
			Successful:    c[status2xx],
			Redirection:   c[status3xx],
			ClientError:   c.clientErrors(),
			ServerError:   c[status5xx],
		},
		Throttled: c[status429],
		Canceled:  c[status499],
		P50:       c.quantile(.5),
		P95:       c.quantile(.95),
		P99:       c.quantile(.99),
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
	// Address is the host and port of an upstream, or empty. The counts of a service are the sum of all its series.
	Address string
}
