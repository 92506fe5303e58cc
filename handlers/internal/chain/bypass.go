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
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// verifyBypass is like verifyForRoute for a route that guards the path which the application would get. The request is
// not ambiguous, so the copy gets the path that it would have on that route, the conditions of the steps apply, and a
// rejection stays as it is.
func (s *Set) verifyBypass(
	bypass router.Bypass, m gateway.Match, w http.ResponseWriter, r *http.Request,
	identity http.Header, edits *guardEdits,
) (passed bool, err error) {
	guarded := gateway.RouteOf(bypass.Route)
	c := new(compiled) // without steps, the guard is the final module
	if guarded.Chain != nil {
		c = s.acquire(guarded.Chain)
		defer s.release(c)
	}
	if c.compileErr != nil {
		return false, &httpmsg.StatusError{Status: http.StatusServiceUnavailable, Err: c.compileErr}
	}

	var handler caddyhttp.Handler = caddyhttp.HandlerFunc(func(_ http.ResponseWriter, verified *http.Request) error {
		// The request would keep the client's value of a dual-use header, which the application takes for an identity.
		if c.dualUseHeaders != nil {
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
	request.StateOf(detached).DeferWatchesTo(&edits.watches)
	if bypass.RequiresFinalModule() {
		handler = s.wrapInFinalModule(handler, bypass, chain)
	}
	handler = afterWaitingLimits(handler)

	needsLimits := c.checksClientsFor(bypass)
	for i := range slices.Backward(c.steps) {
		st := c.steps[i]
		// A browser sends a preflight without credentials, so it gets the response that it would get on that route.
		answersPreflight := st.traits.AnswersPreflights && router.IsPreflight(r)
		if !answersPreflight && !st.takesPartIn(bypass, m.Route, needsLimits) {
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

// checksClientsFor reports whether a bypass requires a step that is known or declared to be a guard.
func (c *compiled) checksClientsFor(bypass router.Bypass) bool {
	return slices.ContainsFunc(c.steps, func(st step) bool {
		return st.traits.ChecksClients() && bypass.RequiresStep(st.index)
	})
}

// takesPartIn reports whether a step of the guarded route applies to a request of the route matched, which may be nil.
func (st *step) takesPartIn(bypass router.Bypass, matched *gateway.Route, needsLimits bool) bool {
	if bypass.RequiresStep(st.index) {
		return true
	}
	// Later guards may read the user, even if the matched route has the same login. Limits keep passwords from being
	// guessed.
	isMissingLimit := needsLimits && st.traits.CanRunOnCopy && st.isMissingFrom(matched, bypass.Route)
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
			check := moduleCheck{module: chain.Source.Scripts[st.index], isDeclared: st.traits.AdmitsAsGuard}
			return check.run(w, r, next, bypass, chain)
		}

		request.StateOf(r).EnterStep(chain, st.index)
		if st.onlyMayRefuse() {
			return checkForRefusal(st.handler.ServeHTTP, w, r, next)
		}
		return st.serveOrWait(w, r, next)
	})
}

// wrapInFinalModule returns a handler that lets the final module of the guarded route judge a request before next.
func (s *Set) wrapInFinalModule(next caddyhttp.Handler, bypass router.Bypass, chain *request.Chain) caddyhttp.Handler {
	guarded := chain.Match.Route
	check := moduleCheck{module: guarded.FinalModule, isDeclared: guarded.Resource.FinalModuleStep().Guard}
	return caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
		if s.isForRehearsal {
			return standIn{name: "module " + guarded.Names.Module, mode: policy.Undecided}.ServeHTTP(w, r, next)
		}
		return check.run(w, r, next, bypass, chain)
	})
}

// moduleCheck is a module that judges the requests of another route.
type moduleCheck struct {
	module     *script.Step
	isDeclared bool // its step has guard: true
}

// run lets the module judge a copy of a request, and calls next if it admits that.
func (c moduleCheck) run(
	w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, bypass router.Bypass, chain *request.Chain,
) error {
	judge := func(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
		info := chain.Match.HookInfo(request.ClientIP(r), &request.StateOf(r).Trace)
		info.IsGuard = c.isDeclared
		request.DropConnectionFields(r.Header) // or the client could have the proxy drop a header that the module sets

		admit := func(w http.ResponseWriter, r *http.Request) error {
			return request.AsStatusError(next.ServeHTTP(w, r))
		}
		return c.module.Check(w, r, info, bypass.Err, admit)
	}

	if c.isDeclared {
		return judge(w, r, next)
	}
	// The module may be something else, such as one that adds the gateway's own token for the upstream.
	return checkForRefusal(judge, w, r, next)
}

// stepFunc runs a step before next.
type stepFunc func(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error

// checkForRefusal tries a step on a further copy of r, and calls next unless the step responds with 401 or 403, or
// aborts the request. All else that it does is meant for the clients of its own route.
func checkForRefusal(run stepFunc, w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	var body bytes.Buffer
	response := &httpwriter.Recorder{Discard: httpwriter.Discard{}, Body: &body}
	copied := request.Detach(r.Context(), r.WithContext(context.WithoutCancel(r.Context())), response)
	copied.Body = http.NoBody // the upstream needs it
	doNothing := caddyhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return nil })
	err := run(response, copied, doNothing)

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
		guards = append(guards, "module "+guarded.Names.Module)
		if guarded.Resource.FinalModuleStep().Guard { // a Worker, which has a requestHandler
			return guards, bypass.Err
		}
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
