package check

import (
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// identityWarnings checks the identity headers of the services that change, or whose routes do. An identity header,
// such as X-User, tells the upstream who the client is. A draft is a namespace as it will be after the changes.
func (c *checker) identityWarnings() {
	if len(c.errs) > 0 {
		return
	}

	for _, d := range c.exposure.changedDrafts() {
		trusted := c.trustedHeadersOf(d)
		c.warnOfSharedUpstreams(d, trusted)
		c.warnOfRemovedHeaders(d, trusted)
		routes := d.routesOfAffectedServices()
		for _, name := range slices.Sorted(maps.Keys(routes)) {
			if service := d.serviceAfter(name); service != nil {
				c.warnOfForgeableHeaders(d, service, routes[name], trusted.reserved)
				c.warnOfReplacedHeaders(d, service, routes[name])
			}
		}
	}
}

// routesOfAffectedServices returns, by service name, all routes of each service that has a route which the changes
// affect. The affected routes come first, sorted by name. The unaffected ones are left out if no step sets an identity
// header, because no warning is about them.
func (d *namespaceDraft) routesOfAffectedServices() map[string][]*router.Route {
	routes := map[string][]*router.Route{}
	setsIdentityHeaders := false
	for _, route := range d.expandSplits(d.affectedRouteNames()) {
		if route.Resource.Service != "" {
			routes[route.Resource.Service] = append(routes[route.Resource.Service], route)
			// Protections has the guards, followed by the identity headers that steps set.
			setsIdentityHeaders = setsIdentityHeaders || len(route.Protections) > len(route.Guards)
		}
	}

	if d.before == nil || len(routes) == 0 {
		return routes
	}
	if !setsIdentityHeaders && !d.before.Router.SetsIdentityHeaders() {
		return routes
	}

	// Add the unaffected routes of those services. d.before is the stored namespace.
	for _, stored := range d.before.Routes {
		for _, route := range stored.ServingRoutes() {
			if routesOfService := routes[route.Resource.Service]; routesOfService != nil && !d.affects(stored.Route) {
				routes[route.Resource.Service] = append(routesOfService, route)
			}
		}
	}
	return routes
}

// affects reports whether a route, or the steps that it inherits, change.
func (d *namespaceDraft) affects(route *router.Route) bool {
	_, changed := d.routes[route.Resource.Name]
	return changed || d.inheritsChange(route.Resource)
}

// preferredRouteForWarning returns the one of two routes that a warning should name: an affected one, and otherwise the
// first by name. a may be nil.
func (d *namespaceDraft) preferredRouteForWarning(a, b *router.Route) *router.Route {
	switch {
	case a == nil, d.affects(b) && !d.affects(a):
		return b
	case d.affects(a) == d.affects(b) && b.Resource.Name < a.Resource.Name:
		return b
	}
	return a
}

// identityHeaderSetters returns the headers that a service has reason to trust, but that its new identityHeaders do not
// replace. It has such a reason if a step sets the header from credentials: the value is then one of routes that has
// such a step. The value is nil if the header was only in the service's identityHeaders before the change.
func (d *namespaceDraft) identityHeaderSetters(
	service *resource.Service, routes []*router.Route,
) map[string]*router.Route {
	setters := map[string]*router.Route{}
	if d.before != nil && d.before.Services[service.Name] != nil {
		for header := range d.before.Services[service.Name].IdentityHeaders {
			setters[header] = nil
		}
	}

	for _, route := range routes {
		for _, g := range route.Protections[len(route.Guards):] { // the identity headers that steps set
			setters[g.Header()] = d.preferredRouteForWarning(setters[g.Header()], route)
		}
	}

	// The service replaces the headers in its new identityHeaders, so clients cannot forge them.
	for header := range resource.IdentityHeadersOf(service) {
		delete(setters, header)
	}
	return setters
}

// warnOfForgeableHeaders reports the headers that a service has reason to trust, and that clients can send on some of
// its routes. reserved has the headers that strictGuards removes.
func (c *checker) warnOfForgeableHeaders(
	draft *namespaceDraft, service *resource.Service, routes []*router.Route, reserved map[string]bool,
) {
	setters := draft.identityHeaderSetters(service, routes)
	forgeableCount := 0
	for _, header := range slices.Sorted(maps.Keys(setters)) {
		forgeableOn := draft.routeForwardingHeader(routes, header)
		if forgeableOn == nil || reserved[header] {
			continue
		}

		if setter := setters[header]; setter == nil {
			c.warn(lint.ForgeableIdentity.At(
				service.Key(),
				"identityHeaders",
				"service %s: clients can now send %s on route %s: keep it in identityHeaders while the upstream trusts it",
				service.Name,
				header,
				forgeableOn.Resource.Name,
			))
		} else if draft.affects(setter) || draft.affects(forgeableOn) {
			finding := lint.ForgeableIdentity.At(service.Key(), "identityHeaders",
				"service %s: route %s sets %s from credentials, but route %s lets clients send it: "+
					"add it to identityHeaders of the service, or remove it on that route",
				service.Name, setter.Resource.Name, header, forgeableOn.Resource.Name)
			finding.Remedy = "add it to identityHeaders of the service, or remove it on that route"
			c.warn(finding)
		}

		forgeableCount++
		if forgeableCount == maxListedWarnings { // the limit keeps the work linear
			return
		}
	}
}

// routeForwardingHeader returns the route that a warning should name among those that let clients send a header, or
// nil.
func (d *namespaceDraft) routeForwardingHeader(routes []*router.Route, header string) *router.Route {
	var preferred *router.Route
	for _, route := range routes {
		if d.traits.forwardsHeader(route, header) {
			preferred = d.preferredRouteForWarning(preferred, route)
		}
	}
	return preferred
}

// forwardsHeader reports whether a client's value of a header may pass the steps of a route.
func (c traitCache) forwardsHeader(route *router.Route, header string) bool {
	if c.deniesAllRequests(route) ||
		slices.ContainsFunc(route.Protections, func(g router.Guard) bool { return g.Header() == header }) {
		return false
	}

	matches := func(pattern string) bool {
		matched, _ := path.Match(strings.ToLower(pattern), strings.ToLower(header)) // a bad pattern matches nothing
		return matched
	}
	return !slices.ContainsFunc(route.Steps, func(step resource.Step) bool {
		return step.When == "" && slices.ContainsFunc(c.traitsOf(asRouterGuard(step)).RemovedHeaders, matches)
	})
}

// warnOfReplacedHeaders reports the first step that sets a header which the identityHeaders of its service then
// replace. A step that authenticates clients is exempt.
func (c *checker) warnOfReplacedHeaders(d *namespaceDraft, service *resource.Service, routes []*router.Route) {
	serviceHeaders := resource.IdentityHeadersOf(service)
	for _, route := range routes {
		if serviceHeaders == nil || !d.affects(route) {
			continue
		}
		for _, step := range route.Steps {
			traits := d.traits.traitsOf(asRouterGuard(step))
			for _, header := range traits.IdentityHeaders {
				isReplaced := serviceHeaders[http.CanonicalHeaderKey(header)].Claim != ""
				if isReplaced && !traits.IdentifiesClients {
					c.warn(lint.ReplacedIdentity.At(route.Resource.Key(), "use",
						"route %s: identityHeaders of service %s replaces the %s that the step %s sets: remove one",
						route.Resource.Name, service.Name, header, step.Policy))
					return
				}
			}
		}
	}
}

// serviceSetsHeader reports whether a header is in the identityHeaders of the service of a draft's route.
func (e *exposure) serviceSetsHeader(route *router.Route, header string) bool {
	service := e.draftOf(route.Resource.Namespace).serviceAfter(route.Resource.Service)
	return resource.IdentityHeadersOf(service)[header].Claim != ""
}
