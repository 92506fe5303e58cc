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
func (s *Set) Explain(m gateway.Match, r *http.Request, steps []explain.Step) error {
	rejection, denied := errorsBeforeSteps(m, r)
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
		if st.isRecheck {
			continue // nothing edits the request here, so it would add nothing
		}

		p := st.predict(chain, r, denied)
		if i < firstEligible {
			p = prediction{state: explain.Skipped, why: "another step of this policy takes precedence"}
		}

		steps[st.index].State = p.state
		if p.state == explain.Runs {
			firstEligible = st.nextPosition
		} else {
			steps[st.index].Why = p.why
		}
		rejection = cmp.Or(rejection, p.rejection)

		// Credentials are unknown here, so a guard that may run is assumed to accept the request.
		if (st.traits.AdmitsAsGuard || st.admission.Public) && p.state != explain.Skipped {
			denied = nil
		}
	}
	return cmp.Or(compiledChain.errorOn(m.Route), rejection, denied)
}

// errorsBeforeSteps returns the error for an ambiguous path, and the error for a request that no guard (a step that
// admits only some clients) accepts. Each is nil if it does not apply.
func errorsBeforeSteps(m gateway.Match, r *http.Request) (ambiguous, denied error) {
	denied = m.DenyByDefaultError(new(gateway.Trace)) // the trace is empty because no guard has run yet

	// Neither error applies if routing has rejected the request for another reason, or if a step answers it as a
	// preflight.
	if m.Routing.Rejection != nil || m.Route.RespondsToPreflight(r) {
		return nil, nil
	}
	if m.Routing.Ambiguity == nil || len(m.Routing.Ambiguity.Routes) == 0 { // ExplainBypass covers the bypasses
		return nil, denied
	}
	return m.Routing.Ambiguity.Err, denied
}

// prediction is what one step is expected to do with a request.
type prediction struct {
	state     string // see [explain.Step.State]
	why       string // empty if the step runs
	rejection error  // the error with which the request ends at this step, or nil
}

// predict says whether the step runs for a request. denied is the error for a request that still needs a guard to
// accept it, or nil.
func (st *step) predict(chain *request.Chain, r *http.Request, denied error) prediction {
	const unguarded = "no guard has accepted the request yet"

	runs, ambiguity, err := st.runsForAnyReading(chain, r)
	switch {
	case st.when != nil && st.when.LiveInput() != "": // it reads something that only a real request has
		return prediction{state: explain.Depends, why: "on " + st.when.LiveInput()}
	case ambiguity != nil || errors.As(err, new(*httpmsg.StatusError)):
		return prediction{
			state:     explain.Depends,
			why:       "its condition holds for another reading of the path",
			rejection: cmp.Or(ambiguity, err),
		}
	case err != nil:
		return prediction{state: explain.Depends, why: "it fails: " + request.PlainMessage(err)}
	case !runs:
		return prediction{state: explain.Skipped, why: "its condition does not hold"}
	case denied != nil && st.traits.NeedsAdmission: // it serves only admitted requests
		return prediction{state: explain.Skipped, why: unguarded}
	case denied != nil && st.traits.MayReachUpstream && !st.admission.Public:
		return prediction{state: explain.Skipped, why: unguarded, rejection: denied}
	}
	return prediction{state: explain.Runs}
}
