package rollout

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/chain"
	"github.com/dgate-io/caddy-dgate/handlers/internal/proxy"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/rehearsal"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

// outcome is the result of replaying a request against one table: the upstream request and the client's response.
type outcome struct {
	telemetry.Names
	status    int
	policy    string // the policy that responded
	reason    string // why the request was rejected
	hookErr   error  // the error of a failed hook
	undecided string // why the replay is inconclusive, or ""

	upstream string       // the upstreams that could get the request, or ""
	sent     parts        // the upstream request
	form     responseForm // the form of response that it asks for
	stopped  bool         // the recording has no response for this upstream request
	response parts        // so far, if the replay was stopped
	effects  parts        // what modules have written

	steps []tail.Step  // the hooks that have run
	view  *change.View // nil for the live table
}

// compared returns the parts to compare. The response and the effects count only if both replays got equally far.
func (o *outcome) compared(complete bool) parts {
	all := parts{}
	if maps.Copy(all, o.sent); complete {
		maps.Copy(all, o.response)
		maps.Copy(all, o.effects)
	}
	return all
}

// ran reports whether a hook of a module has run.
func (o *outcome) ran(module string) bool {
	return slices.ContainsFunc(o.steps, func(s tail.Step) bool { return strings.HasPrefix(s.Name, module+" ") })
}

const (
	// maxReplay bounds a replay. No client would ever end a stream that a script produces in it.
	maxReplay = time.Minute
	// maxSettle bounds the wait for its ctx.waitUntil tasks.
	maxSettle = 5 * time.Second
)

// replayer runs recorded requests without side effects.
type replayer struct {
	rehearser *gateway.Rehearser
	policies  *chain.Set
	candidate *gateway.Candidate
}

// run serves a recorded request with a match of the live table if baseline is nil, and else of the candidate's. The
// candidate gets the recorded response only if its upstream request equals that of baseline.
func (rp *replayer) run(rec *recording, matched MatchResult, run *rehearsal.Run, baseline *outcome) *outcome {
	result, to := new(outcome), newResponseRecorder(http.Header{})
	if matched.Err != nil {
		result.status, result.reason = request.StatusOf(matched.Err), request.Reason(matched.Err)
		result.response = responseParts(to, matched.Match, matched.Err)
		return result
	}
	ctx, cancel := context.WithTimeout(context.Background(), maxReplay)
	defer cancel()
	var table *gateway.Candidate
	if baseline != nil {
		result.view, table = rp.candidate.Overlay.View(change.InReplay), rp.candidate
	}
	r := rec.replayRequest(result.view.With(ctx), run, to)
	state := request.StateOf(r)
	m := rp.rehearser.Match(rp.candidate, matched.Match)
	ip := request.ClientIP(r)
	upstream := &replayProxy{outcome: result, recording: rec, run: run, baseline: baseline}
	serve := caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
		if result.stopped { // a policy has taken that for a failure of the service
			return errStopped
		}
		state := request.StateOf(r)
		m, err := state.Detour(r.Context(), func(ctx context.Context, _ gateway.Match, service string) (gateway.Match, error) {
			return rp.rehearser.Via(ctx, table, matched.Match, service)
		}, m)
		if err != nil {
			return err
		}
		return rp.rehearser.Serve(w, r, m, ip, &state.Trace, upstream)
	})
	state.Names, state.Stats, state.State.Watched = m.Names(), m.Stats(), true
	if steps := m.Chain(); steps != nil {
		if err := rp.policies.Add(steps); err != nil {
			run.Undecided(err.Error())
		}
	}
	err := rp.serve(m, to, r, serve)
	if ctx.Err() != nil {
		run.Undecided("the response did not end within " + maxReplay.String())
	}
	extra := state.PeekExtra()
	if rec.failedOver || extra != nil && extra.FailedOver && !result.stopped { // the recording has only the last response
		run.Undecided("the request failed over to another service or model")
	}
	result.effects = rp.effects(ctx, run)
	result.Names, result.steps, result.undecided = m.Names(), state.State.Steps, run.Why()
	result.hookErr = state.State.Failure
	if result.stopped {
		return result
	}
	result.policy, result.reason = state.Policy, state.Reason
	result.status = (&request.Writer{Status: to.Status, Complete: true}).FinalStatus(err)
	if err != nil && result.reason == "" {
		result.reason = request.Reason(err)
	}
	result.response = responseParts(to, matched.Match, err)
	if err != nil && extra != nil && extra.WriteError != nil {
		result.response[errorFormat] = "that of " + extra.ErrorPolicy
	}
	return result
}

const errorFormat = "the format of errors"

// responseParts splits a response, or the one that an error becomes.
func responseParts(to *responseRecorder, m gateway.Match, err error) parts {
	request.SetErrorHeaders(to.Header(), err, false)
	p := to.parts()
	if err != nil {
		p[errorFormat] = m.ErrorFormat()
	}
	return p
}

// effects waits for the background tasks of a replay, and returns what it has written.
func (rp *replayer) effects(ctx context.Context, run *rehearsal.Run) parts {
	ctx, cancel := context.WithTimeout(ctx, maxSettle)
	defer cancel()
	if !rp.rehearser.Settle(ctx) {
		run.Undecided("a ctx.waitUntil task did not end within " + maxSettle.String())
	}
	effects, err := effectParts(run.Effects())
	if err != nil {
		run.Undecided("the writes of a module cannot be compared")
	}
	return effects
}

// serve runs the chain and next, and converts the panic of an aborted response to an error.
func (rp *replayer) serve(m gateway.Match, w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) (err error) {
	defer func() {
		if x := recover(); x != nil {
			err = fmt.Errorf("the response was aborted: %v", x)
		}
	}()
	if !m.HasSteps() {
		return next.ServeHTTP(w, r)
	}
	return rp.policies.Serve(m, w, r, next)
}

var errStopped = errors.New("the rehearsal stops here")

// replayProxy replaces the proxy. It sends nothing and returns the recorded response.
type replayProxy struct {
	outcome   *outcome
	recording *recording
	run       *rehearsal.Run
	baseline  *outcome // of the live table; nil in its own replay
}

// Forward implements [upstream.Forwarder].
func (p *replayProxy) Forward(w http.ResponseWriter, r *http.Request) error {
	x := upstream.ExchangeFrom(r.Context())
	p.outcome.upstream = strings.Join(x.Upstreams(), ", ")
	attempt := r.WithContext(r.Context())
	attempt.Header = proxy.UpstreamHeader(r)
	res, err := x.Replay(attempt, func(out *http.Request) (*http.Response, error) { //nolint:bodyclose // it is in memory
		res, err := p.respond(x, out)
		if res == nil && err == nil {
			p.outcome.stopped, p.outcome.response = true, newResponseRecorder(w.Header()).parts()
			return nil, errStopped
		}
		return res, err
	})
	if err != nil {
		return err
	}
	if body, raw := res.Body.(*replayBody); raw && !body.complete {
		res.Body = http.NoBody // no hook replaced it, so it is the same in both runs
	}
	return proxy.WriteResponse(w, res)
}

// respond notes the upstream request, and returns the recorded result. Both results are nil if that does not apply to it.
func (p *replayProxy) respond(x *upstream.Exchange, out *http.Request) (*http.Response, error) {
	p.outcome.sent, p.outcome.form = sentParts(out), formOf(out)
	settings, err := x.Settings()
	if err != nil {
		p.run.Undecided("the settings of the service cannot be compared")
	}
	for name, value := range settings {
		p.outcome.sent["service "+name] = value
	}
	if p.baseline != nil && (p.baseline.upstream != p.outcome.upstream || !maps.Equal(p.baseline.sent, p.outcome.sent)) {
		return nil, nil
	}
	res, failure := p.recording.replayResponse(p.run, out)
	if p.baseline != nil && res != nil && !p.baseline.form.satisfies(res, p.outcome.form) {
		p.run.Undecided("a changed module reads responses, and this one has no body, is partial, or has an unsupported encoding")
		return nil, nil
	}
	return res, failure
}

var _ upstream.Forwarder = (*replayProxy)(nil)
