package candidate

import "math"

const (
	// alphaNoise is the probability that noise on some route aborts a canary. It is divided among the routes.
	alphaNoise = 0.02
	// surplusRequests is how many bad requests the canary must have beyond those that the baseline's rate predicts,
	// after rounding, before an excess counts as beyond chance.
	surplusRequests = 3
)

// evidenceTest reports whether a rate above its limit matters. p has the samples of the baseline (the requests that are
// served without the changes) and of the canary, for one route or, if isTotal is set, for all routes together.
type evidenceTest func(p samplePair, isTotal bool, l limits) bool

// isSuspicious is the evidenceTest for extending the last step. Waiting is cheap, and more requests separate noise from
// harm.
func isSuspicious(p samplePair, _ bool, _ limits) bool { return p.excessZScore(0) > 1 }

// isBeyondChance is the evidenceTest for aborting a canary. For all routes together, an excess of two standard
// deviations is enough, because that is not one comparison among many.
func isBeyondChance(p samplePair, isTotal bool, l limits) bool {
	surplus := math.Round(p[canary].failed - p[canary].requests*p[baseline].rate())
	if surplus < surplusRequests {
		return false
	}
	return (isTotal && p.excessZScore(0) > 2) || p.showsCanaryWorseOnce(alphaNoise/l.numTests)
}

// describeDoubt describes the first route and signal (such as failures or latency) for which the canary exceeds its
// limit, or returns "". On a quiet route, a single failure is above any limit, so the excess also needs some evidence.
func (j *Judge) describeDoubt(isEvidence evidenceTest) string {
	for r, signal := range j.comparisons {
		limit := j.limits[signal]
		samples := j.finalSamples(r, signal)
		if samples[canary].rate() <= max(samples[baseline].rate(), limit.harmlessRate)+limit.margin {
			continue
		}

		isTotal := r == j.routes[0] // the first entry stands for all routes together
		hasEvidence := isEvidence(samples, isTotal, limit) && !j.isExpectedAmongManyRoutes(r, signal)
		isBroken := neverSucceeds(samples, signal) && !j.isExpectedAmongQuietRoutes(r, signal)
		if !hasEvidence && !isBroken {
			continue
		}

		if isLatency(signal) {
			return r.describeLatency(signal, r.Canary.Slow[signal])
		}
		return r.describe(signal)
	}
	return ""
}

// finalSamples returns the samples of the baseline and the canary for a route and a signal. The baseline
// hardly grows in the last stage, so it is padded to EnoughRequests with what else is known.
func (j *Judge) finalSamples(r *judgedRoute, signal int) samplePair {
	if isLatency(signal) {
		baselineSample := sampleOf(r.Live.Slow[signal])
		// Only the total is padded, because a single route without a baseline may always have been slow.
		if isTotal := r == j.routes[0]; isTotal {
			baselineSample = baselineSample.paddedToEnough(baselineSample.rate())
		}
		return samplePair{baselineSample, sampleOf(r.Canary.Slow[signal])}
	}

	// By address, a broken client is in only one group, so these leave out the worst clients. At a share of 100%, an
	// outage hits only the canary, so they leave out bursts too.
	measured := r.bySignal[signal].all
	if j.share == 1 && !j.limits[signal].hasLittleHistory {
		measured[canary] = r.bySignal[signal].filter.likeliest.outsideBursts[canary]
	}

	// The requests from before the canary count as baseline, unless their rate is clearly different.
	baselineSample := measured[baseline]
	earlier := r.bySignal[signal].beforeCanary
	isClearlyDifferent := max(excessZScore(baselineSample, earlier, 0), excessZScore(earlier, baselineSample, 0)) > 2
	if !isClearlyDifferent {
		baselineSample = baselineSample.plus(earlier)
	}

	rate := baselineSample.rate()
	if signal != sigRedirects { // the redirects of one route say nothing about another
		rate = max(rate, j.limits[signal].usualRate)
	}
	return samplePair{baselineSample.paddedToEnough(rate), measured[canary]}
}

// paddedToEnough returns s with imaginary requests that fail at rate, so that it has at least EnoughRequests.
func (s sample) paddedToEnough(rate float64) sample {
	missing := max(0, EnoughRequests-s.requests)
	return s.plus(sample{requests: 1, failed: rate}.scaledBy(missing))
}

// neverSucceeds reports whether all requests of the canary have gone wrong, where most usually succeed. One failure is
// enough, but not one 4xx response or redirect, which any client can cause.
func neverSucceeds(p samplePair, signal int) bool {
	if p[canary].rate() < 1 || p[baseline].rate() >= 0.5 {
		return false
	}
	return signal == sigFailures || (!isLatency(signal) && p[canary].requests > 1)
}
