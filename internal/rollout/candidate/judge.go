package candidate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// extraSteps is for how many more step durations an elevated rate can hold a step.
	extraSteps = 4
	// maxWait is how long a step waits for responses, and for the end of a burst.
	maxWait = 5 * time.Minute
	// slowMargin is the share of slow requests that a canary may add, such as those that open its connections.
	slowMargin = 0.01
	// shownRoutes is how many routes a report lists.
	shownRoutes = 20
)

// Decision is what to do with a canary.
type Decision struct {
	// AbortReason is the reason to abort it, if there is one.
	AbortReason string
	// Advance is set if its step is over.
	Advance bool
}

// Judge decides whether a canary is aborted, continues, or advances to its next share of the traffic. The time spent
// at one share is a step. The zero value is ready, and safe for concurrent use.
//
// Comparing two error rates once a second would abort most harmless changes sooner or later: by chance, for one broken
// client, or for an outage that the change has not caused. So the judge asks for statistical evidence that the canary's
// rate exceeds that of the baseline, the affected requests that are served without the change, by more than a margin.
// It does so for each route and for their total, and for each signal: failures, 4xx statuses, redirects and latency.
//
// Each node counts its own requests in a [Tally]. In a canary by address, that leaves out up to two clients with the
// most recent failures, if the others send enough to judge by. Each node also has its own Judge, in memory, and gives
// it the sum of all tallies about once a second. The Judge only returns a [Decision]: any node carries out an abort,
// and only the leader advances. An observation goes through these stages, and ends at the first that decides:
//
//  1. Abort on strong evidence, which as a rule takes at least 5 failures. The concurrent test compares the groups
//     within each second, so an outage that hits both alike is no evidence. If the canary has had seconds without
//     baseline requests, as at a share of 100%, and has served [EnoughRequests] requests, the totals are compared too.
//     These leave out a burst of failures, until it has lasted as long as the run before it (20 to 90 seconds).
//  2. Continue if the step is not due yet. A canary without a [Schedule] never gets past this stage.
//  3. Hold the step while there is doubt. Too many unanswered requests hold it for up to 5 minutes, a rate that looks
//     elevated for up to 4 more step durations, and a burst in progress for the sum of both. The last step also waits,
//     without a time limit, for [Schedule.MinRequests], for [Record.Awaited], and for [EnoughRequests] requests if its
//     rate is elevated. Earlier steps advance even without any request, because a small share may have no clients.
//     The last step is aborted instead if a change only fails; see [Evidence.ShowsFailure].
//  4. Abort if too many requests are still unanswered, and one of them has waited for 5 minutes. After the last step,
//     also abort if a burst has not ended, or if a final test finds the canary worse. That test is made only once, so
//     it needs less evidence, and 3 failures can be enough. So is doubt that chance does not explain, once it has
//     held the last step for 4 more step durations; see [Judge.describeDoubt].
//  5. Advance. After the last step, that promotes the change.
//
// For example, a route has 100 requests a second, and a canary takes 10% of them, by request, with a margin of 1%. Each
// second, 3 of its 10 requests fail, and none of the other 90. After one second, 3 failures are too few. After two, all
// 6 failures have fallen to a group with a tenth of the traffic. The concurrent test finds that about 12,000 times as
// likely for a harmful change as for a harmless one, where 500 would do, and the canary is aborted. Had 27 of the other
// 90 failed each second too, the canary would have had just its share of the failures, and continued.
type Judge struct {
	mu             sync.Mutex
	earlier        map[Route]EarlierTraffic // the traffic of each route before the canary began
	byRoute        map[Route]*judgedRoute
	routes         []*judgedRoute // the total first
	nodes          int            // the number of nodes in the last observation
	second         int            // counts the observations
	judgedRequests uint64         // requests of the canary that recordRoute has not skipped
	limits         [numSignals]limits
	timeline       Timeline

	share           float64   // the share of the traffic in the current step
	earlierRequests uint64    // the canary's requests in earlier steps
	emptySteps      []float64 // the shares of the steps that have served no request

	due           time.Time // identifies the step that heldSince and holdingReason belong to
	heldSince     time.Time
	holdingReason string // why the step is held
}

// judgedRoute is what the judge knows about a route, or about the total.
type judgedRoute struct {
	RouteCounts // the latest counts
	bySignal    [numSignals]comparison
}

func (j *Judge) setEarlier(routes map[Route]EarlierTraffic) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.earlier = routes
}

// Observe takes the [Sum] of what the nodes have counted since the canary began, and the number of those nodes, and
// decides about the canary in the stages that [Judge] lists. Each call counts as one second.
func (j *Judge) Observe(rec *Record, sum Counts, nodes int, now time.Time) Decision {
	j.mu.Lock()
	defer j.mu.Unlock()

	j.applyRecord(rec)
	j.noteStepChange(rec.Schedule, rec.Share)
	// After this node has restarted, the first counts that it gets from another node cover more than one second.
	isBacklog := sum.Restarted && nodes > max(j.nodes, 1)
	j.nodes = nodes
	j.second++
	for _, counts := range sum.Routes {
		j.recordRoute(rec, counts, isBacklog, now)
	}

	if len(j.routes) == 0 {
		return Decision{}
	}

	j.updateLimits()
	reason := j.describeFirst(func(r *judgedRoute, c *comparison, l limits) bool {
		return c.showsCanaryWorse(l, r.Canary.Requests)
	})
	if reason != "" {
		return Decision{AbortReason: reason}
	}

	if rec.Schedule == nil || now.Before(rec.Schedule.Due) {
		return Decision{}
	}
	if !j.due.Equal(rec.Schedule.Due) { // the step has just become due
		j.due = rec.Schedule.Due
		j.heldSince = now
	}
	if reason := j.describeFailedTrial(rec, sum.Trials); reason != "" {
		return Decision{AbortReason: reason}
	}
	j.holdingReason = j.holdReason(rec, rec.stillAwaited(&sum), now)
	if j.holdingReason != "" {
		return Decision{}
	}

	reason = j.finalReason(rec)
	return Decision{AbortReason: reason, Advance: reason == ""}
}

// applyRecord copies the limits of a canary from its record. The margin of a signal is how far the canary's rate may
// exceed the baseline's, so a margin of 1 turns the signal off.
func (j *Judge) applyRecord(rec *Record) {
	j.limits[sigFailures].margin = rec.MaxErrors
	j.limits[sigRejections].margin = 1
	if rec.Max4xx != nil {
		j.limits[sigRejections].margin = *rec.Max4xx
	}
	j.limits[sigRedirects].margin = j.limits[sigRejections].margin

	// Latency is judged by the fraction of requests that are slower than the baseline's median and 95th percentile.
	for signal := sigAboveMedian; signal <= sigAboveP95; signal++ {
		l := &j.limits[signal]
		l.margin = 1
		l.harmlessRate = percentiles[signal].fractionAbove
		if rec.MaxLatency > 0 {
			l.margin = slowMargin
		}
	}
}

// noteStepChange records, once the canary's share of the traffic has widened, whether the previous step has served no
// request.
func (j *Judge) noteStepChange(schedule *Schedule, share float64) {
	if schedule == nil || share <= j.share {
		return
	}

	if j.share > 0 && len(j.routes) > 0 {
		served := j.routes[0].Canary.Requests
		if served == j.earlierRequests {
			j.emptySteps = append(j.emptySteps, j.share)
		}
		j.earlierRequests = served
	}
	j.share = share
}

// recordRoute adds what a route has counted since the last call to the route's comparisons. With isBacklog, the counts
// include what other nodes counted before this one restarted. Those nodes have already judged these requests, and
// bursts among them cannot be recognized here, so only the baseline's counts are used.
func (j *Judge) recordRoute(rec *Record, counts RouteCounts, isBacklog bool, now time.Time) {
	r := j.findOrAddRoute(counts.Route)
	live, liveOK := counts.Live.since(r.Live)
	canaryGroup, canaryOK := counts.Canary.since(r.Canary)
	r.RouteCounts = counts
	if !liveOK || !canaryOK { // a node has lost its counts meanwhile
		return
	}

	if isBacklog {
		canaryGroup = Group{}
	} else if counts.Route == (Route{}) { // the total
		j.judgedRequests += canaryGroup.Requests
		j.timeline.add(Groups{Live: live, Canary: canaryGroup}, rec.Share, now)
	}

	total := j.routes[0]
	for signal, l := range j.limits {
		isLimited := l.margin < 1
		mayBeLimitedLater := signal == sigFailures || (signal == sigRejections && r.Live.Rejected+r.Canary.Rejected > 0)
		if !isLimited && !mayBeLimitedLater {
			continue
		}

		// The judged requests leave out those of the clients with the most failures.
		judged := samplePair{sampleOf(live.Judged[signal]), sampleOf(canaryGroup.Judged[signal])}
		allRoutesFail := r != total && total.bySignal[signal].inOutage()
		r.bySignal[signal].add(judged, j.second, l.margin, allRoutesFail)
		if !rec.hasWiderShare() {
			all := samplePair{live.sample(signal), canaryGroup.sample(signal)}
			r.bySignal[signal].addUnfiltered(all, judged, l.margin)
		}
	}
}

// maxUsualRate caps the rates that stand in for a baseline. They may be those of an outage, or of an earlier canary.
var maxUsualRate = [...]float64{
	sigFailures: 0.1, sigRejections: 0.5, sigAboveMedian: 0.5, sigAboveP95: 0.05, sigRedirects: 1,
}

// findOrAddRoute returns the state of a route, and creates it if necessary. A new route starts with its traffic from
// before the canary, which is also added to the total. The first route to be added must be the total.
func (j *Judge) findOrAddRoute(route Route) *judgedRoute {
	if r := j.byRoute[route]; r != nil {
		return r
	}
	if j.byRoute == nil {
		j.byRoute = map[Route]*judgedRoute{}
	}

	r := new(judgedRoute)
	earlier := j.earlier[route.withoutIndirect()]
	j.byRoute[route] = r
	j.routes = append(j.routes, r)

	badBySignal := [numSignals]uint64{
		sigFailures: earlier.Failures, sigRejections: earlier.Rejected, sigRedirects: earlier.Redirected,
	}
	for signal, failed := range badBySignal {
		n := float64(earlier.Requests)
		if signal == sigRejections || signal == sigRedirects { // these rates leave out failed requests
			n -= float64(earlier.Failures)
		}
		earlierSample := sample{requests: n, failed: min(float64(failed), n*maxUsualRate[signal])}
		total := &j.routes[0].bySignal[signal]
		total.beforeCanary = total.beforeCanary.plus(earlierSample)
		r.bySignal[signal].beforeCanary = earlierSample // r may be the total itself
	}
	return r
}

// judgedRoutes returns the total and the routes, or only the total if that is the same as its one route.
func (j *Judge) judgedRoutes() []*judgedRoute {
	if len(j.routes) == 2 && j.routes[0].Groups == j.routes[1].Groups {
		return j.routes[:1]
	}
	return j.routes
}

// updateLimits refreshes what the comparisons of each signal share. Every comparison is another chance of a false
// alarm, so the allowed probability is divided among them (Bonferroni's correction). Only those with enough failures to
// abort the canary count, or a thousand healthy routes would make it harder to catch the one that fails.
func (j *Judge) updateLimits() {
	tests := 0.0
	for r, signal := range j.comparisons {
		if r.bySignal[signal].all[canary].failed >= minFinalTestFailures {
			tests++
		}
	}

	for signal := range j.limits {
		l := &j.limits[signal]
		l.hasLittleHistory = j.routes[0].bySignal[signal].hasLittleHistory()
		l.numTests = max(tests, 1)
		l.usualRate = min(j.routes[0].Live.Judged[signal].FailureRate(), maxUsualRate[signal])
	}
}

// describeFirst describes the first comparison for which wanted is true, or returns "".
func (j *Judge) describeFirst(wanted func(*judgedRoute, *comparison, limits) bool) string {
	for r, signal := range j.comparisons {
		if wanted(r, &r.bySignal[signal], j.limits[signal]) {
			return r.describe(signal)
		}
	}
	return ""
}

func (r *judgedRoute) describeLatency(signal int, slow Served) string {
	return fmt.Sprintf(
		"%d of %d requests with the changes exceeded the baseline's %s latency by more than the limit%s",
		slow.Failures, slow.Requests, percentiles[signal].name, r.routeSuffix(),
	)
}

// describe compares the bad requests of both groups for a signal, in words.
func (r *judgedRoute) describe(signal int) string {
	if isLatency(signal) {
		return r.describeLatency(signal, r.Canary.Judged[signal])
	}

	verb := "have failed"
	canaryBad := r.Canary.Failures
	liveBad := r.Live.Failures
	switch signal {
	case sigRejections:
		verb = rejectedVerb
		canaryBad = r.Canary.Rejected
		liveBad = r.Live.Rejected
	case sigRedirects:
		verb = redirectedVerb
		canaryBad = r.Canary.Redirected
		liveBad = r.Live.Redirected
	}

	text := fmt.Sprintf("%d of %d requests %s with the changes", canaryBad, r.Canary.Requests, verb)
	if r.Live.Requests > 0 {
		text += fmt.Sprintf(", and %d of %d without them", liveBad, r.Live.Requests)
	}
	text += r.routeSuffix()

	overall := Served{Requests: r.Canary.Requests, Failures: canaryBad}
	if recent := r.bySignal[signal].recentRate(); recent > 2*overall.FailureRate() {
		text += fmt.Sprintf("; the canary's rate has risen to %.1f%%", 100*recent)
	}
	return text
}

// routeSuffix returns the end of a message that names the route. It is empty for the total.
func (r *judgedRoute) routeSuffix() string {
	if r.Name == "" {
		return ""
	}
	return ", on route " + r.Namespace + "/" + r.Name
}

// holdReason returns why a step that is due must continue, or "". Only a lack of requests holds it without a time
// limit. awaiting names the changes that a request must still use successfully. While it waits for such requests, it
// resets j.heldSince, from which the time limits count.
func (j *Judge) holdReason(rec *Record, awaiting []string, now time.Time) string {
	held := now.Sub(j.heldSince)
	if r := j.hangingRoute(rec, false /* overdue */); r != nil && held < maxWait {
		return fmt.Sprintf("waiting for the responses to %d requests%s", r.Canary.Unanswered, r.routeSuffix())
	}

	// Requests that recordRoute has skipped are no evidence for a promotion.
	canaryTotal := j.routes[0].Canary
	canaryTotal.Requests = min(canaryTotal.Requests, j.judgedRequests)

	// Only the last step waits for traffic. An earlier, smaller share may have no clients at all.
	if !rec.hasWiderShare() && j.hangingRoute(rec, true /* overdue */) == nil {
		if reason := j.holdForTraffic(rec, canaryTotal, awaiting, now); reason != "" {
			return reason
		}
	}
	return j.holdForEvidence(rec, canaryTotal, held)
}

// holdForTraffic returns which requests the last step still lacks, or "". While it waits for new requests, it sets
// j.heldSince to now, so that the time limits for holding do not begin.
func (j *Judge) holdForTraffic(rec *Record, canaryTotal Group, awaiting []string, now time.Time) string {
	if canaryTotal.Requests < rec.Schedule.MinRequests {
		if canaryTotal.Unanswered == 0 {
			j.heldSince = now
		}
		return fmt.Sprintf(
			"waiting for requests that exercise the changes: %d of %d so far",
			canaryTotal.Requests,
			rec.Schedule.MinRequests,
		)
	}

	// Do not wait for the awaited changes if there is already evidence against the canary.
	if len(awaiting) > 0 && j.describeDoubt(isBeyondChance) == "" {
		j.heldSince = now
		return "waiting for a successful request that uses " + strings.Join(awaiting, ", ")
	}
	return ""
}

// holdForEvidence returns why the counts are still inconclusive, or "" if they are not, or if the step has been held
// for long enough.
func (j *Judge) holdForEvidence(rec *Record, canaryTotal Group, held time.Duration) string {
	isLastStep := !rec.hasWiderShare()
	maxExtension := extraSteps * rec.Schedule.Step

	// Hold for a limited time while a rate looks elevated, and for longer while a burst of failures is in progress.
	mayExtend := held < maxExtension || (isLastStep && canaryTotal.Requests+canaryTotal.Overdue < EnoughRequests)
	mayAwaitRecovery := held < maxExtension+maxWait
	for r, signal := range j.comparisons {
		c := &r.bySignal[signal]
		l := j.limits[signal]
		elevated := c.isElevated(l) && !j.isExpectedAmongManyRoutes(r, signal)
		if (mayExtend && elevated) || (mayAwaitRecovery && c.mayBeInBurst(l)) {
			return "waiting for more requests, because " + r.describe(signal)
		}
	}

	// A canary that would be aborted for an inconclusive result first gets more time.
	if isLastStep && held < maxExtension {
		if suspicion := j.describeDoubt(isSuspicious); suspicion != "" {
			return "waiting for more requests, because " + suspicion
		}
	}
	return ""
}

// hangingRoute returns a route on which too many of the canary's requests have no response, or nil. With overdue, one
// of them must have waited for [maxWait]. The total, which has no name, is tried last.
func (j *Judge) hangingRoute(rec *Record, overdue bool) *judgedRoute {
	unanswered := func(g Group) Served { return Served{Requests: g.Requests + g.Unanswered, Failures: g.Unanswered} }
	for _, r := range slices.Backward(j.judgedRoutes()) {
		margin := rec.MaxErrors
		if r.Name != "" { // among many routes, a quiet one always has a request in progress
			margin += seriousRise
		}
		if unanswered(r.Canary).FailureRate() > unanswered(r.Live).FailureRate()+margin &&
			(!overdue || r.Canary.Overdue > 0) {
			return r
		}
	}
	return nil
}

// finalReason says why a canary is aborted at the end of a step, or returns "".
func (j *Judge) finalReason(rec *Record) string {
	if r := j.hangingRoute(rec, true /* overdue */); r != nil {
		return fmt.Sprintf(
			"%d requests have no response with the changes, the oldest after %.0f minutes%s", r.Canary.Unanswered,
			maxWait.Minutes(), r.routeSuffix(),
		)
	}
	if rec.hasWiderShare() {
		return ""
	}

	reason := j.describeFirst(func(_ *judgedRoute, c *comparison, l limits) bool { return c.showsCanaryWorseAtEnd(l) })
	if doubt := j.describeDoubt(isBeyondChance); reason == "" && doubt != "" {
		return inconclusivePrefix + doubt
	}
	return reason
}

// CompleteReport adds what the judge knows to a report whose state is already set, and reduces its routes to the worst
// ones. If the report is the first to show a new step, the judge takes note of that.
func (j *Judge) CompleteReport(r *Report) {
	r.keepWorstRoutes()

	j.mu.Lock()
	defer j.mu.Unlock()
	r.Timeline = Timeline{Step: j.timeline.Step, Points: slices.Clone(j.timeline.Points)}
	j.noteStepChange(r.Schedule, r.Share)
	r.EmptySteps = slices.Clone(j.emptySteps)
	if r.State != Running {
		return
	}

	if doubt := j.describeDoubt(isBeyondChance); doubt != "" {
		r.Doubts = []string{doubt}
	}
	r.Warning = j.describeFirst(func(_ *judgedRoute, c *comparison, l limits) bool {
		return c.isElevated(l) || c.mayBeInBurst(l)
	})
	if r.Schedule != nil && r.Schedule.Due.Equal(j.due) {
		r.Waiting = j.holdingReason
	}
}

// keepWorstRoutes reduces the report's routes to those where the canary has added the most failures.
func (r *Report) keepWorstRoutes() {
	// A route without a name is the total. Only a canary's report lists routes.
	r.Routes = slices.DeleteFunc(r.Routes, func(c RouteCounts) bool { return c.Name == "" || r.Mode != Canary })
	// Nodes count the requests that a change reaches only indirectly apart from the others. Merge the two for each
	// route.
	for i := range r.Routes {
		r.Routes[i].Indirect = false
	}
	r.Routes = mergeRoutes(r.Routes)

	// harm ranks the routes: the failures of the canary, weighted by how much its failure rate exceeds the live one.
	harm := func(c RouteCounts) float64 {
		return float64(c.Canary.Failures) * max(0, c.Canary.FailureRate()-c.Live.FailureRate())
	}
	slices.SortStableFunc(r.Routes, func(a, b RouteCounts) int {
		return cmp.Or(
			cmp.Compare(harm(b), harm(a)),
			cmp.Compare(b.Canary.Rejected+b.Canary.Redirected, a.Canary.Rejected+a.Canary.Redirected),
			cmp.Compare(b.Canary.Requests, a.Canary.Requests),
		)
	})
	r.Routes = r.Routes[:min(len(r.Routes), shownRoutes)]
	for i := range r.Routes {
		r.Routes[i].Groups = r.Routes[i].withoutInternalCounts()
	}
}
