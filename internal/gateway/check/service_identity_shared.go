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

// applications says which identity headers the upstreams of a namespace trust. A service lists them, but its upstream
// trusts them through every service that leads there.
type applications struct {
	services  map[string]*resource.Service // the changed ones, nil if deleted; see service
	stored    *gateway.Table
	namespace string
	changed   map[string]bool              // the services that are put or deleted
	trusted   map[string]map[string]string // by address and header: a service that lists it, or did before the change
	reserved  map[string]bool              // the headers that strictGuards removes
}

func (c *checker) applicationsOf(d *draft) applications {
	a := applications{
		services: map[string]*resource.Service{}, changed: map[string]bool{},
		stored: c.table, namespace: d.res.Name,
		trusted: map[string]map[string]string{}, reserved: map[string]bool{},
	}
	for _, ch := range c.changes {
		if key := ch.Target(); key.Kind == "service" && key.Namespace == d.res.Name {
			after, _ := ch.Object.(*resource.Service)
			if after == nil || slices.Equal(addressesOf(after), addressesOf(a.service(key.Name))) {
				a.trust(a.service(key.Name))
			}
			a.services[key.Name], a.changed[key.Name] = after, true
		}
	}
	all := slices.Collect(maps.Values(a.services))
	if d.base != nil {
		for name, s := range d.base.Services {
			if s.IdentityHeaders != nil && !a.changed[name] {
				all = append(all, s.Resource)
			}
		}
	}
	for _, s := range all {
		for header := range a.trust(s) {
			a.reserved[header] = d.res.StrictGuards
		}
	}
	return a
}

// service returns a service as the change leaves it, or nil.
func (a applications) service(name string) *resource.Service {
	if stored, err := a.stored.Service(a.namespace, name); err == nil && !a.changed[name] {
		return stored.Resource
	}
	return a.services[name]
}

// trust records and returns the identity headers of a service, which may be nil.
func (a applications) trust(s *resource.Service) map[string]resource.IdentityHeader {
	headers := resource.IdentityHeadersOf(s)
	if headers == nil {
		return nil
	}
	for _, address := range addressesOf(s) {
		if a.trusted[address] == nil {
			a.trusted[address] = map[string]string{}
		}
		for header := range headers {
			a.trusted[address][header] = max(a.trusted[address][header], s.Name)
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
		if socket := resource.SocketOf(text); socket != "" {
			addresses = append(addresses, socket)
		} else if u, err := url.Parse(text); err == nil { // validation reports the error
			port := cmp.Or(u.Port(), map[string]string{"https": "443"}[u.Scheme], "80")
			addresses = append(addresses, net.JoinHostPort(strings.ToLower(u.Hostname()), port))
		}
	}
	return addresses
}

// forgeableElsewhere reports the routes that pass a client's value of another service's identity header, if that
// service has the same upstream, or was the route's until now. It names one route of each service.
func (c *checker) forgeableElsewhere(d *draft, a applications) {
	if len(a.trusted) == 0 {
		return
	}
	reported := map[string]bool{}
	names := d.affected()
	if len(a.changed) > 0 {
		names = d.names(func(*resource.Route) bool { return true })
	}
	for _, p := range d.expandSplits(names) {
		if reported[p.Resource.Service] || len(reported) == maxOpenings {
			continue
		}
		header, owner := a.forgeable(d, p)
		if header == "" {
			continue
		}
		service := a.service(p.Resource.Service)
		fix := "add it to identityHeaders of service " + service.Name
		if _, stillListed := a.reserved[header]; stillListed {
			fix += ", or set strictGuards on namespace " + d.res.Name
		}
		reported[service.Name] = true
		c.warn(lint.ForgeableIdentity.At(service.Key(), "identityHeaders",
			"service %s: clients can send %s on route %s, and its upstream may trust that header from service %s: %s",
			service.Name, header, p.Resource.Name, owner, fix))
	}
}

// forgeable returns such a header of a route and the service that lists it, if the change concerns either of them.
func (a applications) forgeable(d *draft, p *router.Route) (header, owner string) {
	service := a.service(p.Resource.Service)
	owners := map[string]string{}
	if service == nil {
		return "", ""
	}
	for _, address := range addressesOf(service) {
		maps.Copy(owners, a.trusted[address])
	}
	if stored := d.storedCounterpart(p); stored != nil && stored.Resource.Service != service.Name {
		if previous := d.base.Services[stored.Resource.Service]; previous != nil {
			for header := range previous.IdentityHeaders {
				owners[header] = previous.Resource.Name
			}
		}
	}
	for _, header := range slices.Sorted(maps.Keys(owners)) {
		owner := owners[header]
		concerned := d.affects(p) || a.changed[owner] || a.changed[service.Name]
		if !concerned || owner == service.Name || a.reserved[header] { // forgeableHeaders covers a service's own
			continue
		}
		if resource.IdentityHeadersOf(service)[header].Claim == "" && d.classes.forwards(p, header) {
			return header, owner
		}
	}
	return "", ""
}

// removedHeaders reports, for each header that strictGuards removes, one route whose steps read it.
func (c *checker) removedHeaders(d *draft, a applications) {
	if !d.res.StrictGuards || len(a.reserved) == 0 {
		return
	}
	changed := map[string]resource.IdentityHeader{}
	reported := map[string]bool{}
	for _, s := range d.services {
		maps.Copy(changed, resource.IdentityHeadersOf(s))
	}
	names := d.affected()
	if len(changed) > 0 {
		names = d.names(func(*resource.Route) bool { return true })
	}
	for _, name := range names {
		p := d.route(name)
		if p == nil {
			continue
		}
		for _, header := range d.classes.clientHeaders(p) {
			concerned := d.affects(p) || changed[header].Claim != ""
			if concerned && a.reserved[header] && !reported[header] {
				reported[header] = true
				c.warn(lint.RemovedHeader.At(
					p.Resource.Key(),
					"use",
					"route %s: a step reads %s, which strictGuards removes because a service lists it in identityHeaders",
					name,
					header,
				))
			}
		}
	}
}

// clientHeaders returns the request headers that the steps of a route read, except those that a step sets from
// credentials.
func (c classes) clientHeaders(p *router.Route) (names []string) {
	for _, step := range p.Steps {
		names = slices.Concat(names, when.Reads(step.When).Headers, c.traitsOf(asGuard(step)).Reads.Headers)
	}
	return slices.DeleteFunc(names, func(name string) bool { return !c.forwards(p, name) })
}
