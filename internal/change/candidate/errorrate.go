package candidate

import (
	"fmt"
	"math"
	"time"
)

const (
	// Enough is how many requests of a canary must have been served before it is judged.
	Enough = 20
	// enoughFailures is how many of them must have failed.
	enoughFailures = 5
)

// TooManyErrors says that a canary fails more often than it may, or "".
func (r *Record) TooManyErrors(c Counts) string { return r.exceeds(c.Canary, c.Live, 0) }

// exceeds compares the error rates with an additional margin.
func (r *Record) exceeds(canary, live Served, margin float64) string {
	if r.Mode != Canary || canary.Requests < Enough || canary.Failures < enoughFailures || canary.Rate() <= live.Rate()+r.MaxErrors+margin {
		return ""
	}
	reason := fmt.Sprintf("%d of %d requests have failed with the changes", canary.Failures, canary.Requests)
	if live.Requests > 0 {
		reason += fmt.Sprintf(", and %d of %d without them", live.Failures, live.Requests)
	}
	return reason
}

// hold says why a canary with a schedule must not advance, or returns "". Only promotion needs a minimum of requests,
// because a small share may have no clients.
func (r *Record) hold(c Counts) string {
	if c.Canary.Rate() > c.Live.Rate()+r.MaxErrors {
		return fmt.Sprintf("waiting for more requests, because %d of %d have failed", c.Canary.Failures, c.Canary.Requests)
	}
	if _, more := r.Schedule.After(r.Share); !more && c.Canary.Requests < r.Schedule.MinRequests {
		return fmt.Sprintf("waiting for requests that exercise the changes: %d of %d so far", c.Canary.Requests, r.Schedule.MinRequests)
	}
	return ""
}

// windowLength is how far back a [Window] looks.
const windowLength = time.Minute

// Window judges the recent requests of a canary, whose failures a long healthy run would hide in the totals.
type Window struct{ samples []sample }

type sample struct {
	at           time.Time
	live, canary Served
}

// TooManyErrors adds the current totals, and is [Record.TooManyErrors] for the last minute. Because it is asked again
// and again, the excess must also be four standard errors or more.
func (w *Window) TooManyErrors(r *Record, c Counts, now time.Time) string {
	if n := len(w.samples); n > 0 && !(c.Live.includes(w.samples[n-1].live) && c.Canary.includes(w.samples[n-1].canary)) {
		w.samples = nil // a node has restarted
	}
	w.samples = append(w.samples, sample{now, c.Live, c.Canary})
	for now.Sub(w.samples[0].at) > windowLength {
		w.samples = w.samples[1:]
	}
	live, canary := c.Live.since(w.samples[0].live), c.Canary.since(w.samples[0].canary)
	if live.Requests < Enough {
		live = c.Live // as at a share of 100%
	}
	pooled := live
	pooled.add(canary)
	variance := pooled.Rate() * (1 - pooled.Rate()) * (1/float64(max(canary.Requests, 1)) + 1/float64(max(live.Requests, 1)))
	if live.Requests == 0 {
		variance = 0
	}
	if reason := r.exceeds(canary, live, 4*math.Sqrt(variance)); reason != "" {
		return "in the last minute, " + reason
	}
	return ""
}

func (s Served) includes(earlier Served) bool {
	return s.Requests >= earlier.Requests && s.Failures >= earlier.Failures
}

func (s Served) since(earlier Served) Served {
	return Served{Requests: s.Requests - earlier.Requests, Failures: s.Failures - earlier.Failures}
}
