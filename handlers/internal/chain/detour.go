package chain

import (
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// A chain is the list of steps for a route with one service. When the hook fetchUpstream chooses another service, the
// request moves to the chain that its route would have with that service. This is called a detour. Both chains have the
// steps of the namespace and the route, so the request runs those of the new chain that it has not passed yet. The
// remaining steps of the route's own service are skipped, unless one of them, or the module that follows them, made
// the choice.

// maxDetours limits how often a request may change its service, so that services cannot choose each other forever.
const maxDetours = 10

// FinalHandler is the handler that follows the steps of a route.
type FinalHandler struct {
	Chains    *Set
	Gateway   *gateway.Gateway
	Match     gateway.Match
	Forwarder upstream.Forwarder
}

// ServeHTTP implements [caddyhttp.Handler].
func (e *FinalHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) error {
	state := request.StateOf(r) // r may be a detached copy
	m, err := state.MatchForChosenService(r.Context(), e.Match)
	if err != nil {
		return err
	}

	// A chain would have withheld them. Once the final module has run, the request's headers may be its own.
	if e.Match.Chain() == nil && !state.Script.Decisions().FinalModuleHasRun {
		e.Chains.WithholdLogins(&e.Match, r, r.Header["Authorization"])
	}
	return e.Gateway.Serve(w, request.WithUpstreamIdentity(&m, r), m, request.ClientIP(r), &state.Trace, e.Forwarder, e)
}

// ServeService implements [gateway.ServiceSteps]. The route's last module has chosen the service of m, so the request
// has passed the steps of the namespace and the route, and continues with those of the service.
func (e *FinalHandler) ServeService(m gateway.Match, w http.ResponseWriter, r *http.Request) error {
	previous := new(run) // an empty run, which only carries EditsHash

	// The request leaves its current chain, but a cache must still know which steps have edited it.
	if abandoned := request.StateOf(r).Chain; abandoned != nil {
		previous.chain.EditsHash = abandoned.EditsHash
	}
	return request.AsStatusError(e.Chains.resumeChain(m, &link{run: previous}, w, r, e))
}

// ServeAfterGuards implements [gateway.ServiceSteps].
func (*FinalHandler) ServeAfterGuards(w http.ResponseWriter, r *http.Request, forward script.Next) error {
	return request.AsStatusError(serveAfterLateStep(w, r, caddyhttp.HandlerFunc(forward)))
}

// hookChoseOtherService reports whether a hook has chosen a service other than the one that this chain belongs to.
func (l *link) hookChoseOtherService(state *request.State) bool {
	if !l.chain.Source.MayChangeService {
		return false
	}
	service := state.Script.Decisions().Service
	return service != "" && service != l.chain.Match.Route.Names.Service
}

// continueInChosenChain continues the request in the chain of the chosen service.
func (l *link) continueInChosenChain(w http.ResponseWriter, r *http.Request) error {
	state := request.StateOf(r)
	state.Script.Admission.MarkGuardsUnknown() // a failure below comes before any guard of the service
	service := state.Script.Decisions().Service

	if l.serviceChanges == maxDetours {
		return httpmsg.Errorf(
			http.StatusLoopDetected, "fetchUpstream has changed the service %d times, last to %s", maxDetours, service,
		)
	}

	m, err := l.chain.Match.WithService(r.Context(), service)
	if err != nil {
		return err
	}
	return l.set.resumeChain(m, l, w, r, l.last)
}

// resumeChain is like Serve, but for a request that has already passed some steps in another chain. previous is where
// it has left that chain. last is the handler that follows the final step.
func (s *Set) resumeChain(
	m gateway.Match, previous *link, w http.ResponseWriter, r *http.Request, last caddyhttp.Handler,
) error {
	state := request.StateOf(r)
	state.Names = m.Names()
	state.RouteRevision = m.Revision()
	if m.Chain() == nil {
		s.WithholdLogins(&m, r, previous.clientAuthorization)
		return serveAfterLateStep(w, r, last)
	}

	m.RecordServiceModuleUse(r.Context()) // a change under test must know that the request uses these modules
	compiledChain := s.acquireOnDemand(m.Chain())
	defer s.release(compiledChain)
	if compiledChain.compileErr != nil {
		return &httpmsg.StatusError{Status: http.StatusServiceUnavailable, Err: compiledChain.compileErr}
	}

	run := s.newRun(compiledChain, m, state, last)
	run.chain.EditsHash = previous.chain.EditsHash
	run.clientHeaders = previous.clientHeaders
	run.reservedHeaders = previous.reservedHeaders
	run.ambiguousPreflight = previous.ambiguousPreflight
	run.serviceChanges = previous.serviceChanges + 1
	state.Chain = &run.chain

	// Set the placeholders {re.*} from the route's regular expressions, unless the previous chain has set them already.
	capturesUnset := previous.compiled == nil || !previous.readsCaptures
	if condition := m.Chain().CaptureCondition; condition != nil && compiledChain.readsCaptures && capturesUnset {
		s.setCaptures(condition, r)
	}

	entry := run.skipPassedSteps(previous)
	run.resumeLogins(previous.run, int(entry.resumeAt), r)
	run.prepareResumedRequest(state, r)
	return run.noteOutcome(state, r, entry.ServeHTTP(w, r))
}

// skipPassedSteps marks the steps that the request has passed before it left another chain at previous. It returns the
// link to the first of the remaining steps.
func (run *run) skipPassedSteps(previous *link) (entry *link) {
	source := run.chain.Source
	afterLastStep := previous.compiled == nil // the route's last module has made the choice
	if !afterLastStep {
		run.cameFrom = previous
	}

	for _, st := range run.steps {
		passed := (afterLastStep && source.IsCommon(st.index)) || run.cameFrom.hasPassed(source.IDs[st.index])
		// The steps of an exclusive policy have the same next position, and are passed together.
		for i := st.nextPosition - 1; passed && i >= 0 && run.steps[i].nextPosition == st.nextPosition; i-- {
			run.links[i+1].isDone = true
		}
	}

	entry = &run.links[0]
	for int(entry.resumeAt) < len(run.steps) && run.links[entry.resumeAt+1].isDone {
		entry.resumeAt++
	}
	return entry
}

// hasPassed reports whether a request that is at l has passed the step with an ID, in this chain or an earlier one.
// Among the steps of a service, only those count that ran ahead of the route's. l may be nil.
func (l *link) hasPassed(id string) bool {
	for ; l != nil; l = l.cameFrom {
		source := l.chain.Source
		for i := range l.steps {
			st := &l.steps[i]
			// If a step has a recheck, that tells whether it is still to run.
			counts := st.recheckAt == 0 && (st.runsAhead || source.IsCommon(st.index))
			isBehind := i < int(l.resumeAt) || l.links[i+1].isDone
			if counts && isBehind && source.IDs[st.index] == id {
				return true
			}
		}
	}
	return false
}

// prepareResumedRequest removes identity headers that the client may have forged, and saves the client's request, as a
// new run does. It spares the identity headers of the common steps, which are those of the namespace and the route,
// and of other steps that have run. They were removed at the start of an earlier run, so any value that they have now
// comes from a step.
func (run *run) prepareResumedRequest(state *request.State, r *http.Request) {
	var commonHeaders []string
	for i, step := range run.steps {
		if run.chain.Source.IsCommon(step.index) || run.links[i+1].isDone {
			for _, name := range step.traits.IdentityHeaders {
				commonHeaders = append(commonHeaders, http.CanonicalHeaderKey(name))
			}
		}
	}

	run.chain.Match.DropIdentityHeaders(r.Header, slices.Concat(run.credentials.Headers, commonHeaders))
	for _, name := range run.identityHeaders {
		if !slices.Contains(commonHeaders, name) {
			delete(r.Header, name)
		}
	}

	hadClientHeaders := run.clientHeaders != nil
	run.saveClientRequest(state, r)
	if !hadClientHeaders {
		// A copy that was made just now includes what the common steps have set.
		for _, name := range commonHeaders {
			delete(run.clientHeaders, name)
		}
	}
}
