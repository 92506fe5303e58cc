package rollout

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/dgate-io/caddy-dgate/handlers/internal/chain"
	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// comparison replays a finished request against the live routing table and that of the candidate, which is the change
// under test. Throughout this package, live and cand name what belongs to each of the two.
type comparison struct {
	replayer
	recording        *recording
	live, cand       MatchResult
	table            *gateway.Table // the live one
	clientStatus     int            // the status that the client got
	reachableChanges func() []int   // positions of the changes that the request may use
	affected         bool           // false if only a cached value may have kept the request from using a change

	isStorageKeyExpired func(key any) bool // set by replayWithExpiredStorage

	skippedByLive, skippedByCand rehearsal.RandomCounts // set by realignRandom
}

// rehearsalState is shared by the requests of one rehearsal.
type rehearsalState struct {
	chains  *chain.Set         // the chains of both tables
	limiter *ratelimit.Limiter // for the limits that the live request has not met
	secrets sync.Map           // see [rehearsal.Start]
}

func newRehearsalState(live *chain.Set) *rehearsalState {
	return &rehearsalState{chains: live.ForRehearsal(), limiter: ratelimit.New()}
}

// pairResult is the result of one pair of replays.
type pairResult struct {
	candidate.Difference
	live, cand *outcome
	undecided  string // why the replays are inconclusive, or ""
}

// compare replays the request against both tables, and adds the result to the candidate's tally: same, different or
// undecided. It also records which changes the request has exercised, or, if it is undecided, merely reached.
func (c *comparison) compare() {
	result := c.replayBoth()
	tally := c.candidate.Tally
	if result.undecided != "" && !c.affected { // both versions did the same with the cached values
		result.Difference = candidate.Difference{}
		result.undecided = ""
	}

	exercised := c.exercisedChanges(result.live, result.cand)
	if result.undecided == "" {
		var alsoExercised []int
		result, alsoExercised = c.compareWithoutStorage(result)
		exercised = append(exercised, alsoExercised...)
	}

	// The response of another upstream is unknown too, because a replay sends nothing.
	if result.undecided != "" || result.Unknown != "" || result.NewUpstream != "" {
		tally.CountUncompared(countedRoute(c.live, c.cand))
	}
	if result.undecided != "" {
		tally.MarkReached(append(exercised, c.reachableChanges()...))
		tally.CountUndecided(result.undecided)
		return
	}

	tally.MarkExercised(exercised)
	if !differs(result.Difference) {
		tally.CountSame()
		return
	}
	c.countDifference(result)
}

// compareWithoutStorage compares what happens without the values that the candidate found in dgate/storage, because a
// hit skips the code that computes the value. It returns the most severe of first and the new results, and the changes
// that conclusive replays have exercised. Those of inconclusive replays are marked as reached.
func (c *comparison) compareWithoutStorage(first pairResult) (worst pairResult, exercised []int) {
	worst = first
	for _, result := range c.replayWithExpiredStorage(first.cand.storageHits) {
		worst = moreSevere(worst, result)
		changes := c.exercisedChanges(result.live, result.cand)
		if result.undecided == "" {
			exercised = append(exercised, changes...)
		} else {
			c.candidate.Tally.MarkReached(changes)
		}
	}
	return worst, exercised
}

// countDifference adds a conclusive difference to the candidate's tally, with the request as an example.
func (c *comparison) countDifference(result pairResult) {
	detail := result.cand.reason
	if result.cand.hookErr != nil {
		detail = result.cand.hookErr.Error()
	}

	redactor := newSecretRedactor(c.secrets())
	example := c.recording.exampleWithDetail(redactor.Replace(detail))
	if result.AltersBody() {
		example.Body = diffBodies(result.live.body, result.cand.body, redactor)
	}
	// Only an unattended rehearsal, which the command deploy starts, needs to know which of the differing parts are
	// visible to clients.
	if !c.candidate.Record.Unattended {
		result.ClientParts = ""
	}
	c.candidate.Tally.CountDifference(result.Difference, example)
}

// secrets returns the values that a report about the request must hide.
func (c *comparison) secrets() []string {
	values := c.recording.calls.credentials(c.live.Match)
	for secret := range c.state.secrets.Range {
		values = append(values, secret.(string))
	}
	return values
}

// replayBoth replays the request against both tables, and compares the outcomes.
func (c *comparison) replayBoth() pairResult { return c.realignRandom(c.replayPair()) }

func (c *comparison) replayPair() (result pairResult) {
	result.live = c.replayLive()
	result.cand = c.replayCandidate(result.live)
	result.Difference, result.undecided = c.compareOutcomes(result.live, result.cand)
	return result
}

func (c *comparison) newRun(skipped rehearsal.RandomCounts) *rehearsal.Run {
	run := rehearsal.NewRun(c.state.limiter, c.recording.start)
	run.Expired = c.isStorageKeyExpired
	run.SkippedRandom = skipped
	return run
}

// compareOutcomes returns the difference between two replays. undecided is "" if that is conclusive, and otherwise says
// why it is not.
func (c *comparison) compareOutcomes(live, cand *outcome) (d candidate.Difference, undecided string) {
	candCallsNoUpstream := cand.undecided == "" && cand.upstream == ""
	if live.undecided != "" && candCallsNoUpstream && cand.status != c.clientStatus {
		// The live replay is inconclusive, but the candidate itself responds with another status than the client got.
		served := &outcome{Names: live.Names, status: c.clientStatus}
		return describeDifference(served, cand, nil), "" // nil: ignore no parts
	}

	undecided = cmp.Or(cand.undecided, live.undecided)
	if undecided != "" {
		return d, undecided
	}

	d = describeDifference(live, cand, nil)
	if !differs(d) {
		return d, c.whyUndecided(live, cand)
	}
	return c.discountVaryingParts(d, live, cand)
}

// discountVaryingParts narrows the difference d between two replays to what the candidate has caused, by leaving out
// the parts that differ even between identical requests. Its results are those of [comparison.compareOutcomes].
func (c *comparison) discountVaryingParts(
	d candidate.Difference, live, cand *outcome,
) (_ candidate.Difference, undecided string) {
	toClient, toUpstream, stable := c.varyingParts(live, cand)
	if !stable {
		return d, "identical requests get different responses"
	}

	varying := slices.Compact(slices.Sorted(slices.Values(slices.Concat(toClient, toUpstream))))
	variesMessage := "identical requests differ in " + strings.Join(varying, ", ")
	d = describeDifference(live, cand, varying)
	if !differs(d) {
		return d, "route " + live.Route + ": " + variesMessage
	}
	if d.Impact == candidate.ImpactResponse { // clients see the difference
		return d, ""
	}

	// Only the upstream request differs. Unknown says why an effect on clients cannot be ruled out.
	if len(toClient) > 0 {
		d.Unknown = variesMessage
	} else {
		d.Unknown = c.whyUndecided(live, cand)
	}
	return d, ""
}

// varyingParts replays the request again, and returns the parts that differ even without a change, as they do for a
// counter in a module's variable. toClient are the parts that clients see, and toUpstream those of the upstream
// request. stable is false if the status or the upstream differs too.
func (c *comparison) varyingParts(live, cand *outcome) (toClient, toUpstream []string, stable bool) {
	type repetition struct{ first, repeated *outcome }
	var repetitions []repetition
	bothRouted := c.live.Err == nil && c.cand.Err == nil
	if bothRouted && c.live.Match.RunsScripts() && c.live.Match.RunsSameModules(c.cand.Match) {
		// The candidate's variables may vary too.
		repetitions = append(repetitions, repetition{first: cand, repeated: c.replayCandidate(live)})
	}
	repetitions = append(repetitions, repetition{first: live, repeated: c.replayLive()})

	for _, r := range repetitions {
		first, repeated := r.first, r.repeated
		if first.status != repeated.status || first.upstream != repeated.upstream {
			return nil, nil, false
		}
		toClient = append(toClient, clientParts(first, repeated)...)
		toUpstream = append(toUpstream, upstreamParts(first, repeated)...)
	}
	return toClient, toUpstream, true
}

func (c *comparison) replayCandidate(live *outcome) *outcome {
	return c.replay(c.recording, c.cand, c.newRun(c.skippedByCand), live)
}

// replayLive replays the request against the live table. If no upstream response was recorded, as after a cache hit,
// it uses the status that the client got.
func (c *comparison) replayLive() *outcome {
	result := c.replay(c.recording, c.live, c.newRun(c.skippedByLive), nil)
	if result.lacksRecordedResponse {
		result.status = c.clientStatus
	}
	return result
}

// exercisedChanges returns the positions of the changes that the request has used, or no longer uses. A position is an
// index into the candidate's list of changes.
func (c *comparison) exercisedChanges(live, cand *outcome) []int {
	// The view maps each resource whose use is recorded to the change that concerns it.
	view := cmp.Or(cand.view, c.candidate.Overlay.View(overlay.Baseline))
	view.RecordUse(c.candidate.MatchingDomains(c.table, c.live.Match, c.recording.request.Host)...)
	view.RecordUse(c.cand.Match.UsedResources(cand.ranHookOf, cand.upstream != "")...)

	usedByLive := c.live.Match.UsedResources(live.ranHookOf, live.upstream != "")
	for call := range live.calls {
		if service := c.live.Match.ServiceNamed(call.service); service != nil {
			usedByLive = append(usedByLive, service.ResourceKeys()...)
		}
	}
	for _, key := range usedByLive {
		if key.Kind == "route" || c.candidate.Overlay.Deletes(key) {
			view.RecordUse(key)
		}
	}
	return view.UsedChangePositions()
}

// describeDifference describes how the candidate would handle a request differently. A part is a named piece of a
// request or response, such as a header or the body. The parts named in varying are ignored, because they differ even
// between identical requests.
func describeDifference(live, cand *outcome, varying []string) (d candidate.Difference) {
	d = candidate.Difference{Namespace: cmp.Or(live.Namespace, cand.Namespace), Route: live.Route, NewRoute: cand.Route}
	if !cand.lacksRecordedResponse { // otherwise no upstream response was recorded for it, so its status is unknown
		d.Status = live.status
		d.NewStatus = cand.status
	}

	if hookErr, ok := errors.AsType[*js.Error](cand.hookErr); ok && live.hookErr == nil {
		d.Error = cmp.Or(errorPosition(hookErr), "a module")
	}

	d.Impact = candidate.ImpactResponse
	if cand.upstream != "" && cand.upstream != live.upstream {
		d.Upstream = live.upstream
		d.NewUpstream = cand.upstream
	}

	switch {
	case d.Status != d.NewStatus:
		d.Policy = cand.respondingPolicy
	case cand.upstream != "" && live.upstream == "": // only the candidate calls an upstream
		d.Status = live.status
	case cand.upstream == "" && live.upstream != "": // only the live version does
		d.Upstream = live.upstream
		d.Policy = cand.respondingPolicy
	default: // both or neither do, so compare part by part
		setDifferingParts(&d, live, cand, varying)
	}
	return d
}

// setDifferingParts completes d for two replays that have the same status, and of which both or neither call an
// upstream. It ignores the parts named in varying.
func setDifferingParts(d *candidate.Difference, live, cand *outcome, varying []string) {
	varies := func(name string) bool { return slices.Contains(varying, name) }
	names := slices.DeleteFunc(clientParts(live, cand), varies)
	d.ClientParts = candidate.JoinParts(names)
	if len(names) == 0 && d.Error == "" {
		d.Impact = candidate.ImpactUpstream
	}

	if cand.upstream == live.upstream {
		names = append(names, slices.DeleteFunc(upstreamParts(live, cand), varies)...)
	} else {
		d.Status, d.NewStatus = 0, 0 // the response of a different upstream is unknown
	}
	d.Parts = candidate.JoinParts(names)
}

// clientParts names the differences that are visible to clients or in stored data. Responses and writes count only if
// both replays got equally far: both or neither stopped for lack of a recorded response.
func clientParts(live, cand *outcome) (names []string) {
	if live.lacksRecordedResponse == cand.lacksRecordedResponse {
		names = live.response.differingNames(cand.response)
		names = append(names, live.moduleWrites.differingNames(cand.moduleWrites)...)
	}
	if cand.streamWasBuffered.Load() && !live.streamWasBuffered.Load() {
		names = append(names, "response buffering")
	}
	return append(names, live.deliveryParts.differingNames(cand.deliveryParts)...)
}

// upstreamParts names the differences in the upstream request and in settings. When a route gets its first hook on
// responses, the gateway itself stops asking for encodings that hooks cannot read (see [responseForm]). That difference
// does not count.
func upstreamParts(live, cand *outcome) (names []string) {
	if live.upstreamRequest != nil && cand.upstreamRequest != nil {
		// adapted is the live request after the gateway's own change. Only differences that remain with it count.
		adapted := live.upstreamRequest.Clone(live.upstreamRequest.Context())
		if cand.needs.ReadableEncoding && !live.needs.ReadableEncoding {
			httpmsg.DropUnreadableEncodings(adapted.Header)
		}

		sent := headParts(cand.upstreamRequest)
		unexplained := headParts(adapted).differingNames(sent)
		names = slices.DeleteFunc(headParts(live.upstreamRequest).differingNames(sent), func(name string) bool {
			return !slices.Contains(unexplained, name)
		})
	}
	return slices.Concat(
		names,
		live.sendingParts.differingNames(cand.sendingParts),
		live.calls.differingNames(cand.calls),
		live.settings.differingNames(cand.settings),
	)
}

func differs(d candidate.Difference) bool {
	return d.Route != d.NewRoute || d.Status != d.NewStatus || d.Upstream != d.NewUpstream || d.Parts != "" ||
		d.Error != ""
}

func errorPosition(e *js.Error) string {
	if e.File == "" || e.Line == 0 {
		return cmp.Or(e.File, e.Module)
	}
	return fmt.Sprintf("%s:%d:%d", e.File, e.Line, e.Column)
}

// exampleWithDetail describes the request without its query values, which may be secret.
func (rec *recording) exampleWithDetail(detail string) candidate.Example {
	r := rec.request
	text := r.Host + r.URL.EscapedPath()
	if names := queryNames(r); len(names) > 0 {
		text += "?" + strings.Join(names, "&")
	}
	return candidate.Example{Method: r.Method, URL: text, Detail: detail}
}

func queryNames(r *http.Request) (names []string) {
	for name := range r.URL.Query() {
		names = append(names, name+"=…")
	}
	slices.Sort(names)
	return names
}
