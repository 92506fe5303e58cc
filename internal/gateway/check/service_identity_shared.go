package check

import (
	"cmp"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
)

// trustedHeaders says which identity headers the upstreams of a namespace trust. These are the request headers in which
// a service passes on the client's identity. One service lists them, but its upstream trusts them through every service
// that leads there.
type trustedHeaders struct {
	services  map[string]*resource.Service // the changed ones, nil if deleted; see serviceAfter
	stored    *gateway.Table
	namespace string
	changed   map[string]bool              // the services that are put or deleted
	trusted   map[string]map[string]string // by address and header: a service that lists it, now or before
	reserved  map[string]bool              // has each header that a service lists; true if strictGuards removes it
}

// trustedHeadersOf collects the identity headers that the services of a namespace list, by the address of their
// upstream.
func (c *checker) trustedHeadersOf(draft *namespaceDraft) trustedHeaders {
	headers := trustedHeaders{
		services:  map[string]*resource.Service{},
		stored:    c.table,
		namespace: draft.namespaceAfter.Name,
		changed:   map[string]bool{},
		trusted:   map[string]map[string]string{},
		reserved:  map[string]bool{},
	}

	for _, ch := range c.changes {
		if key := ch.TargetKey(); key.Kind == "service" && key.Namespace == headers.namespace {
			after, _ := ch.Object.(*resource.Service) // nil for a deletion
			headers.recordChange(key.Name, after)
		}
	}

	all := slices.Collect(maps.Values(headers.services))
	if draft.before != nil {
		for name, s := range draft.before.Services {
			if s.IdentityHeaders != nil && !headers.changed[name] {
				all = append(all, s.Resource)
			}
		}
	}

	for _, s := range all {
		for header := range headers.addHeadersOf(s) {
			headers.reserved[header] = draft.namespaceAfter.StrictGuards
		}
	}
	return headers
}

// recordChange records the new version of a service, which is nil if it is deleted. The upstream may still trust the
// headers of the old version, so these are added too, unless the service moves elsewhere.
func (th trustedHeaders) recordChange(name string, after *resource.Service) {
	before := th.serviceAfter(name) // this change is not recorded yet
	if after == nil || slices.Equal(addressesOf(after), addressesOf(before)) {
		th.addHeadersOf(before)
	}
	th.services[name] = after
	th.changed[name] = true
}

// serviceAfter returns a service as the change leaves it, or nil.
func (th trustedHeaders) serviceAfter(name string) *resource.Service {
	if stored, err := th.stored.Service(th.namespace, name); err == nil && !th.changed[name] {
		return stored.Resource
	}
	return th.services[name]
}

// addHeadersOf records and returns the identity headers of a service, which may be nil.
func (th trustedHeaders) addHeadersOf(s *resource.Service) map[string]resource.IdentityHeader {
	headers := resource.IdentityHeadersOf(s)
	if headers == nil {
		return nil
	}

	for _, address := range addressesOf(s) {
		if th.trusted[address] == nil {
			th.trusted[address] = map[string]string{}
		}
		for header := range headers {
			// Of several services, the last by name is kept, whatever the order of the calls.
			th.trusted[address][header] = max(th.trusted[address][header], s.Name)
		}
	}
	return headers
}

// addressesOf returns the hosts and ports of a service, which may be nil.
func addressesOf(s *resource.Service) (addresses []string) {
	if s == nil {
		return nil
	}

	if s.Instances != "" {
		return []string{"instances " + s.Namespace + "/" + s.Instances}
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

// warnOfSharedUpstreams reports the routes that pass on a client's value of another service's identity header, if that
// service has the same upstream, or was the route's service until now. It names one route of each service.
func (c *checker) warnOfSharedUpstreams(d *namespaceDraft, th trustedHeaders) {
	if len(th.trusted) == 0 {
		return
	}

	reported := map[string]bool{}
	names := d.affectedRouteNames()
	if len(th.changed) > 0 {
		names = d.routeNames(func(*resource.Route) bool { return true }) // all routes
	}

	for _, route := range d.expandSplits(names) {
		if reported[route.Resource.Service] || len(reported) == maxListedWarnings {
			continue
		}
		header, owner := th.forgeableHeader(d, route)
		if header == "" {
			continue
		}

		service := th.serviceAfter(route.Resource.Service)
		fix := "add it to identityHeaders of service " + service.Name
		if _, stillListed := th.reserved[header]; stillListed {
			fix += ", or set strictGuards on namespace " + d.namespaceAfter.Name
		}
		reported[service.Name] = true
		finding := lint.ForgeableIdentity.At(service.Key(), "identityHeaders",
			"service %s: clients can send %s on route %s, and its upstream may trust that header from service %s: %s",
			service.Name, header, route.Resource.Name, owner, fix)
		finding.Remedy = fix
		c.warn(finding)
	}
}

// forgeableHeader returns another service's identity header that clients can send on a route, and the service that
// lists it. It returns "" unless the change concerns the route or one of the two services.
func (th trustedHeaders) forgeableHeader(d *namespaceDraft, route *router.Route) (header, owner string) {
	service := th.serviceAfter(route.Resource.Service)
	if service == nil {
		return "", ""
	}

	owners := th.headerOwners(d, route, service)
	for _, header := range slices.Sorted(maps.Keys(owners)) {
		owner := owners[header]
		concerned := d.affects(route) || th.changed[owner] || th.changed[service.Name]
		// warnOfForgeableHeaders covers the headers of the route's own service.
		if !concerned || owner == service.Name || th.reserved[header] {
			continue
		}
		isListedByService := resource.IdentityHeadersOf(service)[header].Claim != ""
		if !isListedByService && d.traits.forwardsHeader(route, header) {
			return header, owner
		}
	}
	return "", ""
}

// headerOwners maps each header that the upstream of a route may trust to a service that lists it. service is the
// route's service. If the route moves there from another service, the headers of that one count too.
func (th trustedHeaders) headerOwners(
	d *namespaceDraft, route *router.Route, service *resource.Service,
) map[string]string {
	owners := map[string]string{}
	for _, address := range addressesOf(service) {
		maps.Copy(owners, th.trusted[address])
	}

	stored := d.storedCounterpart(route)
	if stored == nil || stored.Resource.Service == service.Name {
		return owners
	}
	if previous := d.before.Services[stored.Resource.Service]; previous != nil {
		for header := range previous.IdentityHeaders {
			owners[header] = previous.Resource.Name
		}
	}
	return owners
}

// warnOfRemovedHeaders reports, for each header that strictGuards removes, one route whose steps read it.
func (c *checker) warnOfRemovedHeaders(d *namespaceDraft, th trustedHeaders) {
	if !d.namespaceAfter.StrictGuards || len(th.reserved) == 0 {
		return
	}

	headersOfChangedServices := map[string]resource.IdentityHeader{}
	for _, s := range d.changedServices {
		maps.Copy(headersOfChangedServices, resource.IdentityHeadersOf(s))
	}

	names := d.affectedRouteNames()
	if len(headersOfChangedServices) > 0 {
		names = d.routeNames(func(*resource.Route) bool { return true }) // all routes
	}

	reported := map[string]bool{}
	for _, name := range names {
		route := d.routeAfter(name)
		if route == nil {
			continue
		}
		for _, header := range d.traits.clientHeadersRead(route) {
			concerned := d.affects(route) || headersOfChangedServices[header].Claim != ""
			if concerned && th.reserved[header] && !reported[header] {
				reported[header] = true
				c.warn(lint.RemovedHeader.At(
					route.Resource.Key(),
					"use",
					"route %s: a step reads %s, which strictGuards removes because a service lists it in identityHeaders",
					name,
					header,
				))
			}
		}
	}
}

// clientHeadersRead returns the request headers that the steps of a route read, except those that a step sets from
// credentials.
func (c traitCache) clientHeadersRead(route *router.Route) (names []string) {
	for _, step := range route.Steps {
		names = slices.Concat(
			names, when.Reads(step.When).Headers, c.traitsOf(asRouterGuard(step)).PlaceholderReads.Headers,
		)
	}
	return slices.DeleteFunc(names, func(name string) bool { return !c.forwardsHeader(route, name) })
}
