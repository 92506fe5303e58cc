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
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
)

// identityWarnings reports the steps whose use of an identity header has no effect. An identity header, such as X-User,
// tells the upstream who the client is. A draft is a namespace as it will be after the changes.
func (c *checker) identityWarnings() {
	if len(c.errs) > 0 {
		return
	}

	for _, d := range c.exposure.changedDrafts() {
		c.warnOfRemovedHeaders(d)
		c.warnOfReplacedHeaders(d)
	}
}

// warnOfRemovedHeaders reports, for each identity header, one route whose steps read the client's value, which is
// removed. The change must concern the route, or make the header an identity header.
func (c *checker) warnOfRemovedHeaders(d *namespaceDraft) {
	added := maps.Clone(d.headersOfChanges())
	maps.DeleteFunc(added, func(header string, _ bool) bool { return d.hadIdentityHeader(header) })

	names := d.affectedRouteNames()
	if len(added) > 0 {
		names = d.routeNames(func(*resource.Route) bool { return true }) // all routes
	}

	reported := map[string]bool{}
	for _, route := range d.expandSplits(names) {
		for _, header := range d.traits.clientHeadersRead(route) {
			isConcerned := added[header] || (d.affects(route) && d.isIdentityHeader(header))
			if isConcerned && !reported[header] {
				reported[header] = true
				c.warn(lint.RemovedHeader.At(route.Resource.Key(), "use",
					"route %s: a step reads %s, which is removed from requests, because a service or a step of the "+
						"namespace sets it from credentials", route.Resource.Name, header))
			}
		}
	}
}

// clientHeadersRead returns the request headers that the steps of a route read, except those that a step sets or
// removes.
func (c traitCache) clientHeadersRead(route *router.Route) (names []string) {
	for _, step := range route.Steps {
		names = slices.Concat(
			names, when.Reads(step.When).Headers, c.traitsOf(asRouterGuard(step)).PlaceholderReads.Headers,
		)
	}
	return slices.DeleteFunc(names, func(name string) bool { return !c.forwardsHeader(route, name) })
}

// forwardsHeader reports whether a client's value of a header may pass the steps of a route.
func (c traitCache) forwardsHeader(route *router.Route, header string) bool {
	if c.deniesAllRequests(route) || slices.Contains(headersSetBySteps(route), header) {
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

// warnOfReplacedHeaders reports, for each service, the first step of an affected route that sets a header which the
// service's identityHeaders then replace.
func (c *checker) warnOfReplacedHeaders(d *namespaceDraft) {
	routesByService := map[string][]*router.Route{}
	for _, route := range d.expandSplits(d.affectedRouteNames()) {
		routesByService[route.Resource.Service] = append(routesByService[route.Resource.Service], route)
	}

	for _, name := range slices.Sorted(maps.Keys(routesByService)) {
		if serviceHeaders := resource.IdentityHeadersOf(d.serviceAfter(name)); serviceHeaders != nil {
			c.warnOfFirstReplacedHeader(routesByService[name], serviceHeaders)
		}
	}
}

// warnOfFirstReplacedHeader is warnOfReplacedHeaders for the routes of one service. A step that authenticates clients
// is exempt.
func (c *checker) warnOfFirstReplacedHeader(routes []*router.Route, serviceHeaders map[string]resource.IdentityHeader) {
	for _, route := range routes {
		for _, step := range route.Steps {
			traits := c.exposure.traitsOf(asRouterGuard(step))
			for _, header := range traits.IdentityHeaders {
				isReplaced := serviceHeaders[http.CanonicalHeaderKey(header)].Claim != ""
				if isReplaced && !traits.IdentifiesClients {
					c.warn(lint.ReplacedIdentity.At(route.Resource.Key(), "use",
						"route %s: identityHeaders of service %s replaces the %s that the step %s sets: remove one",
						route.Resource.Name, route.Resource.Service, header, step.Policy))
					return
				}
			}
		}
	}
}
