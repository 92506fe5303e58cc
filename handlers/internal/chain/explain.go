package chain

import (
	"cmp"
	"errors"
	"net/http"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/explain"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// Explain predicts, without running anything, whether each step of the route's chain runs for a request. It writes the
// answers to steps, which are in the order of the source chain.
//
// It returns the error that the request gets regardless of its credentials, if any. A path is ambiguous if upstreams
// may read it in several ways; its error is returned too, although credentials that satisfy a guard would avoid it.
func (s *Set) Explain(m gateway.Match, r *http.Request, steps []explain.Step) (rejection error) {
	if m.Routing.Ambiguity != nil {
		rejection = m.Routing.Ambiguity.Err
	}
	// denied is the error for a request that no guard (a step that admits only some clients) accepts, or nil if the
	// route needs no guard. The trace is empty because no guard has run yet.
	denied := m.DenyByDefaultError(new(gateway.Trace))
	// Neither error applies if routing has rejected the request for another reason, or if a step answers it as a
	// preflight.
	if m.Routing.Rejection != nil || m.Route.RespondsToPreflight(r) {
		rejection = nil
		denied = nil
	}
	if m.Chain() == nil {
		return cmp.Or(rejection, denied)
	}

	compiledChain := s.acquire(m.Chain())
	defer s.release(compiledChain)
	chain := &request.Chain{Source: m.Chain(), Match: m, Params: &compiledChain.params}
	s.prepareRequest(compiledChain, chain, request.StateOf(r), r)

	// If a policy is exclusive, only one of its steps runs, and the steps before this position are passed over.
	firstEligible := 0
	for i, st := range compiledChain.steps {
		explained := &steps[st.index]
		runs, ambiguity, err := st.runsForAnyReading(chain, r)
		switch {
		case i < firstEligible:
			explained.State = explain.Skipped
			explained.Why = "another step of this policy takes precedence"
		case st.when != nil && st.when.LiveInput() != "": // it reads something that only a real request has
			explained.State = explain.Depends
			explained.Why = "on " + st.when.LiveInput()
		case ambiguity != nil || errors.As(err, new(*httpmsg.StatusError)):
			rejection = cmp.Or(rejection, ambiguity, err)
			explained.State = explain.Depends
			explained.Why = "its condition holds for another reading of the path"
		case err != nil:
			explained.State = explain.Depends
			explained.Why = "it fails: " + request.PlainMessage(err)
		case !runs:
			explained.State = explain.Skipped
			explained.Why = "its condition does not hold"
		case denied != nil && st.traits.NeedsAdmission: // it serves only admitted requests
			explained.State = explain.Skipped
			explained.Why = "no guard has accepted the request yet"
		case denied != nil && st.traits.MayReachUpstream && !st.admission.Public:
			rejection = cmp.Or(rejection, denied)
			explained.State = explain.Skipped
			explained.Why = "no guard has accepted the request yet"
		default:
			explained.State = explain.Runs
			firstEligible = st.nextPosition
		}

		// Credentials are unknown here, so a guard that may run is assumed to accept the request.
		if (st.traits.AdmitsAsGuard || st.admission.Public) && explained.State != explain.Skipped {
			denied = nil
		}
	}
	return cmp.Or(compiledChain.compileErr, rejection, denied)
}
