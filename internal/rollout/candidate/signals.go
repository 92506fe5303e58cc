package candidate

import "slices"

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
