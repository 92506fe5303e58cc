package candidate

import (
	"fmt"
	"net/http"
	"strings"
)

// ResultCounts counts responses, or attempts at upstreams, by their result.
type ResultCounts struct {
	Succeeded  uint64 `json:"succeeded,omitempty"`
	Redirected uint64 `json:"redirected,omitempty"`
	// Rejected are those with 4xx.
	Rejected uint64 `json:"rejected,omitempty"`
	// Failed are those with 5xx, or without a response.
	Failed uint64 `json:"failed,omitempty"`
}

// ResultOf returns the counts of one response.
func ResultOf(status int) ResultCounts {
	switch {
	case status >= http.StatusInternalServerError:
		return ResultCounts{Failed: 1}
	case status >= http.StatusBadRequest:
		return ResultCounts{Rejected: 1}
	case status >= http.StatusMultipleChoices && status != http.StatusNotModified:
		return ResultCounts{Redirected: 1}
	}
	return ResultCounts{Succeeded: 1}
}

func (c ResultCounts) plus(other ResultCounts) ResultCounts {
	return ResultCounts{
		Succeeded:  c.Succeeded + other.Succeeded,
		Redirected: c.Redirected + other.Redirected,
		Rejected:   c.Rejected + other.Rejected,
		Failed:     c.Failed + other.Failed,
	}
}

// Total returns the number of all results.
func (c ResultCounts) Total() uint64 { return c.Succeeded + c.Redirected + c.Rejected + c.Failed }

func (c ResultCounts) shareOf(n uint64) float64 { return float64(n) / float64(max(c.Total(), 1)) }

// String describes the results, as in "0 of 5 succeeded, 3 failed, 2 got 4xx".
func (c ResultCounts) String() string {
	parts := []string{fmt.Sprintf("%d of %d succeeded", c.Succeeded, c.Total())}
	if c.Failed > 0 {
		parts = append(parts, fmt.Sprintf("%d failed", c.Failed))
	}
	if c.Rejected > 0 {
		parts = append(parts, fmt.Sprintf("%d got 4xx", c.Rejected))
	}
	if c.Redirected > 0 {
		parts = append(parts, fmt.Sprintf("%d got a redirect", c.Redirected))
	}
	return strings.Join(parts, ", ")
}

// Evidence has the results without and with a change.
type Evidence struct {
	Live   ResultCounts `json:"live,omitzero"`
	Canary ResultCounts `json:"canary,omitzero"`
}

func (e Evidence) plus(other Evidence) Evidence {
	return Evidence{Live: e.Live.plus(other.Live), Canary: e.Canary.plus(other.Canary)}
}

// A bad result is usual, or common, if it has at least this share of the baseline.
const (
	usualShare  = 0.5
	commonShare = 0.1
)

// LacksSuccess reports whether the canary has results, none of which is a success.
func (e Evidence) LacksSuccess() bool { return e.Canary.Total() > 0 && e.Canary.Succeeded == 0 }

// IsSufficient reports whether the change need not be tried any longer. One success shows that it works. If the
// baseline fails in the same way, none may ever come, so a few results are left to the [Judge].
func (e Evidence) IsSufficient() bool {
	failsAsUsual := e.Canary.Total() >= minFinalTestFailures && e.shareInBaseline() >= usualShare
	return e.Canary.Succeeded > 0 || failsAsUsual
}

// ShowsFailure reports whether the change has failed repeatedly and never succeeded, unlike the baseline.
func (e Evidence) ShowsFailure() bool {
	switch {
	case e.IsSufficient():
		return false
	case e.shareInBaseline() >= commonShare: // a few in a row happen without the change too
		return e.Canary.Total() >= EnoughRequests
	}
	return e.Canary.Total() >= minFinalTestFailures
}

// shareInBaseline returns the share of the baseline that has the canary's most frequent bad result, or has failed. So
// the redirects of a login page do not excuse refused connections.
func (e Evidence) shareInBaseline() float64 {
	switch {
	case e.Canary.Failed >= max(e.Canary.Rejected, e.Canary.Redirected):
		return e.Live.shareOf(e.Live.Failed)
	case e.Canary.Rejected >= e.Canary.Redirected:
		return e.Live.shareOf(e.Live.Failed + e.Live.Rejected)
	case e.Live.Total() == 0: // many routes exist to redirect
		return 1
	}
	return e.Live.shareOf(e.Live.Failed + e.Live.Redirected)
}
