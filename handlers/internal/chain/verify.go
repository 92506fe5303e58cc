package chain

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// preferAmbiguityError chooses the error for a request that a step has rejected. ambiguity is non-nil if the step ran
// only because the path can also be read as that of another route. That error then replaces a 401 or 403.
func preferAmbiguityError(rejection, ambiguity error) error {
	status := request.StatusOf(rejection)
	if ambiguity != nil && (status == http.StatusUnauthorized || status == http.StatusForbidden) {
		return ambiguity
	}
	return rejection
}

// VerifyAmbiguousPath checks a request without a route whose path is ambiguous; see verifyOtherRoutes. If it has
// passed, the caller must serve it under watches, to which the guards add theirs.
func (s *Set) VerifyAmbiguousPath(
	m gateway.Match, w http.ResponseWriter, r *http.Request, watches *request.Watches,
) (passed bool, err error) {
	edits := new(guardEdits)
	if passed, err := s.verifyOtherRoutes(m, w, r, edits); !passed {
		return false, err
	}

	edits.apply(r)
	*watches = append(*watches, edits.watches...)
	return true, nil
}

// serveAmbiguousPath passes a request to next if it passes verifyOtherRoutes. The caller must apply the edits.
func (s *Set) serveAmbiguousPath(
	m gateway.Match, w http.ResponseWriter, r *http.Request, edits *guardEdits, next caddyhttp.Handler,
) error {
	if passed, err := s.verifyOtherRoutes(m, w, r, edits); !passed {
		return err
	}
	return edits.watches.Around(next).ServeHTTP(w, r)
}

// verifyOtherRoutes checks a request with an ambiguous path: an upstream might interpret it as the path of other
// routes. The request must satisfy the steps of those routes that its own route lacks. m.Route may be nil. The steps
// run on a copy of the request, so the original gains only their identity headers, and the rest is recorded in edits.
// passed is false if a step rejects the request: it has then either returned err or written a response.
func (s *Set) verifyOtherRoutes(
	m gateway.Match, w http.ResponseWriter, r *http.Request, edits *guardEdits,
) (passed bool, err error) {
	ambiguity := m.Routing.Ambiguity
	if len(ambiguity.Routes) == 0 && len(ambiguity.Bypasses) == 0 {
		return false, ambiguity.Err // no steps can make the path acceptable
	}

	request.StateOf(r).MarkUncacheable() // the result depends on the client, so no cache may store it
	identity := http.Header{}
	for _, other := range ambiguity.Routes {
		if passed, err := s.verifyForRoute(gateway.RouteOf(other), m, w, r, identity, edits); !passed {
			return false, err
		}
	}
	for _, bypass := range ambiguity.Bypasses {
		if passed, err := s.verifyBypass(bypass, m, w, r, identity, edits); !passed {
			return false, err
		}
	}

	// nil stands for an identity header that no step has set, which the client must not supply.
	for name, values := range identity {
		r.Header[name] = values
		if values == nil {
			delete(r.Header, name)
		}
	}
	return true, nil
}

// verifyForRoute does the work of verifyOtherRoutes for one other route. It runs the steps of that route that the
// matched route lacks, regardless of their conditions. It adds the identity headers that they set to identity, and
// their watches and the keys that they remove to edits.
func (s *Set) verifyForRoute(
	other *gateway.Route, m gateway.Match, w http.ResponseWriter, r *http.Request,
	identity http.Header, edits *guardEdits,
) (passed bool, err error) {
	otherChain := s.acquire(other.Chain)
	defer s.release(otherChain)
	if err := otherChain.errorOn(other); err != nil {
		return false, &httpmsg.StatusError{Status: http.StatusServiceUnavailable, Err: err}
	}
	// A dual-use header carries a credential on its way in, and the identity afterward. It cannot be overwritten here,
	// because the matched route's own steps may need the credential.
	if otherChain.dualUseHeaders != nil {
		return false, m.Routing.Ambiguity.Err
	}

	detached, chain := s.copyFor(otherChain, router.Match{Route: other.Route, Path: m.Routing.Path}, w, r)
	request.StateOf(detached).DeferWatchesTo(&edits.watches)

	// This handler is reached only if all steps admit the request.
	onAdmitted := caddyhttp.HandlerFunc(func(_ http.ResponseWriter, verified *http.Request) error {
		otherChain.keepResults(verified, r, identity)
		edits.recordRemovedKeys(r, verified, otherChain)
		passed = true
		return nil
	})

	handler := otherChain.wrapInMissingSteps(afterWaitingLimits(onAdmitted), chain, m.Route)
	if err := handler.ServeHTTP(w, detached); err != nil {
		return false, preferAmbiguityError(err, m.Routing.Ambiguity.Err)
	}
	return passed, nil
}

// copyFor returns a copy of r for the steps of c, which belong to the route of another match.
func (s *Set) copyFor(
	c *compiled, routing router.Match, w http.ResponseWriter, r *http.Request,
) (*http.Request, *request.Chain) {
	other := gateway.RouteOf(routing.Route)
	// Given a request whose context cannot be canceled, Detach copies its placeholders at once, instead of when the
	// request ends.
	detached := request.Detach(r.Context(), r.WithContext(context.WithoutCancel(r.Context())), w)
	request.StateOf(detached).Names = other.Names // the route, service and namespace, for logs and metrics
	chain := &request.Chain{
		Source: cmp.Or(other.Chain, new(gateway.Chain)),
		Match:  gateway.Match{Route: other, Routing: routing},
		Params: &c.params,
	}
	s.prepareRequest(c, chain, request.StateOf(detached), detached)
	return detached, chain
}

// keepResults takes what r needs from its copy verified, which has passed steps of c. It adds the identity headers that
// they have set to identity.
func (c *compiled) keepResults(verified, r *http.Request, identity http.Header) {
	for _, name := range c.identityHeaders {
		if identity[name] == nil {
			identity[name] = verified.Header[name]
		}
	}
	// A limit that both routes have must count the request only once.
	request.StateOf(r).CountedLimits = request.StateOf(verified).CountedLimits
	// A later directive of the site may check a key that r is about to lose.
	request.StateOf(r).TakeRemovedCredentials(request.StateOf(verified))
}

// wrapInMissingSteps wraps handler in those steps of c that can run on a copy of a request, and that the matched route
// lacks. matched may be nil. chain describes the route to which c belongs.
func (c *compiled) wrapInMissingSteps(
	handler caddyhttp.Handler, chain *request.Chain, matched *gateway.Route,
) caddyhttp.Handler {
	isMissing := func(st *step) bool { return st.isMissingFrom(matched, chain.Match.Route.Route) }

	// A limit that waits for the login runs after all steps.
	limitFollows := slices.ContainsFunc(c.steps, func(st step) bool {
		return st.userLimit != nil && st.precedesLogin && isMissing(&st)
	})
	for _, step := range slices.Backward(c.steps) {
		if !step.traits.CanRunOnCopy || step.isRecheck {
			continue
		}

		// A limit may count by user, so the authentication steps before it must run, even if the matched route has them
		// too.
		identifiesForLimit := limitFollows && step.when == nil && step.traits.IdentifiesClients
		if !isMissing(&step) && !identifiesForLimit {
			continue
		}

		limitFollows = limitFollows || step.traits.IsLimit
		next := handler
		handler = caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
			request.StateOf(r).EnterStep(chain, step.index)
			return step.serveOrWait(w, r, next)
		})
	}
	return handler
}

// isMissingFrom reports whether the route matched lacks this step of the route owner. matched is nil if the site itself
// serves the request, which then has no steps.
func (st *step) isMissingFrom(matched *gateway.Route, owner *router.Route) bool {
	return matched == nil || !matched.HasStepOf(owner, st.index)
}
