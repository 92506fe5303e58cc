package translate

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

// action is what a rule does with its requests. Its JSON is part of a DGate route.
type action struct {
	Service string   `json:"service,omitempty"`
	Split   []share  `json:"split,omitempty"`
	Use     []fields `json:"use,omitempty"`
	Public  bool     `json:"public,omitempty"`

	gateway *gateway
	route   object.Ref // the object that has the rule
	scopes  []scope

	pathRewrite     *gatewayv1.HTTPPathModifier
	redirect        fields // the step that redirects, if any
	backends        []object.Ref
	neededResources []*Resource // the resources that the route refers to
	revision        string      // changes with the settings, modules and secrets that the action depends on
	middlewareNames []string    // the names of the Middleware objects that the rule uses
	isStub          bool        // it only responds with an error, in place of a real route
	// An invalid action cannot be used. With an unresolved backend, only that backend's share of requests gets 500.
	invalid, unresolved *problem
	// referenceProblem is set if the action is invalid because of another object, such as a Middleware.
	referenceProblem *problem
}

// share is one backend with its weight, in a route's split.
type share struct {
	Service string   `json:"service,omitempty"`
	Weight  int32    `json:"weight"`
	Use     []fields `json:"use,omitempty"`
}

// errorAction returns an action that only responds with a status. It reveals nothing, so it is declared public.
func errorAction(status int) *action {
	return &action{Use: []fields{errorStep(status)}, Public: true, isStub: true}
}

// newAction translates the filters and backends of rule r, which belongs to the object route. scopes are the hosts and
// ports on which the rule is served. Problems are recorded in the action.
func (g *gateway) newAction(route object.Ref, r rule, scopes []scope) *action {
	a := &action{gateway: g, route: route, scopes: scopes, revision: g.settingsRevision, invalid: r.invalid}
	if r.Retry != nil || r.SessionPersistence != nil { //nolint:staticcheck // deprecated, but routes can still have it
		a.invalidate(unsupportedf("retry and sessionPersistence are not supported: remove them"))
	}

	forward := forwarding{timeouts: ptr.Deref(r.Timeouts, gatewayv1.HTTPRouteTimeouts{})}
	var stepsBefore, stepsAfter []fields
	// An Ingress in the mode for ingress-nginx adds steps and settings from its annotations.
	if nginxPath := r.nginx; nginxPath != nil {
		forward = nginxPath.ingress.forwarding()
		a.redirect = nginxPath.redirect
		stepsBefore = nginxPath.stepsBefore(a, servesACMEChallenge(r.Matches))
		stepsAfter = nginxPath.stepsAfter(a)
	}

	const noBackendPlace = "" // the filters are those of the rule itself
	a.Use = slices.Concat(stepsBefore, a.translateFilters(noBackendPlace, r.Filters, &forward), stepsAfter)
	a.setDestination(r.BackendRefs, forward)

	hasMiddleware := a.middlewareNames != nil
	forwardsNothing := a.Service == "" && a.Split == nil
	if forwardsNothing {
		a.pathRewrite = nil
		a.isStub = !hasMiddleware && a.redirect == nil
	}

	// Public declares that the route needs no access check. That holds for a rule without a Middleware that is only a
	// redirect or an error, or that serves ACME challenges.
	if !hasMiddleware && (forwardsNothing || servesACMEChallenge(r.Matches)) {
		a.Public = true
	}

	// If DGate has rejected a resource that the route needs, the action is invalid.
	rejected := g.earlierRejection(a.neededResources...)
	a.invalidate(rejected)
	a.referenceProblem = cmp.Or(a.referenceProblem, rejected.withReason(invalidMiddleware))
	return a
}

// setDestination translates the backends of a rule, and decides what responds once the steps in a.Use have run: the
// redirect, a split between backends, a single backend, or an error.
func (a *action) setDestination(refs []gatewayv1.HTTPBackendRef, forward forwarding) {
	weighted := a.weightedBackends(refs, forward)
	switch {
	case a.redirect != nil:
		// The redirect comes last, because it would otherwise skip an access check or a header in a later filter.
		a.Use = append(a.Use, a.redirect)
	case len(weighted) > 1:
		a.Split = weighted
	case len(weighted) == 1:
		a.Service = weighted[0].Service
		a.Use = append(a.Use, weighted[0].Use...)
	case a.middlewareNames == nil || len(refs) > 0:
		// No backend takes requests. That is an error, unless the rule lists none and leaves the response to a
		// Middleware.
		a.Use = append(a.Use, errorStep(http.StatusInternalServerError))
	}
}

const acmeChallengePath = "/.well-known/acme-challenge/"

// servesACMEChallenge reports whether a rule serves only ACME's HTTP challenges, which RFC 8555 requires to be public.
// cert-manager creates such rules without a Middleware, and its renewals would fail under the safe defaults.
func servesACMEChallenge(matches []gatewayv1.HTTPRouteMatch) bool {
	if len(matches) != 1 || matches[0].Path == nil {
		return false
	}
	path := matches[0].Path
	isLiteral := stringOr(path.Type, "") != "RegularExpression"
	return isLiteral && strings.HasPrefix(stringOr(path.Value, ""), acmeChallengePath)
}

// invalidate makes the action invalid, unless p is nil. The first problem is kept.
func (a *action) invalidate(p *problem) { a.invalid = cmp.Or(a.invalid, p) }

// weightedBackends translates the backends of a rule that have a positive weight. One that does not resolve responds
// with 500 to its part of the requests.
func (a *action) weightedBackends(refs []gatewayv1.HTTPBackendRef, ruleForwarding forwarding) (weighted []share) {
	for i, ref := range refs {
		backend := share{Weight: ptr.Deref(ref.Weight, 1)}
		backendForwarding := ruleForwarding
		if ref.Filters != nil {
			backendForwarding.headers = slices.Clone(backendForwarding.headers)
			backend.Use = a.translateFilters(fmt.Sprintf("backendRefs[%d].", i), ref.Filters, &backendForwarding)
		}

		backend.Service = a.resolveService(ref.BackendObjectReference, backendForwarding)
		if backend.Service == "" {
			backend.Use = append(backend.Use, errorStep(http.StatusInternalServerError))
		} else {
			// resolveService has just appended the DGate service, whose Source is the Kubernetes Service.
			a.backends = append(a.backends, a.neededResources[len(a.neededResources)-1].Source)
		}

		if backend.Weight > 0 {
			weighted = append(weighted, backend)
		}
	}
	return weighted
}

// resolveService returns the name of the DGate service for a backend, and adds that service to a.neededResources, last.
// If the reference does not resolve, it records that and returns "".
func (a *action) resolveService(ref gatewayv1.BackendObjectReference, f forwarding) string {
	needs, unresolved := a.gateway.serviceResources(a.route, ref, f)
	if unresolved != nil {
		a.unresolved = cmp.Or(a.unresolved, unresolved)
		return ""
	}
	a.neededResources = append(a.neededResources, needs...)
	return needs[len(needs)-1].Name
}
