package rollout

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/chain"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/auth/clientcert"
	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
)

// outcome is the result of replaying a request against one table: the upstream request and the client's response.
type outcome struct {
	telemetry.Names
	status           int
	respondingPolicy string // the policy that responded
	reason           string // why the request was rejected
	hookErr          error  // the error of a failed hook
	undecided        string // why the replay is inconclusive, or ""

	upstream        string        // the upstreams that could get the request, or ""
	upstreamRequest *http.Request // the upstream request without its body, or nil
	sendingParts    parts         // that request's body, and the settings for sending it
	timeout         time.Duration // for the response header, or 0
	needs           script.Needs  // what all hooks require of the upstream's response
	stepNeeds       script.Needs  // the same, without the route's final module
	settings        parts         // the options of the policies that do not run in replays

	lacksRecordedResponse bool        // the recording has no response for this upstream request
	asksForOtherForm      bool        // stopped because the request asks for another [responseForm]
	lacksResponseBody     bool        // the response was passed on without its body, which was not recorded
	streamWasBuffered     atomic.Bool // a stream had ended before the client got any of it
	deliveryParts         parts       // the settings of the service that apply to responses
	response              parts       // the response, or as much as there was when the replay stopped
	body                  []byte      // the beginning of the response body
	storageHits           []any       // the cache keys that had a value
	moduleWrites          parts       // what modules have written

	match          gateway.Match // of the request in the replayed table
	calls          playedCalls   // those of its modules
	changedService string        // a called service whose settings the candidate may alter, or ""

	drawnRandom rehearsal.RandomCounts

	hooksRun []tail.Step   // the hooks that have run
	view     *overlay.View // nil for the live table
}

// ranHookOf reports whether a hook of a module has run.
func (o *outcome) ranHookOf(module string) bool {
	return slices.ContainsFunc(o.hooksRun, func(s tail.Step) bool { return strings.HasPrefix(s.Name, module+" ") })
}

// addHookNeeds records what the hooks of the request's modules require of the upstream's response. The modules are
// those of m, unless a hook has moved the request to the chain of another service.
func (o *outcome) addHookNeeds(ctx context.Context, m gateway.Match, state *request.State) {
	if state.Chain != nil {
		m = state.Chain.Match
	}
	for _, step := range m.Route.Scripts() {
		o.needs.Add(ctx, step.Bundle)
		if step != m.Route.FinalModule {
			o.stepNeeds.Add(ctx, step.Bundle)
		}
	}
}

const (
	// maxReplay limits the duration of a replay. A replay has no client that would disconnect, so a script's endless
	// stream would otherwise never end.
	maxReplay = time.Minute
	// maxSettle limits the wait for the tasks that a replay has started with ctx.waitUntil.
	maxSettle = 5 * time.Second
)

// replayer runs recorded requests without side effects.
type replayer struct {
	rehearser *gateway.Rehearser
	state     *rehearsalState
	candidate *gateway.Candidate
}

// replay serves a recorded request against one routing table, without side effects, and returns what happened. The
// table is either the live one, or that of the candidate: the change that is being tried out.
//
// For the live table, baseline is nil. For the candidate's, it is the outcome of the replay against the live table. The
// candidate gets the recorded response even if its upstream request differs, which shows what the gateway itself
// changes.
func (rp *replayer) replay(rec *recording, matched MatchResult, run *rehearsal.Run, baseline *outcome) *outcome {
	result := &outcome{match: matched.Match}
	recorder := newResponseRecorder(http.Header{})

	ctx, cancel := context.WithTimeout(context.Background(), maxReplay)
	defer cancel()
	if baseline != nil {
		// The view lets the replay read the candidate's resources in place of the stored ones.
		result.view = rp.candidate.Overlay.View(overlay.InReplay)
	}
	ctx = clientcert.NewContext(ctx, matched.Match.Client)

	calls := &callPlayer{record: rec.calls, run: run, baseline: baseline, played: playedCalls{}}
	calls.serviceChange = func(call fetch.Call) serviceChange {
		return rp.serviceChangeOf(call, baseline.match, result.match, result.view)
	}
	ctx = fetch.WithPlayer(ctx, calls)
	r := rec.replayRequest(result.view.AttachTo(ctx), run, recorder)

	if matched.Err != nil {
		rp.addRoutingError(result, matched, recorder, r)
		return result
	}

	state := request.StateOf(r)
	m := rp.rehearser.ReplayableMatch(rp.candidate, matched.Match)
	upstream := &replayProxy{
		outcome:       result,
		recording:     rec,
		run:           run,
		baseline:      baseline,
		clientGotBody: &recorder.bodyStarted,
	}
	upstream.upload, _ = r.Body.(*replayBody) // nil for any other body
	final := rp.finalHandler(ctx, result, m, upstream)

	result.addHookNeeds(ctx, m, state)
	if err := rp.prepareRoute(m, state); err != nil {
		run.MarkUndecided(err.Error())
	}

	err := rp.serveRecovering(m, recorder, r, final)
	if ctx.Err() != nil {
		run.MarkUndecided("the response did not end within " + maxReplay.String())
	}

	extra := state.PeekExtra()
	replayFailedOver := extra != nil && extra.FailedOver && !result.lacksRecordedResponse
	// A failover involves several responses, and the recording has only the last one.
	if rec.failedOver || replayFailedOver {
		run.MarkUndecided("the request failed over to another service or model")
	}

	result.moduleWrites, result.settings = rp.awaitEffects(ctx, run)
	calls.addTo(result)
	result.addObservations(state, run, recorder)
	if result.lacksRecordedResponse { // there is no response to compare
		return result
	}

	rp.addResponse(result, matched.Match, recorder, r, err)
	if err != nil && extra != nil && extra.WriteError != nil { // a policy would write the error response
		result.response[errorFormatPart] = "that of " + extra.ErrorPolicy
	}
	return result
}

// addRoutingError adds to result the response that the client would get for a request without a route.
func (rp *replayer) addRoutingError(result *outcome, matched MatchResult, recorder *responseRecorder, r *http.Request) {
	err := rp.serveCORS(matched.Match, recorder, r, matched.Err)
	result.response = responseParts(recorder, matched.Match, err)
	result.status = recorder.Status // responseParts has set it, if nothing was written
	if err != nil {
		result.status = request.StatusOf(err)
		result.reason = request.PlainMessage(err)
	}
}

// finalHandler returns the handler that follows the steps of m. It forwards to upstream, which responds from the
// recording, and adds the needs of the hooks to result.
func (rp *replayer) finalHandler(
	ctx context.Context, result *outcome, m gateway.Match, upstream *replayProxy,
) caddyhttp.HandlerFunc {
	final := &chain.FinalHandler{
		Chains:    rp.state.chains,
		Gateway:   rp.rehearser.Gateway(),
		Match:     m,
		Forwarder: upstream,
	}
	return func(w http.ResponseWriter, r *http.Request) error {
		if result.lacksRecordedResponse { // a policy mistook the stop for a failure, and is retrying
			return errStopped
		}
		result.addHookNeeds(ctx, m, request.StateOf(r))
		return final.ServeHTTP(w, r)
	}
}

// prepareRoute sets up the state of a request for the route of m, and loads the route's steps.
func (rp *replayer) prepareRoute(m gateway.Match, state *request.State) error {
	state.Names = m.Names()
	state.Stats = m.Stats()
	state.Script.IsTailed = true // makes the script state record which hooks run

	if routeChain := m.Chain(); routeChain != nil {
		return rp.state.chains.Add(routeChain)
	}
	return nil
}

// addObservations copies what was noted during a replay that has ended, including its background tasks.
func (o *outcome) addObservations(state *request.State, run *rehearsal.Run, recorder *responseRecorder) {
	o.Names = state.Names
	o.hooksRun = state.Script.Steps()
	o.undecided = run.UndecidedReason()
	o.hookErr = state.Script.FirstHookError
	o.body = recorder.body
	o.storageHits = run.CacheHits()
	o.drawnRandom = run.DrawnRandom()
}

// addResponse adds to result the response that the client would get for r. err is the error from serving r, or nil.
func (rp *replayer) addResponse(
	result *outcome, m gateway.Match, recorder *responseRecorder, r *http.Request, err error,
) {
	state := request.StateOf(r)
	result.respondingPolicy = state.CurrentPolicy
	result.reason = state.Reason
	result.status = (&request.Writer{Status: recorder.Status, HandlerReturned: true}).FinalStatus(err)
	if err != nil && result.reason == "" {
		result.reason = request.PlainMessage(err)
	}

	// An error that no step has written still needs the CORS headers that the real handler would add.
	errorUnwritten := err != nil && recorder.Status == 0
	if errorUnwritten && r.Method != http.MethodOptions && !request.HasCORS(recorder.Header()) {
		_ = rp.serveCORS(m, recorder, r, nil) // with a nil failure, it only sets headers
	}
	result.response = responseParts(recorder, m, err)
}

// serveCORS runs the CORS steps of a namespace that has "errors: json", as the real handler does before it writes an
// error. The steps wrap a handler that returns failure. Without such steps, serveCORS just returns failure.
func (rp *replayer) serveCORS(m gateway.Match, w http.ResponseWriter, r *http.Request, failure error) error {
	cors, _ := m.JSONErrors()
	if cors == nil || rp.state.chains.Add(cors) != nil {
		return failure
	}
	fail := caddyhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return failure })
	return rp.state.chains.ServeCORS(cors, w, r, fail)
}

// errorFormatPart is the name of the part that says how an error response is formatted.
const errorFormatPart = "the format of errors"

// responseParts splits the recorded response into the parts that are compared. If err is not nil, it first adds the
// headers of the error response.
func responseParts(recorder *responseRecorder, m gateway.Match, err error) parts {
	request.SetErrorHeaders(recorder.Header(), err, false) // false: without the debug header
	p := recorder.parts()
	if err != nil {
		_, asJSON := m.JSONErrors()
		p[errorFormatPart] = strconv.FormatBool(asJSON)
	}
	return p
}

// awaitEffects waits for the background tasks of a replay. It returns what the replay's modules have written, and the
// options of the policies that did not run.
func (rp *replayer) awaitEffects(ctx context.Context, run *rehearsal.Run) (writes, settings parts) {
	ctx, cancel := context.WithTimeout(ctx, maxSettle)
	defer cancel()
	if !rp.rehearser.AwaitBackgroundTasks(ctx) {
		run.MarkUndecided("a ctx.waitUntil task did not end within " + maxSettle.String())
	}

	writes, settings, err := effectParts(run.Effects())
	if err != nil {
		run.MarkUndecided("the writes of a module cannot be compared")
	}
	return writes, settings
}

// serveRecovering runs the chain and next, and converts the panic of an aborted response to an error.
func (rp *replayer) serveRecovering(
	m gateway.Match,
	w http.ResponseWriter,
	r *http.Request,
	next caddyhttp.Handler,
) (err error) {
	defer func() {
		if panicValue := recover(); panicValue != nil {
			err = fmt.Errorf("the response was aborted: %v", panicValue)
		}
	}()

	// The recording is from before the gateway removed the client's identity headers.
	maps.DeleteFunc(r.Header, func(name string, _ []string) bool {
		return m.IsReservedHeader(name) && !m.Route.ReadsCredentialsFrom(name)
	})

	if !m.HasSteps() {
		return next.ServeHTTP(w, r)
	}
	return rp.state.chains.Serve(m, w, r, next)
}
