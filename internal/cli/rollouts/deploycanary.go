package rollouts

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// deployShares are the canary's stages: the shares of the traffic that it serves in turn, in percent. They end at 90,
// so that a baseline remains to compare with.
const deployShares = "5,25,90"

// runCanary follows the rehearsal with a canary, and waits for its end.
func (d *deployment) runCanary(ctx context.Context) error {
	d.noteNewCollections()
	canary, err := d.startAfterOtherCandidates(ctx, d.rehearsal.ID, d.canaryQuery())
	if err != nil {
		return err
	}
	return d.followCanary(ctx, canary)
}

func (d *deployment) noteNewCollections() {
	for _, c := range d.rehearsal.Changes {
		if c.Kind == "collection" && c.Action == adminapi.Created {
			d.notef("%s takes no writes during the canary; deploy it first if modules write there", keyOfChange(c))
		}
	}
}

// followCanary waits for the end of a canary that has begun its first stage. It returns nil if the canary is promoted.
// If it is aborted, the error lists the reasons to stop, which the user could override with --accept.
func (d *deployment) followCanary(ctx context.Context, canary *waiter) error {
	d.notef("running a canary in steps of %s", display.Duration(d.stageDuration))
	d.notef("%s are served by these changes", candidate.DescribeShare(canary.report.Share, d.canaryBy))

	waitCtx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	canary.onReport = d.thinTrafficObserver(giveUp)
	err := canary.awaitCanary(waitCtx, d.deadline)
	d.unjudged = canary.unjudged

	report := canary.report
	switch {
	case report.State == candidate.Promoted && canary.servedRequests == 0:
		d.noteLive("after a rehearsal and a canary that has served no request")
		return nil
	case report.State == candidate.Promoted:
		d.noteLive("after a rehearsal and a canary")
		return nil
	}

	// The wait has ended without a verdict: the canary may still be running, or the user has interrupted the command.
	d.outcomeUnknown = report.State == candidate.Running
	if d.outcomeUnknown || ctx.Err() != nil {
		return err
	}

	return d.stopAfterAbortedCanary(report)
}

// stopAfterAbortedCanary records why the canary was not promoted, and returns the error that lists the reasons to stop.
func (d *deployment) stopAfterAbortedCanary(report *candidate.Report) error {
	// Find out whether someone else has ended the canary. The server keeps the report of a canary that it has aborted
	// by itself. A report without a start time comes from the history instead, so someone has removed the canary. A
	// broken canary no longer applies to the stored resources, so someone has changed those.
	d.overtaken = report.Began.IsZero() || report.State == candidate.Broken

	if report.Waiting != "" { // the canary was still waiting for requests when it ended
		d.stopReasons = append(d.stopReasons, d.reasonsForWaiting(report)...)
	}
	d.addReasonsForAbortingStatuses(report)

	failures := d.failuresIn(report)
	d.stopReasons = applyFailures(d.stopReasons, failures)
	text := describeEstablished(failures) + "\n" + d.describeUnacceptedStopReasons()
	return session.Exit(exitStopped, strings.TrimSpace(text))
}

// canaryQuery returns the options with which the server starts the canary.
func (d *deployment) canaryQuery() url.Values {
	query := url.Values{
		"canary":     {deployShares},
		"canaryBy":   {d.canaryBy},
		"step":       {d.stageDuration.String()},
		"expect":     d.expectedResponses(),
		"max4xx":     {candidate.Percent(candidate.DefaultMax4xx)},
		"maxLatency": {d.maxLatency.String()},
	}
	if len(d.changesNeedingRequests()) == 0 {
		query.Set("minRequests", "0")
	}

	// The parameter await makes the canary wait for a request that uses a change. Ask for that if the change gives
	// requests another upstream address or credential.
	for _, i := range d.reachedAndUnaccepted() {
		if !d.changesUpstream(i) {
			continue
		}

		c := d.rehearsal.Changes[i]
		query.Add("await", c.Name())
		for _, u := range d.addedURLs(keyOfChange(c)) {
			query.Add("awaitUrl", fmt.Sprintf("%s:%d", c.Name(), u.position))
		}
	}
	return query
}

// reachedAndUnaccepted returns the positions in d.rehearsal.Changes of the changes that had requests in the rehearsal,
// unless they are accepted without a test.
func (d *deployment) reachedAndUnaccepted() []int {
	return slices.DeleteFunc(slices.Clone(d.rehearsal.Coverage.Reached), func(i int) bool {
		c := d.rehearsal.Changes[i]
		return d.isAccepted(d.untestedReason(keyOfChange(c), c.Action))
	})
}

// changesNeedingRequests returns the changes for which the canary must serve [candidate.EnoughRequests] requests in
// total. A quiet change, one with very few requests, is left out if it would have passed without any: if its resource
// was not in use before, or if it only adds something.
func (d *deployment) changesNeedingRequests() (changes []candidate.Change) {
	for _, i := range d.reachedAndUnaccepted() {
		inUse := slices.Contains(d.rehearsal.Coverage.InUse, i)
		if !d.hasFewRequests(i) || (inUse && !d.changeAtOnlyAdds(i)) {
			changes = append(changes, d.rehearsal.Changes[i])
		}
	}
	return changes
}

// reasonsForWaiting returns a reason to stop for each change whose requests a canary is waiting for.
func (d *deployment) reasonsForWaiting(r *candidate.Report) (reasons []stopReason) {
	if r.Canary.Requests < candidate.EnoughRequests {
		for _, c := range d.changesNeedingRequests() {
			reasons = append(reasons, d.untestedReason(keyOfChange(c), c.Action))
		}
	}

	for _, c := range d.rehearsal.Changes {
		if !slices.Contains(r.Awaiting, c.Name()) {
			continue
		}

		untested := d.untestedReason(keyOfChange(c), c.Action)
		reasons = append(reasons, untested)

		for _, u := range d.untriedURLs(c, r) {
			if r.Trials[c.Name()].URLs[u.position].Total() == 0 {
				untested.text = u.describeLackOfRequests()
				reasons = append(reasons, untested)
			}
		}

		for _, route := range r.UntriedCallers(c.Name()) {
			untested.text = fmt.Sprintf("%s has called %s, and has not been tried without it", route, keyOfChange(c))
			reasons = append(reasons, untested)
		}
	}
	return reasons
}

// thinTrafficObserver returns an observer of the canary that reacts once if its traffic is too thin: with d.stopIfQuiet
// it calls giveUp, and otherwise it prints what the user could accept.
func (d *deployment) thinTrafficObserver(giveUp context.CancelCauseFunc) func(*candidate.Report) {
	began := time.Now()
	noticed := false
	return func(r *candidate.Report) {
		if noticed || !d.isTrafficTooThin(r, time.Since(began)) {
			return
		}
		noticed = true

		if d.stopIfQuiet {
			giveUp(errTooQuiet)
			return
		}

		reasons := applyFailures(d.reasonsForWaiting(r), d.failuresIn(r))
		if len(reasons) == 0 { // all have failed, which the verdict will say
			return
		}
		notice := errTooQuiet.Error() + "; still waiting, but you can cancel this job and accept them:"
		for line := range strings.Lines(notice + listReasons(reasons)) {
			d.notef("%s", strings.TrimSuffix(line, "\n"))
		}
	}
}

// isTrafficTooThin reports whether a canary that has run for some time is unlikely to get the requests that it waits
// for.
func (d *deployment) isTrafficTooThin(r *candidate.Report, elapsed time.Duration) bool {
	if r.Waiting == "" || r.Schedule == nil {
		return false
	}
	// While a larger stage is still to come, it is too early to tell.
	if _, hasNextStage := r.Schedule.ShareAfter(r.Share); hasNextStage {
		return false
	}

	// predictRequests estimates how many more requests the canary gets until the deadline, if the whole traffic, with
	// and without the changes, continues at seen requests per period. d.deadline is a duration from the canary's start.
	predictRequests := func(seen uint64, period time.Duration) float64 {
		return float64(seen) * r.Share * float64(d.deadline-elapsed) / float64(period)
	}

	predictedTotal := float64(r.Canary.Requests) + predictRequests(r.Live.Requests+r.Canary.Requests, elapsed)
	if predictedTotal < float64(r.Schedule.MinRequests) {
		return true
	}

	const minExpectedRequests = 2 // with so many expected requests, there is a chance of 86% for at least one
	// Each change that the canary still awaits must be likely to get a request.
	for i, c := range d.rehearsal.Changes {
		if slices.Contains(r.Awaiting, c.Name()) &&
			predictRequests(d.requestsSeenFor(i, r), d.rehearsalDuration+elapsed) < minExpectedRequests {
			return true
		}
	}
	return false
}

// addReasonsForAbortingStatuses adds a stop reason, which the user can accept, for each route whose 4xx responses or
// redirects have aborted a canary. Such responses may be intended although the rehearsal could not predict them, as for
// a guard that calls fetch.
func (d *deployment) addReasonsForAbortingStatuses(r *candidate.Report) {
	var status, effect string
	var count func(candidate.Group) uint64
	switch {
	case r.HasCause(candidate.CauseRejections):
		status = candidate.AnyRejection
		effect = " rejects more requests"
		count = func(g candidate.Group) uint64 { return g.Rejected }
	case r.HasCause(candidate.CauseRedirects):
		status = candidate.AnyRedirect
		effect = " gets more redirects from its upstream"
		count = func(g candidate.Group) uint64 { return g.Redirected }
	default:
		return
	}

	rate := func(g candidate.Group) float64 { return float64(count(g)) / float64(max(g.Requests, 1)) }
	for _, route := range r.Routes {
		key := routeKey(route.Namespace, route.Name)
		if rate(route.Canary) > rate(route.Live)+candidate.DefaultMax4xx {
			d.addStopReason("response:"+d.nameForAccept(key)+":"+status, key.String()+effect)
		}
	}
}
