package chain

import (
	"bytes"
	"context"
	"maps"
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/explain"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// verifyBypass is like verifyForRoute for a route that guards the path which the application would get. Nothing about
// the request is in doubt, so the copy gets the path that it would have on that route, the conditions of the steps
// apply, and a rejection stays as it is.
func (s *Set) verifyBypass(
	bypass router.Bypass, m gateway.Match, w http.ResponseWriter, r *http.Request,
	identity http.Header, edits *guardEdits,
) (passed bool, err error) {
	guarded := gateway.RouteOf(bypass.Route)
	if guarded.Chain == nil { // its guard is the final module
		return false, bypass.Err
	}

	c := s.acquire(guarded.Chain)
	defer s.release(c)
	if c.compileErr != nil {
		return false, &httpmsg.StatusError{Status: http.StatusServiceUnavailable, Err: c.compileErr}
	}

	var handler caddyhttp.Handler = caddyhttp.HandlerFunc(func(_ http.ResponseWriter, verified *http.Request) error {
		// The request would keep the client's value of a dual-use header, which the application takes for an identity.
		if bypass.RequiresFinalModule() || c.dualUseHeaders != nil {
			return bypass.Err
		}
		c.keepResults(verified, r, identity)
		edits.record(r, verified, c.identityHeaders)
		// A hook may have read the body, and left a replacement.
		r.Body = verified.Body
		r.ContentLength = verified.ContentLength
		passed = true
		return nil
	})

	detached, chain := s.copyForBypass(c, bypass, w, r)
	for i := range slices.Backward(c.steps) {
		st := c.steps[i]
		// A browser sends a preflight without credentials, so it gets the response that it would get on that route.
		answersPreflight := st.traits.AnswersPreflights && router.IsPreflight(r)
		if !answersPreflight && !st.takesPartIn(bypass, m.Route) {
			continue
		}
		// A rehearsal isolates only the modules of the matched route.
		runsModule := st.handler == nil || guarded.Chain.Authenticators[st.index] != nil
		if s.isForRehearsal && runsModule {
			st.handler = standIn{name: bypass.GuardAt(st.index).String(), mode: policy.Undecided}
		}
		handler = st.wrapForBypass(handler, bypass, chain)
	}
	err = handler.ServeHTTP(w, detached)
	return passed && err == nil, err
}

// copyForBypass is copyFor for the guarded route of a bypass. The copy has the path that leads there.
func (s *Set) copyForBypass(
	c *compiled, bypass router.Bypass, w http.ResponseWriter, r *http.Request,
) (*http.Request, *request.Chain) {
	moved := r.Clone(r.Context())
	urlpath.SetEscaped(moved.URL, bypass.Path)
	return s.copyFor(c, bypass.Match(), w, moved)
}

// takesPartIn reports whether a step of the guarded route applies to a request of the route matched.
func (st *step) takesPartIn(bypass router.Bypass, matched *gateway.Route) bool {
	if bypass.RequiresStep(st.index) {
		return true
	}
	// Later guards may read the user, even if the matched route has the same login. Limits keep passwords from being
	// guessed.
	isMissingLimit := st.traits.CanRunOnCopy && !matched.HasStepOf(bypass.Route, st.index)
	return st.traits.IdentifiesClients || isMissingLimit
}

// canCheckCopy reports whether the step can judge a request without serving it. For a module, that also depends on its
// hooks.
func (st *step) canCheckCopy() bool { return !st.traits.MayReachUpstream || st.onlyMayRefuse() }

// onlyMayRefuse reports whether the step is no guard, so that only its refusals hold for other routes.
func (st *step) onlyMayRefuse() bool { return st.traits.MayRefuse && !st.traits.ChecksClients() }

// wrapForBypass returns a handler that runs the step before next, if its condition holds.
func (st *step) wrapForBypass(next caddyhttp.Handler, bypass router.Bypass, chain *request.Chain) caddyhttp.Handler {
	return caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
		runs, _, err := st.runsForAnyReading(chain, r)
		switch {
		case err != nil:
			return err
		case !runs:
			return next.ServeHTTP(w, r)
		case !st.canCheckCopy():
			return bypass.Err
		case st.handler == nil:
			return st.checkWithModule(w, r, next, bypass, chain)
		}

		request.StateOf(r).EnterStep(chain, st.index)
		if st.onlyMayRefuse() {
			return st.checkForRefusal(w, r, next)
		}
		return st.handler.ServeHTTP(w, r, next)
	})
}

// checkWithModule lets the module of a step, which is a declared guard, judge a copy of a request.
func (st *step) checkWithModule(
	w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, bypass router.Bypass, chain *request.Chain,
) error {
	info := chain.Match.HookInfo(request.ClientIP(r), &request.StateOf(r).Trace)
	info.IsGuard = true
	request.DropConnectionFields(r.Header) // or the client could have the proxy drop a header that the module sets

	admit := func(w http.ResponseWriter, r *http.Request) error { return request.AsStatusError(next.ServeHTTP(w, r)) }
	return chain.Source.Scripts[st.index].Check(w, r, info, bypass.Err, admit)
}

// checkForRefusal tries the step on a further copy of r, and calls next unless the step responds with 401 or 403, or
// aborts the request. All else that it does is meant for the clients of its own route.
func (st *step) checkForRefusal(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	var body bytes.Buffer
	response := &httpwriter.Recorder{Discard: httpwriter.Discard{}, Body: &body}
	trial := request.Detach(r.Context(), r.WithContext(context.WithoutCancel(r.Context())), response)
	trial.Body = http.NoBody // the upstream needs it
	doNothing := caddyhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return nil })
	err := st.handler.ServeHTTP(response, trial, doNothing)

	status := response.Status
	if err != nil {
		status = request.StatusOf(err)
	}
	if status != http.StatusUnauthorized && status != http.StatusForbidden {
		return next.ServeHTTP(w, r)
	}

	maps.Copy(w.Header(), response.Header())
	if err != nil {
		return err
	}
	w.WriteHeader(status)
	_, err = body.WriteTo(w)
	return err
}

// ExplainBypass predicts, without running anything, which guards of another route a request must pass. The error is
// the one that it gets whatever its credentials are.
func (s *Set) ExplainBypass(bypass router.Bypass, r *http.Request) (guards []string, err error) {
	if bypass.Route.RespondsToPreflight(r) {
		return nil, nil
	}

	guarded := gateway.RouteOf(bypass.Route)
	if guarded.Chain != nil {
		if guards, err = s.explainBypassSteps(guarded.Chain, bypass, r); err != nil {
			return guards, err
		}
	}
	if bypass.RequiresFinalModule() {
		return append(guards, "module "+guarded.Names.Module), bypass.Err
	}
	return guards, nil
}

func (s *Set) explainBypassSteps(
	source *gateway.Chain, bypass router.Bypass, r *http.Request,
) (guards []string, err error) {
	c := s.acquire(source)
	defer s.release(c)
	if c.compileErr != nil {
		return nil, c.compileErr
	}

	detached, chain := s.copyForBypass(c, bypass, request.DiscardWriter(), r)
	for i := range c.steps {
		st := &c.steps[i]
		if !bypass.RequiresStep(st.index) || st.predict(chain, detached, nil).state == explain.Skipped {
			continue
		}

		guards = append(guards, bypass.GuardAt(st.index).String())
		if !st.canCheckCopy() || c.dualUseHeaders != nil {
			err = bypass.Err
		}
	}
	return guards, err
}
