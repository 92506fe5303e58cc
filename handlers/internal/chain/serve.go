package chain

import (
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/auth/admission"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// run is one request on its way through a chain, which is the list of steps (policies and modules) of its route.
type run struct {
	*compiled
	set           *Set
	chain         request.Chain
	last          caddyhttp.Handler
	links         []link
	inlineLinks   [3]link     // holds the links of up to two steps, which saves an allocation
	clientHeaders http.Header // the headers as the client sent them; see saveClientRequest

	// reservedHeaders are identity headers of the namespace that carry credentials on this route, and so are removed
	// only after the last step.
	reservedHeaders     []string
	clientAuthorization []string // the values of Authorization before the first step

	route              admission.Route
	ambiguousPreflight bool  // a CORS preflight that skips verifyOtherRoutes, and must not reach the upstream
	serviceChanges     uint8 // how often a hook has replaced the request's service
	serviceHasChosen   bool  // a step of the share or the service has chosen another service
	cameFrom           *link // where the request has left the chain of its previous service, or nil
}

// link is the handler that a step calls as its next: it runs the rest of the chain.
type link struct {
	*run
	resumeAt     int16 // the position in steps at which to continue
	stepIndex    int16 // the index of the step in the source chain; -1 for the start
	followsGuard bool  // the step is a guard (it admits only some clients), and has accepted a request that gets here
	isDone       bool  // the step must not run again: it is a recheck of one that has run, or ran in another chain
}

// Serve sends a request through the steps of its match, and to last if all of them admit it. If the path is ambiguous,
// which means that an upstream may read it as the path of other routes, the request must first pass the steps of those
// routes.
func (s *Set) Serve(match gateway.Match, w http.ResponseWriter, r *http.Request, last caddyhttp.Handler) error {
	state := request.StateOf(r)
	chain := match.Chain()
	// Until the steps begin, an error must not be taken for a request that the guards have accepted.
	state.Script.Admission.MarkGuardsUnknown()
	if chain == nil { // without steps of its own, only an ambiguous path brings a request here
		edits := new(guardEdits)
		return s.serveAmbiguousPath(match, w, r, edits, edits.applyBefore(last))
	}

	compiledChain := s.acquire(chain)
	defer s.release(compiledChain)
	if err := compiledChain.errorOn(match.Route); err != nil {
		return &httpmsg.StatusError{Status: http.StatusServiceUnavailable, Err: err}
	}

	run := s.newRun(compiledChain, match, state, last)
	run.reservedHeaders = s.prepareRequest(compiledChain, &run.chain, state, r)
	run.clientAuthorization = r.Header["Authorization"]
	run.saveClientRequest(state, r)

	// A CORS preflight is not checked against the other routes: a browser sends it without credentials, and a step
	// responds to it.
	run.ambiguousPreflight = match.Routing.Ambiguity != nil && match.Route.RespondsToPreflight(r)
	if match.Routing.Ambiguity == nil || run.ambiguousPreflight {
		return run.noteOutcome(state, r, run.links[0].ServeHTTP(w, r))
	}

	edits := new(guardEdits)
	var first caddyhttp.Handler = &run.links[0]
	if slices.ContainsFunc(compiledChain.steps, mayNeedCredentials) {
		// The credentials that the guards of other routes remove must stay until the route's own steps have seen them.
		edits.ownCredentials = compiledChain.credentialsAlwaysRead()
		run.last = edits.applyBefore(last)
	} else {
		first = edits.applyBefore(first)
	}
	return run.noteOutcome(state, r, s.serveAmbiguousPath(match, w, r, edits, first))
}

// newRun returns a run with one link for the start of the chain, followed by one for each step.
func (s *Set) newRun(c *compiled, m gateway.Match, state *request.State, last caddyhttp.Handler) *run {
	if c.uncacheable {
		state.MarkUncacheable()
	}

	run := &run{
		compiled: c,
		set:      s,
		last:     last,
		route:    m.Route.Admission(),
		chain:    request.Chain{Source: m.Chain(), Match: m, Params: &c.params, Errors: c},
	}

	run.links = slices.Grow(run.inlineLinks[:0], len(c.steps)+1) // allocates only if inlineLinks is too short
	run.links = append(run.links, link{run: run, stepIndex: -1})
	for i := range c.steps {
		st := &c.steps[i]
		next := link{
			run:          run,
			resumeAt:     int16(st.nextPosition),
			stepIndex:    int16(st.index),
			followsGuard: st.traits.AdmitsAsGuard,
		}
		run.links = append(run.links, next)
	}
	return run
}

// saveClientRequest copies the headers and the query that the client has sent, if later steps need the originals.
func (run *run) saveClientRequest(state *request.State, r *http.Request) {
	if (run.dualUseHeaders != nil || run.reservedHeaders != nil) && run.clientHeaders == nil {
		run.clientHeaders = r.Header.Clone()
	}
	run.saveHeaderForLateStep(state, r)
	if !run.reportsUsage {
		return
	}

	// The policy llm, which reports usage, needs to tell what the client has sent from what steps have set. If a hook
	// has changed the service, the copy that was made for the first chain is kept.
	extra := state.EnsureExtra()
	if run.serviceChanges == 0 || extra.ClientHeader == nil {
		extra.ClientHeader = r.Header.Clone()
		extra.ClientQuery = r.URL.RawQuery
	}
	state.Script.TrackSetHeaders()
	extra.Credentials = run.credentials
	if service := run.chain.Match.Route.Service; service != nil {
		extra.RouteService = service.Resource
	}
}

// noteOutcome records why a request has ended with err, which may be nil, and which step writes the error response. It
// returns err.
func (run *run) noteOutcome(state *request.State, r *http.Request, err error) error {
	if err == nil {
		return nil
	}

	// state.CurrentPolicy names the step at which the request has stopped.
	if state.CurrentPolicy != "" && state.Reason == "" {
		state.Reason = request.PlainMessage(err)
	}

	if st := run.errorWriter(r); st != nil {
		extra := state.EnsureExtra()
		extra.WriteError = st.handler.(policy.ErrorWriter).WriteError
		extra.ErrorPolicy = run.chain.Source.Steps[st.index].Policy
	}
	return err
}

// errorWriter returns the first step that writes error responses and applies to the request, or nil.
func (c *compiled) errorWriter(r *http.Request) *step {
	for i, st := range c.errorWriters {
		if applies, _ := st.conditionHolds(r); applies { // the request has failed already, so ignore errors
			return &c.errorWriters[i]
		}
	}
	return nil
}

// Formatted reports whether a step writes the error responses of a request.
func (c *compiled) Formatted(r *http.Request) bool { return c.errorWriter(r) != nil }

// prepareRequest prepares a request for the first step: it sets the placeholders of the route, and removes the identity
// headers of its steps and its service, even if the site has set them. It returns the identity headers of the namespace
// that must stay until the last step, because they carry credentials.
func (s *Set) prepareRequest(
	c *compiled,
	chain *request.Chain,
	state *request.State,
	r *http.Request,
) (reserved []string) {
	state.Chain = chain
	state.StepIndex = 0
	if when := chain.Source.CaptureCondition; when != nil && c.readsCaptures {
		s.setCaptures(when, r)
	}

	chain.Match.DropIdentityHeaders(r.Header, c.credentials.Headers)
	for _, name := range c.identityHeaders {
		delete(r.Header, name)
	}

	if !chain.Match.ReservesHeaders() {
		return nil
	}
	for _, name := range c.credentials.Headers {
		if chain.Match.IsReservedHeader(name) {
			reserved = append(reserved, name)
		}
	}
	return reserved
}

// ServeHTTP runs the next step that applies, or finishes the chain. Package [admission] tracks whether a guard has
// accepted the request, and decides whether a step may run before one has.
func (l *link) ServeHTTP(w http.ResponseWriter, r *http.Request) error {
	state := request.StateOf(r) // not kept in the run: a cache continues with a copy of the request
	admissionState := &state.Script.Admission
	state.CurrentPolicy = ""
	if l.followsGuard {
		admissionState.Accept()
	}

	// The common steps, those of the namespace and the route, are the same for every service. If one of them chooses
	// another service, the request moves to that service's chain at once. Any other choice waits for finishChain.
	if l.hookChoseOtherService(state) && !l.serviceHasChosen {
		if l.chain.Source.IsCommon(int(l.stepIndex)) {
			return l.continueInChosenChain(w, r)
		}
		l.serviceHasChosen = true
	}

	for i := int(l.resumeAt); i < len(l.steps); i++ {
		if l.isWaitOver(i, r, state) {
			return l.runWaitingLimits(i, w, r)
		}
		if l.escapesBudget(i, state) {
			return l.countTokens(i, w, r)
		}
		if l.isLateStepDue(i, r, state) {
			return l.runLateStep(i, w, r)
		}

		l.withholdLoginsAt(i, r)
		st := &l.steps[i]
		next := &l.links[i+1]
		if next.isDone {
			continue
		}

		// A step also applies if its condition holds only for another way in which an upstream may read the request. If
		// that is another reading of the path, ambiguityErr is set.
		applies, ambiguityErr, err := st.runsForAnyReading(&l.chain, r)

		// A step that runs only as a precaution must not admit a request that still needs a guard.
		passingWouldAdmit := applies && admissionState.LacksRequiredGuard(l.route) && next.followsGuard
		if passingWouldAdmit && (ambiguityErr != nil || !st.countsAsGuard(&l.chain, r)) {
			next.followsGuard = false
		}
		if applies && st.traits.Caches {
			state.AddHeadersToIdentity(r.Header, l.identityHeaders)
		}

		decision := admissionState.BeginStep(l.route, st.admission)
		if err != nil {
			admissionState.MarkGuardsUnknown() // the step may have been a guard
			return err
		}
		runs := applies && decision != admission.Skip
		if st.recheckAt != 0 {
			l.links[st.recheckAt+1].isDone = runs
		}
		if !runs {
			continue
		}

		if decision == admission.Deny {
			return l.chain.Match.DenyByDefaultError(&state.Trace)
		}
		if decision == admission.RunGated { // the step may run, but needs permission to respond
			return l.serveGated(st, w, r, func(w http.ResponseWriter) error {
				return next.runStep(st, w, r, state, ambiguityErr)
			})
		}
		return next.runStep(st, w, r, state, ambiguityErr)
	}

	if l.isWaitOver(len(l.steps), r, state) {
		return l.runWaitingLimits(len(l.steps), w, r)
	}
	if l.escapesBudget(len(l.steps), state) {
		return l.countTokens(len(l.steps), w, r)
	}
	if l.isLateStepDue(len(l.steps), r, state) {
		return l.runLateStep(len(l.steps), w, r)
	}

	l.withholdLoginsAt(len(l.steps), r)
	admissionState.EndSteps(l.route)
	return l.finishChain(w, r, state)
}

// runStep runs st, the step that precedes l, with l as its next handler. ambiguityErr is set if st runs only because of
// another reading of the path. If st then rejects the request, ambiguityErr may replace its error.
func (l *link) runStep(
	st *step, w http.ResponseWriter, r *http.Request, state *request.State, ambiguityErr error,
) error {
	if st.handler == nil { // only policies have a handler
		return l.runModule(st, w, r, state)
	}

	state.EnterStep(&l.chain, st.index)
	err := st.serve(w, r, state, st.recordClientDependence(r, st.recordSetHeadersThen(l)))
	stoppedHere := err != nil && state.CurrentPolicy != "" && state.Chain == &l.chain &&
		int(state.StepIndex) == st.index
	if !stoppedHere {
		return err
	}

	// This step has rejected the request. If it is a rate limit, later limits may need a longer wait.
	if state.WasRateLimited {
		l.addLaterRefusals(w.Header(), r)
	}
	return preferAmbiguityError(err, ambiguityErr)
}

// runModule runs the module of st, the step that precedes l, with l as its next handler.
func (l *link) runModule(st *step, w http.ResponseWriter, r *http.Request, state *request.State) error {
	// If no guard has accepted the request yet, deniedErr is returned in place of running the module's requestHandler.
	var deniedErr error
	if !l.followsGuard && !st.admission.Public {
		deniedErr = l.chain.Match.DenyByDefaultError(&state.Trace)
	}

	info := l.chain.Match.HookInfo(request.ClientIP(r), &state.Trace)
	info.IsGuard = st.traits.AdmitsAsGuard
	info.ServesRefused = l.chain.Source.Steps[st.index].ServesRefused
	r = request.WithUpstreamIdentity(&l.chain.Match, r)
	r = state.PrepareForModule(r)

	restOfChain := st.recordClientDependence(r, l)
	next := func(w http.ResponseWriter, r *http.Request) error {
		return request.AsStatusError(restOfChain.ServeHTTP(w, r))
	}
	return l.chain.Source.Scripts[st.index].Serve(w, r, info, deniedErr, next)
}

// serve runs a policy. If the policy may respond without the proxy, serve keeps the response headers that hooks have
// set.
func (st *step) serve(w http.ResponseWriter, r *http.Request, state *request.State, next caddyhttp.Handler) error {
	if st.late != nil {
		return st.postpone(w, r, next)
	}
	if !st.traits.Caches && !st.traits.MayReachUpstream {
		return st.serveOrWait(w, r, next)
	}
	if st.traits.MayReachUpstream {
		defer state.KeepBodyIdleOff(r)()
		next = recordEffect(r, next)
	}
	return script.KeepHookHeaders(w, r, &state.Script, func(w http.ResponseWriter, r *http.Request) error {
		return st.handler.ServeHTTP(w, r, next)
	})
}

// finishChain finishes the chain after its last step: it removes the credential headers that no step has replaced, and
// passes the request to the final handler.
func (l *link) finishChain(w http.ResponseWriter, r *http.Request, state *request.State) error {
	// A module among the service's steps has chosen another service. The remaining steps of the first service have run
	// nevertheless.
	if l.hookChoseOtherService(state) {
		end := &link{run: l.run, resumeAt: int16(len(l.steps))}
		return end.continueInChosenChain(w, r)
	}

	state.Script.Admission.LeaveChain()
	// Dual-use headers carry a client's credentials, and are also set by steps once they have verified these.
	for _, name := range append(slices.Clip(l.dualUseHeaders), l.reservedHeaders...) {
		// A header that still has the client's value was not set by a step.
		if slices.Equal(r.Header[name], l.clientHeaders[name]) {
			delete(r.Header, name)
		}
	}

	if ambiguity := l.chain.Match.Routing.Ambiguity; ambiguity != nil {
		if l.ambiguousPreflight { // the CORS step has passed the preflight on instead of responding
			return ambiguity.Err
		}
		// A cache among the steps does not know which user the steps of the other routes have identified.
		state.MarkUncacheable()
	}

	// Steps may have left work for the moment before proxying. It is skipped for a request that will be rejected
	// anyway.
	extra := state.PeekExtra()
	if extra == nil || state.Script.Admission.LacksRequiredGuard(l.route) || l.chain.Match.Routing.Rejection != nil {
		return l.last.ServeHTTP(w, r)
	}

	// Run the checks that policies have deferred, such as budgets, here too, because a module may respond in place of
	// the proxy.
	if err := state.Script.RunFinalCheck(r); err != nil {
		return err
	}
	if l.chain.Match.Route.FinalModule != nil {
		r = state.PrepareForModule(r)
	}
	if extra.BeforeProxy != nil {
		return extra.BeforeProxy(w, r, l.last)
	}
	return l.last.ServeHTTP(w, r)
}

// ServeCORS runs the first applicable step of a chain of CORS steps, and then last. It leaves the request's state
// unchanged, because that state describes the error to which last responds.
func (s *Set) ServeCORS(chain *gateway.Chain, w http.ResponseWriter, r *http.Request, last caddyhttp.Handler) error {
	c := s.acquire(chain)
	defer s.release(c)
	for _, st := range c.steps {
		if applies, _ := st.conditionHolds(r); applies { // the request has failed already, so ignore errors
			return st.handler.ServeHTTP(w, r, last)
		}
	}
	return last.ServeHTTP(w, r)
}
