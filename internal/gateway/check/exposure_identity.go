package check

import (
	"cmp"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"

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
			add(name, slices.Collect(maps.Keys(stored.IdentityHeaders)))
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
// namespace can send such a header. The first call reads all routes.
func (d *namespaceDraft) isIdentityHeader(header string) bool {
	if d.identityHeaders == nil {
		d.identityHeaders = d.identityHeadersOfChanges()
		if d.before != nil {
			d.addUnchangedIdentityHeaders(d.identityHeaders)
		}
	}
	return d.identityHeaders[header]
}

// identityHeadersOfChanges returns the identity headers of the changed services and the affected routes.
func (d *namespaceDraft) identityHeadersOfChanges() map[string]bool {
	headers := map[string]bool{}
	for _, service := range d.changedServices {
		for header := range resource.IdentityHeadersOf(service) {
			headers[header] = true
		}
	}
	for _, route := range d.expandSplits(d.affectedRouteNames()) {
		for _, header := range headersSetBySteps(route) {
			headers[header] = true
		}
	}
	return headers
}

// addUnchangedIdentityHeaders adds the identity headers of the stored services and routes that stay as they are.
func (d *namespaceDraft) addUnchangedIdentityHeaders(headers map[string]bool) {
	for name, stored := range d.before.Services {
		if d.changedServices[name] == nil && !d.deletedServices[name] {
			for header := range stored.IdentityHeaders {
				headers[header] = true
			}
		}
	}
	for _, stored := range d.before.Routes {
		if !d.affects(stored.Route) {
			for _, header := range headersSetBySteps(stored.Route) {
				headers[header] = true
			}
		}
	}
}

// addedIdentityHeaders returns the headers that the change turns into identity headers.
func (d *namespaceDraft) addedIdentityHeaders() map[string]bool {
	added := d.identityHeadersOfChanges()
	if len(added) == 0 || d.before == nil {
		return added
	}

	unchanged := &namespaceDraft{before: d.before}
	maps.DeleteFunc(added, func(header string, _ bool) bool { return unchanged.isIdentityHeader(header) })
	return added
}

// headersSetBySteps returns the headers that the steps of a route set from credentials.
func headersSetBySteps(route *router.Route) (headers []string) {
	for _, g := range route.Protections[len(route.Guards):] { // Protections begins with the guards
		headers = append(headers, g.Header())
	}
	return headers
}
