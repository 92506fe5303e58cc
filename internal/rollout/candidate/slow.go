package candidate

import (
	"cmp"
	"time"
)

// maxEarlySlow bounds [routeTally.earlySlow], because a route may never get a baseline.
const maxEarlySlow = 500

// slowRequest is a request that has been added to a count of [Group.Slow] as a failure.
type slowRequest struct {
	took  time.Duration
	count *Served
}

// countSlow adds a request to [Group.Slow], with the same threshold for both groups. It leaves out the slowest clients,
// because latency includes the time of an upload. route may be nil.
func (rt *routeTallies) countSlow(request *OpenRequest, group int, took time.Duration, route *routeTally) {
	if request.maxLatency == 0 {
		return
	}

	clientBucket := bucketOfClient(request.Client)
	tally := cmp.Or(route, &rt.total)
	for signal := sigAboveMedian; signal <= sigAboveP95; signal++ {
		usual := tally.usualLatency(signal, rt.earlier[request.Route.withoutIndirect()])
		threshold := usual + request.maxLatency
		if usual > 0 {
			tally.recountEarlySlow(signal, threshold)
		}

		outcome := oneRequest(took > threshold)
		isEarlySlow := usual == 0 && took > threshold
		for _, r := range [...]*routeTally{&rt.total, route} {
			if r == nil || !r.judgesOutcome(&r.recentSlow[group][signal], clientBucket, outcome, &rt.total) {
				continue
			}

			count := &r.groupFor(request.InCanary).Slow[signal]
			count.add(outcome)
			if isEarlySlow && len(tally.earlySlow[signal]) < maxEarlySlow {
				tally.earlySlow[signal] = append(tally.earlySlow[signal], slowRequest{took, count})
			}
		}
	}
}

// usualLatency returns a lower bound of the baseline's percentile for a signal, or 0 if nothing is known yet.
func (r *routeTally) usualLatency(signal int, earlier EarlierTraffic) time.Duration {
	usual := r.baselineLatency.percentileLowerBound(signal, earlier)

	// A warm cache may leave the baseline without any miss.
	if p := percentiles[signal]; r.baselineLatency.n < p.minRequests {
		uncached := &r.latencyAsMisses
		usual = max(usual, uncached.nthFastest(uncached.n*(1-p.fractionAbove)))
	}
	return usual
}

// recountEarlySlow judges the requests again that ended before the baseline was known. Otherwise, on a route that has
// always been slow, the first responses would count against whichever group happened to get them.
func (r *routeTally) recountEarlySlow(signal int, threshold time.Duration) {
	for _, request := range r.earlySlow[signal] {
		if request.took <= threshold {
			request.count.Failures--
		}
	}
	r.earlySlow[signal] = nil
}
