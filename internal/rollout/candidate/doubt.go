package candidate

import (
	"fmt"
	"slices"
)

// describeDoubt describes a limit that the canary is not known to keep, or returns "". Unlike the tests that abort a
// canary, it takes the rates as they are, without leaving out the worst clients or bursts of failures. hasEvidence is
// used only for an unattended canary (one of the command deploy), for which a limit counts as kept unless there is
// evidence against that.
//
// A signal is a rate that is compared: of failures, 4xx statuses, redirects or slow responses. Canary is the traffic
// with the changes, and Live the baseline without them.
func (j *Judge) describeDoubt(hasEvidence evidenceTest) string {
	if j.doubtNeedsEvidence {
		return j.describeUnexplained(hasEvidence)
	}

	for route, signal := range j.comparisons {
		if reason := route.describeExcess(signal, j.limits[signal]); reason != "" {
			return reason
		}
	}
	if len(j.routes) == 0 {
		return ""
	}
	total := j.routes[0].Canary // the first entry is the total of all routes
	noneSucceeded := total.Requests > 0 && total.Requests == total.Failures+total.Rejected
	if noneSucceeded && j.needsSuccess {
		return "the latency could not be judged, because no request has succeeded with the changes"
	}
	return ""
}

// describeExcess describes how the canary's rate of a signal on a route exceeds its limit, or returns "".
func (r *judgedRoute) describeExcess(signal int, l limits) string {
	if isLatency(signal) {
		// A request that may be too slow counts as a failure here.
		if r.Canary.Slow[signal].FailureRate() > l.harmlessRate+l.margin {
			return r.describeSlow(signal)
		}
		return ""
	}

	baseline := r.Live.sample(signal)
	if baseline.requests < EnoughRequests { // too small a baseline: add the requests from before the canary
		baseline = baseline.plus(r.bySignal[signal].beforeCanary)
	}
	if r.Canary.sample(signal).rate() > baseline.rate()+l.margin {
		return r.describe(signal)
	}
	return ""
}

// describeSlow describes why the latency of a route is not known to be within its limit.
func (r *judgedRoute) describeSlow(signal int) string {
	slow := r.Canary.Slow[signal]
	name := percentiles[signal].name
	if r.Canary.Judged[signal].Requests > 0 {
		return r.describeLatency(signal, slow)
	}
	return fmt.Sprintf(
		"the baseline has too few requests to judge the %s latency, and %d of %d with the changes may be too slow%s",
		name, slow.Failures, slow.Requests, r.routeSuffix(),
	)
}

// comparisons yields the routes and signals that are judged. The routes come before the total, because a reason that
// names a route is more useful.
func (j *Judge) comparisons(yield func(*judgedRoute, int) bool) {
	for signal, l := range j.limits {
		if l.margin >= 1 { // the signal is not limited
			continue
		}

		isDown := func(r *judgedRoute) bool { return j.isBaselineDown(r, signal) }
		for i, r := range slices.Backward(j.judgedRoutes()) {
			// The total, at index 0, cannot be compared if any route cannot.
			incomparable := isDown(r) || (i == 0 && slices.ContainsFunc(j.routes, isDown))
			if !incomparable && !yield(r, signal) {
				return
			}
		}
	}
}

// isBaselineDown reports whether an outage leaves the baseline of a route too few responses for a signal. The canary is
// then judged only by its failures, since neither a 404 nor a slow response is worse than none.
func (j *Judge) isBaselineDown(r *judgedRoute, signal int) bool {
	if signal == sigFailures {
		return false
	}
	if signal == sigRedirects {
		// Many routes exist to redirect, so the rate of the others cannot stand in for a missing baseline.
		return r.Canary.Redirected > 0 && r.Live.sample(signal).requests+r.bySignal[signal].beforeCanary.requests == 0
	}

	baseline := r.Live.Served
	// j.earlier has the traffic from before the canary.
	if signal == sigRejections || baseline.Requests == 0 {
		baseline.add(j.earlier[r.withoutIndirect()].Served)
	}
	responses := baseline.Requests - baseline.Failures
	return responses < EnoughRequests && baseline.Failures >= max(enoughFailures, responses)
}
