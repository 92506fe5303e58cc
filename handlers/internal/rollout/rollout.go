// Package rollout applies a candidate, which is a change under test, to live requests: a canary serves a share of them
// with the change, and a rehearsal replays requests without side effects and compares the results.
//
// rollout.go follows a live request: it assigns the client to the canary or its control group, and counts the result.
// trials.go counts what upstreams respond to each change. token.go
// serves the requests that ask for the canary.
//
// For a rehearsal, recording.go records the request, queue.go schedules its replays, and replay.go and replayproxy.go
// run them. callrecord.go records the calls of modules, and callplayer.go responds to them in replays. compare.go
// compares the parts of replays (parts.go), with these special cases:
//   - expiredstorage.go: replays as if dgate/storage had expired
//   - shiftedrandom.go: replays that draw different amounts of random numbers
//   - undecided.go: why equal replays may prove nothing
//   - responseform.go: requests for ranges or other encodings
//   - bodydiff.go: the excerpts of bodies that differ
//
// Starting, judging and promoting candidates is in the packages below internal/rollout.
package rollout

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/handlers/internal/chain"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/storage"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// Env is what canaries and rehearsals need from the running configuration.
type Env struct {
	Gateway *gateway.Gateway
	Table   *gateway.Table
	Chains  *chain.Set
	Queue   *Queue
}

// MatchResult is the result of matching a request in the live table or the candidate's.
type MatchResult struct {
	Match gateway.Match
	Err   error // set if no route matches
}

// Request tracks a request that a candidate may affect. It is counted in the candidate's tally: as touched if the
// candidate affects it, and otherwise as untouched.
type Request struct {
	candidate            *gateway.Candidate
	env                  Env
	live, candidateMatch MatchResult // the matches in the live table and the candidate's

	// view records which of the candidate's changes the request uses. The request is affected if it uses any, or if
	// rerouted is set because the live table and the candidate's handle it differently.
	view     *overlay.View
	rerouted bool

	tallyEntry candidate.OpenRequest // the request's entry in the tally
	upgrade    bool                  // it is an upgrade or a CONNECT, which cannot be replayed
	recording  *recording            // nil outside a rehearsal, and if the queue was full
	attempts   *attemptLog           // nil for a request with the token

	hasToken     bool        // it has asked for the canary
	tokenCounted atomic.Bool // see countTokenIfAffected
}

// Begin matches a request in the candidate's table. It returns the match to serve, which is the candidate's for the
// clients of a canary. The Request is nil if the candidate cannot affect r. r may get a new context.
func Begin(
	env Env, candidateTable *gateway.Candidate, namespace string, r *http.Request, state *request.State,
	live MatchResult,
) (MatchResult, *Request) {
	record := candidateTable.Record
	if record.Mode == candidate.Canary {
		state.CanaryID = &record.ID
	}

	// While no client gets the canary, there is nothing to compare a baseline with.
	hasToken := state.HasTokenOf(record.ID)
	if record.ServesOnlyToken() && !hasToken {
		return live, nil
	}

	var cand MatchResult
	cand.Match, cand.Err = env.Gateway.MatchCandidate(candidateTable, namespace, r)
	cand.Match.PickSplitShare(r, &live.Match) // take the same branch of a traffic split as the live match

	rerouted := !gateway.SameMatch(live.Match, live.Err, cand.Match, cand.Err)
	if hasToken {
		req := &Request{candidate: candidateTable, env: env, live: live, candidateMatch: cand, rerouted: rerouted}
		return req.beginWithToken(r, state)
	}
	if !rerouted && !candidateTable.MayAffectIndirectly(live.Match) {
		candidateTable.Tally.CountUntouched()
		revealCanaryStorage(record, r, live.Match)
		return live, nil
	}

	req := &Request{candidate: candidateTable, env: env, live: live, candidateMatch: cand, rerouted: rerouted}
	req.tallyEntry.Route = countedRoute(cand, live)
	record.AssignGroup(&req.tallyEntry, request.ClientIP(r))

	var ctx context.Context
	if record.Mode == candidate.Canary {
		ctx = req.beginInCanary(r.Context(), state)
		if r.Header["Upgrade"] != nil {
			ctx = request.WithSocketObserver(ctx, req)
		}
	} else {
		ctx = req.beginInRehearsal(r, state)
	}
	ctx = req.watchAttempts(ctx)

	// From here on, the view records which of the candidate's changes the request uses.
	*r = *r.WithContext(req.view.AttachTo(ctx)) // in place, as the replacer has a pointer to r

	// An upgraded connection is counted now, because it may outlast the rehearsal.
	if req.upgrade && rerouted {
		req.countUpgrade()
		return live, nil
	}

	req.tallyEntry.Affected = req.affected
	req.tallyEntry.ReachableChanges = req.reachableChanges
	candidateTable.Tally.RegisterRequest(&req.tallyEntry) // if the candidate has just ended, req.End does not count it
	if req.tallyEntry.InCanary {
		return cand, req
	}
	return live, req
}

// beginInCanary sets req.view for a request of either group of a canary, and returns the context to serve it with.
func (req *Request) beginInCanary(ctx context.Context, state *request.State) context.Context {
	var storageCaller storage.Caller
	viewMode := overlay.Baseline // the control group does not see the candidate's changes
	if req.tallyEntry.InCanary {
		id := req.candidate.Record.ID
		state.InCanary = true
		state.SetField("canary", id)
		storageCaller.Canary = id
		storageCaller.HasToken = req.hasToken
		ctx = req.candidate.ServingContext(ctx)
		viewMode = overlay.InCanary
	}

	req.view = req.candidate.Overlay.View(viewMode)
	storageCaller.OnSharedUse = req.view.RecordStorageUse
	storageCaller.IsChanged = req.candidate.Overlay.HasChangeOf
	return storageCaller.AddToContext(ctx)
}

// beginInRehearsal sets req.view, starts to record r if it can be replayed, and returns the context to serve it with.
func (req *Request) beginInRehearsal(r *http.Request, state *request.State) context.Context {
	ctx := r.Context()
	req.upgrade = r.Header["Upgrade"] != nil || r.Method == http.MethodConnect
	if !req.upgrade && !req.env.Queue.isFull() {
		req.recording = newRecording(r, state, req.candidate.StoreIndex())
		ctx = req.recording.start.With(ctx)
		ctx = fetch.WithRecorder(ctx, req.recording.calls)
	}

	req.view = req.candidate.Overlay.View(overlay.Baseline)
	return ctx
}

// revealCanaryStorage lets the modules of an unaffected route read what a canary has put in dgate/storage, if the
// client is in the canary's group. The request does not count for the canary.
func revealCanaryStorage(record *candidate.Record, r *http.Request, m gateway.Match) {
	// A request with an ambiguous path also passes the guards of other routes, which may be modules.
	mayRunModules := (m.Route != nil && (m.HasSteps() || m.RunsScripts())) || m.Routing.Ambiguity != nil
	if record.Mode != candidate.Canary || !mayRunModules {
		return
	}

	var group candidate.OpenRequest
	record.AssignGroup(&group, request.ClientIP(r))
	if group.InCanary {
		*r = *r.WithContext(storage.Caller{Canary: record.ID}.AddToContext(r.Context()))
	}
}

// countedRoute returns the route that a request counts for: that of the first match which has one. It is the same for
// both groups of a canary, so that a new or renamed route is compared with what served the same requests before.
func countedRoute(first, second MatchResult) candidate.Route {
	for _, m := range [...]gateway.Match{first.Match, second.Match} {
		if m.Route != nil {
			return candidate.Route{Namespace: m.Names().Namespace, Name: m.Names().Route}
		}
	}
	return candidate.Route{}
}

// affected reports whether the request counts for the candidate: it has used a change, or run a module that has read a
// changed resource for an earlier request.
func (req *Request) affected() bool { return req.usesChange() || req.view.RanModuleThatReadChanges() }

// mayHideChange reports whether a rehearsed request got a cached value, whose computation may use a change.
func (req *Request) mayHideChange() bool {
	return req.recording != nil && req.recording.start.SawCached()
}

func (req *Request) usesChange() bool { return req.rerouted || len(req.view.UsedChangePositions()) > 0 }

// reachableChanges returns the changes that a request may use, as positions in the candidate's list of changes. It is
// an upper bound, for a request that no replay follows to its end.
func (req *Request) reachableChanges() []int {
	view := req.candidate.Overlay.View(overlay.Baseline)
	// Assume that every module runs, and that the upstream is called.
	mayRun := func(string) bool { return true }
	const proxied = true
	view.RecordUse(req.live.Match.UsedResources(mayRun, proxied)...)
	view.RecordUse(req.candidateMatch.Match.UsedResources(mayRun, proxied)...)
	return append(view.UsedChangePositions(), req.view.UsedChangePositions()...)
}

// isExpected reports whether the canary is meant to give the request this error status or redirect, so that the
// response does not count against the canary.
func (req *Request) isExpected(status int, state *request.State) bool {
	record := req.candidate.Record
	isJudged := status >= http.StatusBadRequest || req.tallyEntry.Redirected
	if record.Expected == nil || !isJudged || status == httpmsg.StatusClientClosed {
		return false
	}

	// Once a request is proxied, only a timeout or a hook replaces the status of the upstream.
	isUpstreamStatus := state.CalledService() != "" && status != http.StatusGatewayTimeout && !req.hasHooks()
	return record.Expects(req.usedResourceNames(), status, isUpstreamStatus)
}

func (req *Request) hasHooks() bool {
	return req.candidateMatch.Match.Route != nil && req.candidateMatch.Match.RunsScripts()
}

// routeNames names the request's route in both tables, as [candidate.Change.Name] does.
func (req *Request) routeNames() (names []string) {
	for _, m := range [...]gateway.Match{req.live.Match, req.candidateMatch.Match} {
		if m.Route != nil {
			names = append(names, routeName(m))
		}
	}
	return names
}

func routeName(m gateway.Match) string { return "route/" + m.Names().Namespace + "/" + m.Names().Route }

// usedResourceNames names the request's routes, and the changes that it has read so far.
func (req *Request) usedResourceNames() []string {
	names := req.routeNames()
	for _, i := range req.view.UsedChangePositions() {
		names = append(names, req.candidate.Record.Changes[i].Name())
	}
	return names
}

// FinalHeaderCallback returns the function to call when the response header is written, or nil.
func (req *Request) FinalHeaderCallback() func() {
	if req == nil {
		return nil
	}
	if req.hasToken {
		return req.countTokenIfAffected
	}
	return req.tallyEntry.NoteResponse
}

func (req *Request) countUpgrade() {
	req.candidate.Tally.CountTouched()
	req.candidate.Tally.MarkReached(req.reachableChanges())
	req.candidate.Tally.CountUncompared(countedRoute(req.live, req.candidateMatch))
	req.candidate.Tally.CountUndecided("it is a WebSocket, another upgrade or a CONNECT request")
}

// CountFallThrough ends and counts a request that Caddy's next handler serves. fallsThrough reports whether a request
// with a given match error goes to that handler.
func (req *Request) CountFallThrough(fallsThrough func(error) bool) {
	if req == nil || !req.candidate.Tally.UnregisterRequest(&req.tallyEntry) { // no candidate, or it has ended
		return
	}

	tally := req.candidate.Tally
	defer tally.DoneCounting()
	if fallsThrough(req.candidateMatch.Err) && fallsThrough(req.live.Err) {
		tally.CountUntouched()
		return
	}

	tally.CountTouched()
	if req.candidate.Record.Mode == candidate.Canary {
		return
	}
	if req.recording == nil { // the queue of replays was full
		tally.CountSkipped()
		return
	}
	req.countFallThroughDifference()
}

// countFallThroughDifference counts a rehearsed request that goes to Caddy's next handler, but that the candidate would
// reject or has a route for.
func (req *Request) countFallThroughDifference() {
	tally := req.candidate.Tally
	if err := req.candidateMatch.Err; err != nil {
		difference := candidate.Difference{Status: request.StatusOf(req.live.Err), NewStatus: request.StatusOf(err)}
		tally.CountDifference(difference, req.recording.exampleWithDetail(""))
		return
	}

	view := req.candidate.Overlay.View(overlay.Baseline)
	noModuleRan := func(string) bool { return false }
	const proxied = false
	view.RecordUse(req.candidateMatch.Match.UsedResources(noModuleRan, proxied)...)
	tally.MarkExercised(view.UsedChangePositions())

	names := req.candidateMatch.Match.Names()
	difference := candidate.Difference{Namespace: names.Namespace, NewRoute: names.Route}
	tally.CountDifference(difference, req.recording.exampleWithDetail(""))
}

// End counts the outcome for a canary, or queues the replay for a rehearsal. sentStatus is the status that the client
// has got, and status is the one that the request counts as.
func (req *Request) End(sentStatus, status int, state *request.State) {
	req.countTokenIfAffected()
	if !req.candidate.Tally.UnregisterRequest(&req.tallyEntry) { // the candidate has ended, or req has its token
		return
	}

	if req.candidate.Record.Mode == candidate.Canary {
		req.endInCanary(status, state)
	} else {
		req.countTrials(status, state)
		req.endInRehearsal(sentStatus, state)
	}
}

// endInCanary counts the outcome of a request of either group of a canary.
func (req *Request) endInCanary(status int, state *request.State) {
	cacheResult := state.Field("cache") // the log field that a response cache sets
	req.tallyEntry.HasCache = cacheResult != ""
	req.tallyEntry.CacheHit = cacheResult == "hit" || cacheResult == "stale"
	req.tallyEntry.TimeSavedByCache = state.TimeSaved()
	req.tallyEntry.Redirected = wasRedirected(status, state)
	req.tallyEntry.HasExpectedResponse = req.isExpected(status, state)
	if req.tallyEntry.InCanary && req.tallyEntry.HasExpectedResponse && status >= http.StatusBadRequest {
		req.candidate.Tally.CountAcceptedRejection(&req.tallyEntry)
	}

	failed := isFailure(state.FinalOutcome, status)
	req.countTrials(status, state)

	// Tasks of ctx.waitUntil may still fail, so the request is counted when they have ended.
	if waitForTasks := state.Script.BackgroundWaiter(); waitForTasks != nil && !failed {
		go func() {
			tasksFailed := waitForTasks() // the hook's timeout ends the wait
			req.countServed(status, tasksFailed)
		}()
	} else {
		req.countServed(status, failed)
	}
}

// endInRehearsal queues the replay of a request, or counts why there is none.
func (req *Request) endInRehearsal(sentStatus int, state *request.State) {
	tally := req.candidate.Tally

	// Coverage says which routes and changes the requests have reached.
	if req.candidate.Record.Unattended && req.affected() {
		// The live route comes first, because reports name that route.
		tally.CountCoverage(countedRoute(req.live, req.candidateMatch), req.reachableChanges())
	}

	switch {
	case !req.affected() && !req.mayHideChange():
		tally.CountUntouched()
	case req.upgrade:
		req.countUpgrade()
	case !state.WasNotAdmitted() && req.queueReplay(sentStatus, state):
		return // the replay calls DoneCounting
	default:
		tally.MarkReached(req.reachableChanges())
		tally.CountUncompared(countedRoute(req.live, req.candidateMatch))
		tally.CountSkipped()
	}
	tally.DoneCounting()
}

// countServed counts and ends a request of either group of a canary.
func (req *Request) countServed(status int, failed bool) {
	tally := req.candidate.Tally
	defer tally.DoneCounting()

	if !req.affected() {
		tally.CountUntouched()
		return
	}

	tally.CountTouched()
	req.tallyEntry.Route.Indirect = !req.usesChange()
	tally.CountResponse(&req.tallyEntry, status, failed)
}

// isFailure reports whether a request counts against its group in a canary. That includes a client that gives up,
// because a change may have made it wait.
func isFailure(outcome tail.Outcome, status int) bool {
	return outcome == tail.Upstream || outcome == tail.ScriptFailure || status >= http.StatusInternalServerError ||
		status == httpmsg.StatusClientClosed
}

// queueReplay counts a finished request as touched by the candidate, and queues its replays. It reports false if the
// request was not recorded, the candidate has ended, or the queue does not take the replays.
func (req *Request) queueReplay(sentStatus int, liveState *request.State) bool {
	tally := req.candidate.Tally
	id := req.candidate.Record.ID
	tally.CountTouched()
	if req.recording == nil || req.env.Gateway.Table().Candidate(id) == nil {
		return false
	}

	req.recording.ended = time.Now()
	if extra := liveState.PeekExtra(); extra != nil {
		req.recording.failedOver = extra.FailedOver
	}

	rehearser := req.env.Gateway.Rehearser(id)
	rehearsalState := req.env.Queue.ensureState(id, req.env.Chains, rehearser)
	req.recording.start.SecretsRead = &rehearsalState.secrets

	c := &comparison{
		rehearser:        rehearser,
		state:            rehearsalState,
		candidate:        req.candidate,
		recording:        req.recording,
		live:             req.live,
		cand:             req.candidateMatch,
		table:            req.env.Table,
		clientStatus:     sentStatus,
		affected:         req.affected(),
		reachableChanges: req.tallyEntry.ReachableChanges,
	}
	waitForTasks := liveState.Script.BackgroundWaiter()
	return req.env.Queue.add(func() {
		defer tally.DoneCounting()
		awaitTasks(waitForTasks)
		c.compare()
	})
}
