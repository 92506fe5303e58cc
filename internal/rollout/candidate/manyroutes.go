package candidate

import "math"

// With 60 routes and 0.7% errors in both groups, some route nearly always has a failure with the changes and none
// without. This file decides whether chance explains such a route.

// alphaHold is the probability that chance alone makes some route extend a step.
const alphaHold = 0.05

// isExpectedAmongManyRoutes reports whether, among so many routes, one with as many bad requests as r is to be
// expected.
func (j *Judge) isExpectedAmongManyRoutes(r *judgedRoute, signal int) bool {
	if !j.mayBeChance(r, signal) {
		return false
	}

	routes := j.countRoutes(func(other *judgedRoute) bool { return other.Canary.Requests > 0 })
	return routes*j.chanceOf(r, signal) > alphaHold
}

// isExpectedAmongQuietRoutes is like isExpectedAmongManyRoutes for a route without any good request. Only equally quiet
// routes can look so bad.
func (j *Judge) isExpectedAmongQuietRoutes(r *judgedRoute, signal int) bool {
	if !j.mayBeChance(r, signal) {
		return false
	}

	routes := j.countRoutes(func(other *judgedRoute) bool {
		return other.Canary.Requests > 0 && other.Canary.Requests <= r.Canary.Requests
	})
	return routes*j.chanceOf(r, signal) > alphaNoise
}

// mayBeChance reports whether the number of routes may explain a result. That is never so for the total or for latency.
func (j *Judge) mayBeChance(r *judgedRoute, signal int) bool {
	isTotal := r == j.routes[0]
	return !isTotal && !isLatency(signal)
}

func (j *Judge) countRoutes(wanted func(*judgedRoute) bool) (n float64) {
	for _, r := range j.routes[1:] { // without the total
		if wanted(r) {
			n++
		}
	}
	return n
}

// chanceOf returns the probability that a harmless change gives a route at least as many bad requests as it has.
func (j *Judge) chanceOf(r *judgedRoute, signal int) float64 {
	samples := j.finalSamples(r, signal)

	// The redirects of one route say nothing about those of another.
	rate := samples[baseline].rate()
	if signal != sigRedirects {
		rate = max(rate, j.limits[signal].usualRate)
	}
	return binomialTail(samples[canary], rate)
}

// binomialTail returns the probability of at least s.failed failures in s.requests requests, if each fails with the
// probability rate.
func binomialTail(s sample, rate float64) float64 {
	switch {
	case s.rate() <= rate:
		return 1 // an approximation; such a sample is never significant
	case rate == 0:
		return 0
	}

	logFactorial := func(n float64) float64 {
		log, _ := math.Lgamma(n + 1)
		return log
	}
	// term is the probability of exactly s.failed failures. Logarithms keep the factorials from overflowing.
	logWays := logFactorial(s.requests) - logFactorial(s.failed) - logFactorial(s.requests-s.failed)
	term := math.Exp(logWays + s.failed*math.Log(rate) + (s.requests-s.failed)*math.Log1p(-rate))

	// Add the terms for more failures. Above the mean, each is smaller than the one before, so stop once they are
	// negligible.
	const precision = 1e-6
	sum := 0.0
	for failed := s.failed; failed <= s.requests && term > sum*precision; failed++ {
		sum += term
		term *= (s.requests - failed) / (failed + 1) * rate / (1 - rate)
	}
	return sum
}
