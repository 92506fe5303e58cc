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

// Explain sets the state of each step for a request, without running any. steps are in the order of the chain. It
// returns the error that the request gets regardless of its credentials, or the error of an ambiguous path, which the
// request gets unless its credentials satisfy a guard.
func (s *Set) Explain(m gateway.Match, r *http.Request, steps []explain.Step) (rejection error) {
	if m.Routing.Ambiguity != nil {
		rejection = m.Routing.Ambiguity.Err
	}
	// denied is the error for a request that no guard accepts, or nil if the route needs no guard.
	denied := m.DeniedError(new(gateway.Trace))
	// Neither error applies if routing has rejected the request for another reason, or if a step answers it as a
	// preflight.
	if m.Routing.Rejection != nil || m.Route.RespondsToPreflight(r) {
		rejection = nil
		denied = nil
	}
	if m.Chain() == nil {
		return cmp.Or(rejection, denied)
	}

	c := s.acquire(m.Chain())
	defer s.release(c)
	chain := &request.Chain{Source: m.Chain(), Match: m, Params: &c.params}
	s.prepareRequest(c, chain, request.StateOf(r), r)

	firstEligible := 0 // earlier positions belong to an exclusive policy of which a step has run
	for i, st := range c.steps {
		out := &steps[st.index]
		switch runs, ambiguity, err := st.runsForAnyReading(chain, r); {
		case i < firstEligible:
			out.State = explain.Skipped
			out.Why = "another step of this policy takes precedence"
		case st.when != nil && st.when.LiveInput() != "":
			out.State = explain.Depends
			out.Why = "on " + st.when.LiveInput()
		case ambiguity != nil || errors.As(err, new(*httpmsg.StatusError)):
			rejection = cmp.Or(rejection, ambiguity, err)
			out.State = explain.Depends
			out.Why = "its condition holds for another reading of the path"
		case err != nil:
			out.State = explain.Depends
			out.Why = "it fails: " + request.Reason(err)
		case !runs:
			out.State = explain.Skipped
			out.Why = "its condition does not hold"
		case denied != nil && st.traits.NeedsAdmission:
			out.State = explain.Skipped
			out.Why = "no guard has accepted the request yet"
		case denied != nil && st.traits.MayReachUpstream && !st.admission.Public:
			rejection = cmp.Or(rejection, denied)
			out.State = explain.Skipped
			out.Why = "no guard has accepted the request yet"
		default:
			out.State = explain.Runs
			firstEligible = st.next
		}

		// Credentials are unknown here, so a guard that may run is assumed to accept the request.
		if (st.traits.Admits || st.admission.Public) && out.State != explain.Skipped {
			denied = nil
		}
	}
	return cmp.Or(c.err, rejection, denied)
}
