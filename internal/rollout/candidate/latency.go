package candidate

import (
	"math"
	"time"
)

// Latency is the time until the response header. It excludes the body, which may be a stream or go to a slow client.
type Latency struct {
	// P50 and P95 are within 10% of the exact percentiles, or 0 without requests.
	P50 time.Duration `json:"p50"`
	P95 time.Duration `json:"p95"`
	// Buckets is the histogram that they come from. Only nodes exchange it.
	Buckets []uint64 `json:"buckets,omitempty"`
}

// Latencies has the latency of both groups of a canary.
type Latencies struct {
	Live   Latency `json:"live"`
	Canary Latency `json:"canary"`
}

// sumLatencies merges the histograms of several nodes.
func sumLatencies(all []Counts) Latencies {
	var live, canaryHist histogram
	for _, c := range all {
		live.merge(c.Latency.Live.Buckets)
		canaryHist.merge(c.Latency.Canary.Buckets)
	}
	return Latencies{Live: live.summary(), Canary: canaryHist.summary()}
}

// perOctave is the number of buckets over which the latency doubles. The first bucket ends at 1 µs.
const perOctave = 8

// histogram counts latencies in buckets of exponentially growing width.
type histogram struct {
	buckets []uint64
	n       float64 // the number of requests in all buckets
}

func (h *histogram) observe(took time.Duration) {
	h.add(int(math.Ceil(perOctave*math.Log2(max(1, float64(took.Microseconds()))))), 1)
}

func (h *histogram) merge(buckets []uint64) {
	for i, n := range buckets {
		h.add(i, n)
	}
}

func (h *histogram) add(bucket int, n uint64) {
	for len(h.buckets) <= bucket {
		h.buckets = append(h.buckets, 0)
	}
	h.buckets[bucket] += n
	h.n += float64(n)
}

// nthFastest returns the upper bound of the bucket with the request at a position, counted from the fastest.
func (h *histogram) nthFastest(rank float64) time.Duration {
	rank = min(rank, h.n)
	for i, n := range h.buckets {
		rank -= float64(n)
		if rank <= 0 {
			return time.Duration(math.Exp2(float64(i)/perOctave) * float64(time.Microsecond))
		}
	}
	return 0
}

func (h *histogram) summary() Latency {
	return Latency{P50: h.nthFastest(h.n / 2), P95: h.nthFastest(h.n * 0.95)}
}

// percentiles describes each signal about latency. It turns latencies into rates, which the tests for error rates can
// judge: the canary's median is too high if more than half of its requests take longer than the baseline's median plus
// the limit. The baseline is the traffic that is served without the canary's changes.
var percentiles = [...]struct {
	name          string
	fractionAbove float64 // the share of the requests that take longer
	minRequests   float64 // how many requests it takes to estimate
}{
	sigAboveMedian: {"median", 0.5, 10},
	sigAboveP95:    {"95th percentile", 0.05, 100},
}

// slowThreshold returns the latency above which a request of the baseline h counts for a signal, which is an index into
// percentiles. It returns 0 if that is not known yet. It errs on the high side by three standard errors, because once
// the canary serves all requests, the baseline gets no new ones to correct it.
func (h *histogram) slowThreshold(signal int, earlier EarlierTraffic) time.Duration {
	switch p := percentiles[signal]; {
	case h.n >= p.minRequests:
		return h.nthFastest(h.n*(1-p.fractionAbove) + 3*math.Sqrt(h.n*p.fractionAbove*(1-p.fractionAbove)))
	case float64(earlier.Requests) < p.minRequests: // nor is enough known from before the canary
		return 0
	case signal == sigAboveMedian:
		return earlier.P50
	}
	return earlier.P95
}

// percentileLowerBound returns the percentile of the baseline h. With too few requests it errs on the low side, down to
// 0, so that it can show a canary to be within its limit, but not to be above it.
func (h *histogram) percentileLowerBound(signal int, earlier EarlierTraffic) (low time.Duration) {
	const fewest = 3 // so that one slow request is not the median
	if p := percentiles[signal]; h.n >= p.minRequests {
		return h.nthFastest(h.n * (1 - p.fractionAbove))
	}

	if h.n >= fewest {
		low = h.nthFastest(h.n / 2)
	} else if earlier.Requests >= fewest {
		low = earlier.P50
	}
	return max(low, h.slowThreshold(signal, earlier))
}
