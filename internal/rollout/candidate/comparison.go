package candidate

const (
	// EnoughRequests is how many requests a group needs before its totals are compared.
	EnoughRequests = 20
	// enoughFailures is how many failures a sequential test needs, and minFinalTestFailures how many the final one
	// does.
	enoughFailures, minFinalTestFailures = 5, 3
	// seriousRise is a rise of the rate, beyond the margin, that would be serious: 10 percentage points. A canary above
	// its limit counts as elevated until it has served enough requests to rule out such a rise.
	seriousRise = 0.1
)

// comparison compares one rate of failures between two groups of requests, on one route or in total. The canary is the
// group that gets the change under test, and the baseline is the rest. A sample is a number of requests and of their
// failures, and a pair has one for each group. excessZScore says by how many standard errors a rate is above another
// plus a margin.
type comparison struct {
	concurrent         concurrentTest // compares the groups within each second
	filter             burstFilter    // separates bursts of failures from the usual rate
	all                samplePair
	seconds            [2]int // for each group, the number of seconds with requests
	hasRunAlone        bool   // whether the canary has had requests in a second in which the baseline had none
	concurrentBaseline sample // the baseline in the seconds in which the canary had requests
	beforeCanary       sample // the route's requests before the canary began

	// unfiltered is the concurrent test at the canary's last and largest share of the traffic. It includes the worst
	// clients, whom the tally leaves out, and so catches a canary that has hardly any other clients. served counts the
	// canary's requests at that share, and judged counts those of them that the tally has not left out.
	unfiltered     concurrentTest
	served, judged float64
}

// limits are what the comparisons of one signal have in common.
type limits struct {
	// margin is by how much the canary's rate may exceed the baseline's.
	margin float64
	// numTests is the number of comparisons among which the probability of a false alarm is divided.
	numTests float64
	// usualRate is the baseline's rate on all routes.
	usualRate float64
	// harmlessRate is the rate that is harmless even if the baseline's is lower.
	harmlessRate float64
	// hasLittleHistory is set while a burst cannot be told from the usual rate.
	hasLittleHistory bool
}

// add records the requests of one second. During an outage of all routes, the burst filter ignores them.
func (c *comparison) add(p samplePair, second int, margin float64, outage bool) {
	c.concurrent.add(p, margin)
	c.all = c.all.plus(p)
	if p[canary].requests > 0 {
		c.concurrentBaseline = c.concurrentBaseline.plus(p[baseline])
	}
	c.hasRunAlone = c.hasRunAlone || (p[canary].requests > 0 && p[baseline].requests == 0)

	for group, s := range p {
		if s.requests > 0 {
			c.seconds[group]++
		}
	}
	if !outage {
		c.filter.add(p, second)
	}
}

// addUnfiltered records a second at the canary's last share of the traffic, with all clients and with only the judged
// ones.
func (c *comparison) addUnfiltered(all, judged samplePair, margin float64) {
	c.unfiltered.add(all, margin)
	c.served += all[canary].requests
	c.judged += judged[canary].requests
}

// inOutage reports whether a strong burst is in progress, which quiet routes cannot recognize by themselves.
func (c *comparison) inOutage() bool {
	return c.filter.likeliest.burst.sum().rate() > 0.25 && !c.filter.isLasting()
}

// hasLittleHistory reports whether there is too little history to tell a burst from the usual rate: the baseline has
// had requests in fewer than 8 seconds, and the canary in at most 30. That is so for a canary that begins at 100%,
// whose totals then include bursts.
func (c *comparison) hasLittleHistory() bool {
	return c.seconds[baseline] < 8 && c.seconds[canary] <= 30
}

// totals returns the samples by which to compare the groups: their requests outside bursts of failures. If that leaves
// the baseline with fewer than [EnoughRequests] requests, it uses a substitute.
func (c *comparison) totals(l limits) samplePair {
	p := c.filter.likeliest.outsideBursts
	if l.hasLittleHistory {
		p = c.all
	}
	if p[baseline].requests < EnoughRequests {
		p[baseline] = c.substituteBaseline(p[baseline], l.usualRate)
	}

	// A baseline that is better than harmlessRate must not make a harmless rate look like a regression.
	p[baseline].failed = max(p[baseline].failed, l.harmlessRate*p[baseline].requests)
	return p
}

// substituteBaseline returns the sample to use in place of measured, a baseline with too few requests. That is the
// first of these that is large enough: the baseline including bursts, or measured plus the route's requests from before
// the canary. The last resort is an assumed rate, based on usualRate, which is that of all routes.
func (c *comparison) substituteBaseline(measured sample, usualRate float64) sample {
	if c.all[baseline].requests >= EnoughRequests {
		return c.all[baseline] // the baseline was failing throughout, as when the change is a repair
	}
	if c.mostlyFailsInBaseline() {
		return c.all[baseline]
	}
	if c.beforeCanary.requests >= EnoughRequests {
		return measured.plus(c.beforeCanary)
	}

	assumedRate := usualRate
	if measured.requests > 0 { // too few requests, so give the canary the benefit of seriousRise
		assumedRate = min(1, max(measured.rate(), usualRate)+seriousRise)
	}
	// certainSize is so large a sample size that an assumed rate has almost no sampling error.
	const certainSize = 1e6
	return sample{requests: 1, failed: assumedRate}.scaledBy(certainSize)
}

// mostlyFailsInBaseline reports whether the route is broken without the changes too, as under maintenance. Its rate
// from before the canary cannot show that, because it is capped.
func (c *comparison) mostlyFailsInBaseline() bool {
	return c.all[baseline].failed >= minFinalTestFailures && c.all[baseline].rate() > 0.5
}

// burst returns the canary's part of the burst in progress, paired with the usual baseline. If the baseline shares the
// burst, it is paired with the baseline's part instead.
func (c *comparison) burst(l limits) samplePair {
	p := c.filter.likeliest.burst
	usual := c.totals(l)[baseline]
	if p[baseline].requests < EnoughRequests || excessZScore(p[baseline], usual, 0) < 3 {
		p[baseline] = usual
	}
	return p
}

// showsCanaryWorse reports whether a sequential test shows that the canary is above its limit. requests is how many the
// canary has served. Each alpha is a test's probability of a false alarm, which is divided among all comparisons.
func (c *comparison) showsCanaryWorse(l limits, requests uint64) bool {
	// The canary may have hardly any clients but the worst ones, whom the other tests leave out. It is at its last
	// share, so no other clients will come.
	mostlyLeftOut := c.served >= EnoughRequests && c.judged <= c.served/4
	switch {
	case mostlyLeftOut && c.unfiltered.showsCanaryWorse(l.margin, alphaConcurrent/l.numTests):
		return true
	case c.all[canary].failed < enoughFailures:
		return false
	case c.concurrent.showsCanaryWorse(l.margin, alphaConcurrent/l.numTests):
		return true
	case !c.hasRunAlone || requests < EnoughRequests:
		// The concurrent test has seen all there is, or too little is known.
		return false
	}

	alpha := alphaTotals / l.numTests
	return c.totals(l).showsCanaryWorse(l.margin, alpha) ||
		(c.filter.isLasting() && c.burst(l).showsCanaryWorse(l.margin, alpha))
}

// isElevated reports whether the canary is above its limit, possibly by as much as [seriousRise]. A rise that is proven
// to be smaller than that is not elevated: waiting would tell no more. A canary with many requests in bursts is also
// elevated if it is clearly above the limit when those are counted.
func (c *comparison) isElevated(l limits) bool {
	const (
		busyRequests = 200
		// These are numbers of standard errors. A route with few requests must be a little above the limit, because
		// among many such routes one would always be above it by chance.
		aboveOnQuietRoute = 1
		clearlyAbove      = 2
		provenBelow       = 4
	)
	p := c.totals(l)

	// If over a quarter of the canary's requests were set aside as bursts, judge it by all of them.
	muchSetAside := p[canary].requests < c.all[canary].requests*3/4
	if muchSetAside && excessZScore(c.all[canary], p[baseline], l.margin) > clearlyAbove {
		return true
	}

	// Include the burst in progress. With little history, the totals already have it.
	if !l.hasLittleHistory {
		p = p.plus(c.filter.likeliest.burst)
	}

	zScore := p.excessZScore(l.margin)
	aboveLimit := zScore > aboveOnQuietRoute || (zScore > 0 && p[canary].requests >= busyRequests)

	seriousRate := min(1, p[baseline].rate()+l.margin+seriousRise)
	seriouslyRisen := sample{requests: 1, failed: seriousRate}.scaledBy(p[baseline].requests)
	return aboveLimit && excessZScore(seriouslyRisen, p[canary], 0) < provenBelow
}

// mayBeInBurst reports whether the canary is in what may be a burst or the beginning of lasting harm.
func (c *comparison) mayBeInBurst(l limits) bool {
	p := c.burst(l)
	return p[canary].failed >= minFinalTestFailures && p.excessZScore(l.margin) > 3
}

// showsCanaryWorseAtEnd reports whether the canary is above its limit, when no more requests will be awaited. A burst
// from which the canary has not recovered counts against it.
func (c *comparison) showsCanaryWorseAtEnd(l limits) bool {
	p := c.totals(l)
	// If the canary has had no success outside bursts, judge it by all of its requests. The baseline of the same
	// seconds is then the fairer comparison, if that has failed more often than usual.
	if p[canary].failed == p[canary].requests && c.all[canary].requests >= EnoughRequests {
		p[canary] = c.all[canary]
		if c.concurrentBaseline.failed >= enoughFailures && c.concurrentBaseline.rate() > p[baseline].rate() {
			p[baseline] = c.concurrentBaseline
		}
	}

	clearlyWorse := p[canary].failed >= minFinalTestFailures && p.showsCanaryWorseOnce(alphaFinal/l.numTests) &&
		p.excessZScore(l.margin) > 2
	return clearlyWorse || c.mayBeInBurst(l)
}

// recentRate returns the canary's rate in the latest seconds.
func (c *comparison) recentRate() float64 {
	return max(c.filter.likeliest.burst[canary].rate(), c.concurrent.recent[canary].rate())
}
