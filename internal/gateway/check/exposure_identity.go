package check

import (
	"cmp"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// checkReleasedHeaders records an opening for each identity header that nothing in the namespace sets after the change.
// Clients can then send it, while the upstream that got it may still trust it.
func (e *exposure) checkReleasedHeaders(d *namespaceDraft) {
	receivers := d.receiversOfChangedHeaders()
	for _, header := range slices.Sorted(maps.Keys(receivers)) {
		if d.isIdentityHeader(header) || !e.searchBudget.Spend(len(d.before.Routes)) {
			continue
		}

		route := d.routeForwardingHeader(header, receivers[header])
		isReported := func(o opening) bool { return o.to.Resource.Key() == route.Resource.Key() }
		if route != nil && !slices.ContainsFunc(e.openings, isReported) {
			var lost loss
			lost.add(lint.GuardRemoved, "use", "no longer requires a verified "+header, false /* certainGuard */)
			e.recordRouteOpening(lost, route)
		}
	}
}

// receiversOfChangedHeaders returns the stored services, by name, that get each identity header from a service or a
// route that the change concerns.
func (d *namespaceDraft) receiversOfChangedHeaders() map[string]map[string]*resource.Service {
	receivers := map[string]map[string]*resource.Service{}
	add := func(serviceName string, headers []string) {
		stored := d.before.Services[serviceName]
		if stored == nil {
			return
		}
		for _, header := range headers {
			if receivers[header] == nil {
				receivers[header] = map[string]*resource.Service{}
			}
			receivers[header][serviceName] = stored.Resource
		}
	}

	for name, stored := range d.before.Services {
		if d.changedServices[name] != nil || d.deletedServices[name] {
			add(name, headersSetByService(stored.Resource))
		}
	}
	for _, name := range d.affectedRouteNames() {
		for _, route := range d.routeBefore(name).ServingRoutes() {
			add(route.Resource.Service, headersSetBySteps(route))
		}
	}
	return receivers
}

// routeForwardingHeader returns a route that passes a client's header to the upstream of one of the receivers, or nil.
// It prefers the routes that the change affects.
func (d *namespaceDraft) routeForwardingHeader(header string, receivers map[string]*resource.Service) *router.Route {
	leadsToReceiver := func(route *router.Route) bool {
		service := d.serviceAfter(route.Resource.Service)
		for _, receiver := range receivers {
			if service != nil && (service.Name == receiver.Name || shareAddress(service, receiver)) {
				return true
			}
		}
		return false
	}

	all := d.routeNames(func(*resource.Route) bool { return true })
	for _, route := range d.expandSplits(slices.Concat(d.affectedRouteNames(), all)) {
		if leadsToReceiver(route) && d.traits.forwardsHeader(route, header) {
			return route
		}
	}
	return nil
}

// shareAddress reports whether two services lead to the same server, whatever the paths of their URLs.
func shareAddress(a, b *resource.Service) bool {
	addresses := addressesOf(a)
	return slices.ContainsFunc(addressesOf(b), func(address string) bool { return slices.Contains(addresses, address) })
}

// addressesOf returns the hosts and ports of a service.
func addressesOf(s *resource.Service) (addresses []string) {
	if s.Instances != "" {
		return []string{"instances " + s.Instances}
	}
	for _, text := range s.URLs {
		if socket := resource.SocketPathOf(text); socket != "" {
			addresses = append(addresses, socket)
		} else if u, err := url.Parse(text); err == nil { // validation reports the error
			defaultPort := "80"
			if u.Scheme == "https" {
				defaultPort = "443"
			}
			port := cmp.Or(u.Port(), defaultPort)
			addresses = append(addresses, net.JoinHostPort(strings.ToLower(u.Hostname()), port))
		}
	}
	return addresses
}

// isIdentityHeader reports whether a service or a step of the draft sets a header from credentials. No client of the
// namespace can send such a header.
func (d *namespaceDraft) isIdentityHeader(header string) bool {
	if d.headersOfChanges()[header] {
		return true
	}
	return d.hadIdentityHeader(header) && d.headersOfUnchanged()[header]
}

// hadIdentityHeader is like isIdentityHeader, before the change.
func (d *namespaceDraft) hadIdentityHeader(header string) bool {
	return d.before != nil && d.before.ReservesHeader(header)
}

// headersOfChanges returns the identity headers of the changed services and the affected routes.
func (d *namespaceDraft) headersOfChanges() map[string]bool {
	if d.changedHeaders == nil {
		services := slices.Collect(maps.Values(d.changedServices))
		d.changedHeaders = identityHeadersOf(services, d.expandSplits(d.affectedRouteNames()))
	}
	return d.changedHeaders
}

// headersOfUnchanged returns the identity headers of the stored services and routes that stay as they are. The first
// call reads all of them.
func (d *namespaceDraft) headersOfUnchanged() map[string]bool {
	if d.unchangedHeaders != nil {
		return d.unchangedHeaders
	}

	var services []*resource.Service
	for name, stored := range d.before.Services {
		if d.changedServices[name] == nil && !d.deletedServices[name] {
			services = append(services, stored.Resource)
		}
	}
	var routes []*router.Route
	for _, stored := range d.before.Routes {
		if !d.affects(stored.Route) {
			routes = append(routes, stored.Route)
		}
	}

	d.unchangedHeaders = identityHeadersOf(services, routes)
	return d.unchangedHeaders
}

func identityHeadersOf(services []*resource.Service, routes []*router.Route) map[string]bool {
	headers := map[string]bool{}
	for _, service := range services {
		for _, header := range headersSetByService(service) {
			headers[header] = true
		}
	}
	for _, route := range routes {
		for _, header := range headersSetBySteps(route) {
			headers[header] = true
		}
	}
	return headers
}

// headersSetByService returns the identity headers that a service sets.
func headersSetByService(service *resource.Service) (headers []string) {
	for _, name := range gateway.IdentityHeadersOfService(service) {
		name = http.CanonicalHeaderKey(name)
		if gateway.CanReserveHeader(name) {
			headers = append(headers, name)
		}
	}
	return headers
}

// headersSetBySteps returns the identity headers that the steps of a route set.
func headersSetBySteps(route *router.Route) (headers []string) {
	for _, g := range route.Protections[len(route.Guards):] { // Protections begins with the guards
		if gateway.CanReserveHeader(g.Header()) {
			headers = append(headers, g.Header())
		}
	}
	return headers
}
