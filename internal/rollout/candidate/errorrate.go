package candidate

import "math"

// The probabilities of aborting a harmless canary that the three tests may spend: [concurrentTest], the test of the
// totals so far, and the final test. Each is divided among the routes.
const (
	alphaConcurrent = 0.002
	alphaTotals     = 0.002
	alphaFinal      = 0.003
)

// sample is a number of requests and of the failures among them. They are fractions once they have been weighted.
type sample struct{ requests, failed float64 }

func sampleOf(s Served) sample {
	return sample{requests: float64(s.Requests), failed: float64(s.Failures)}
}

func (s sample) plus(o sample) sample {
	return sample{requests: s.requests + o.requests, failed: s.failed + o.failed}
}

func (s sample) scaledBy(weight float64) sample {
	return sample{requests: s.requests * weight, failed: s.failed * weight}
}

func (s sample) rate() float64 {
	if s.requests == 0 {
		return 0
	}
	return s.failed / s.requests
}

// logLikelihood returns the log-likelihood of the sample at its own rate.
func (s sample) logLikelihood() float64 {
	p := s.rate()
	if p <= 0 || p >= 1 {
		return 0
	}
	return s.failed*math.Log(p) + (s.requests-s.failed)*math.Log1p(-p)
}

// excessZScore returns the number of standard errors by which the rate of a exceeds that of b plus a margin, or 0. It
// is the root of the G statistic, which is close to normal also for few failures.
func excessZScore(a, b sample, margin float64) float64 {
	if b.requests == 0 || a.rate() <= b.rate()+margin {
		return 0
	}
	b.failed += margin * b.requests
	return math.Sqrt(max(0, 2*(a.logLikelihood()+b.logLikelihood()-a.plus(b).logLikelihood())))
}

// The indexes of a [samplePair].
const (
	baseline = iota
	canary
)

// samplePair has a sample of each group.
type samplePair [2]sample

func (p samplePair) plus(o samplePair) samplePair {
	return samplePair{p[0].plus(o[0]), p[1].plus(o[1])}
}

func (p samplePair) sum() sample { return p[0].plus(p[1]) }

func (p samplePair) excessZScore(margin float64) float64 {
	return excessZScore(p[canary], p[baseline], margin)
}

// showsCanaryWorse is the mixture sequential probability ratio test (mSPRT) with a normal prior. However often it is
// evaluated on growing samples, the probability that it ever reports a difference that is really within the margin is
// about alpha at most.
func (p samplePair) showsCanaryWorse(margin, alpha float64) bool {
	const priorRequests = 10 // the precision of the prior
	z := p.excessZScore(margin)
	if z == 0 {
		return false
	}

	effectiveRequests := 1 / (1/p[canary].requests + 1/p[baseline].requests)
	twiceLogRatio := z*z*effectiveRequests/(effectiveRequests+priorRequests) -
		math.Log1p(effectiveRequests/priorRequests)
	return twiceLogRatio > -2*math.Log(alpha)
}

// showsCanaryWorseOnce is the one-sided G-test, which may be evaluated only once.
func (p samplePair) showsCanaryWorseOnce(alpha float64) bool {
	return p.excessZScore(0) > math.Sqrt2*math.Erfcinv(2*alpha)
}

// riskRatios are the alternatives of a [concurrentTest]: how many times as often the canary fails.
var riskRatios = [...]float64{1.5, 3, 20}

// concurrentTest is an mSPRT that is conditional on the number of failures in each interval. If the change is harmless,
// they fall to the groups in proportion to their requests, however the error rate varies over time. It mixes over
// [riskRatios] and over the interval in which the harm begins, so a long healthy run does not hide it.
type concurrentTest struct {
	ratios    [len(riskRatios)]float64 // likelihood ratios, one for each of riskRatios
	intervals float64                  // how many have been recorded
	recent    samplePair               // decays over about a minute
}

// add records one interval. It is skipped unless both groups have had requests.
func (t *concurrentTest) add(p samplePair, margin float64) {
	const decay, maxLog = 1 - 1.0/60, 40
	if p[canary].requests == 0 || p[baseline].requests == 0 {
		return
	}

	t.intervals++
	t.recent = samplePair{t.recent[0].scaledBy(decay), t.recent[1].scaledBy(decay)}.plus(p)
	canaryFraction := p[canary].requests / (p[canary].requests + p[baseline].requests)
	excessFailures := p[canary].failed - margin*p[canary].requests
	prior := 1 / (t.intervals * (t.intervals + 1)) // of the harm beginning now; these add up to 1

	for i, risk := range riskRatios {
		evidence := excessFailures*math.Log(risk) -
			(excessFailures+p[baseline].failed)*math.Log1p(canaryFraction*(risk-1))
		t.ratios[i] = math.Exp(min(maxLog, math.Log(t.ratios[i]+prior)+evidence))
	}
}

// showsCanaryWorse reports whether the mean likelihood ratio exceeds 1/alpha, and the canary is still above the margin.
func (t *concurrentTest) showsCanaryWorse(margin, alpha float64) bool {
	mean := 0.0
	for _, ratio := range t.ratios {
		mean += ratio / float64(len(t.ratios))
	}
	return mean > 1/alpha && t.recent.excessZScore(margin) > 0
}
