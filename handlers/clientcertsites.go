package handlers

import (
	"slices"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/site"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// GatewaySites knows which sites of a configuration have the option client_certificates.
type GatewaySites struct {
	servers []*caddyhttp.Server // those that have a [Gateway]
	anyAsks bool
}

// Add notes a handler that is being provisioned with ctx.
func (s *GatewaySites) Add(ctx caddy.Context, h *Gateway) {
	s.anyAsks = s.anyAsks || h.ClientCertificates
	if server, ok := ctx.Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server); ok && !slices.Contains(s.servers, server) {
		s.servers = append(s.servers, server)
	}
}

// LackClientCertificates reports whether a host of a domain is served, but by no site with client_certificates. all has
// the domain and its rivals. The configuration must have started.
func (s *GatewaySites) LackClientCertificates(domain *router.Domain, all *router.Domains) bool {
	if !s.anyAsks {
		return len(s.servers) > 0 // a node without sites serves no domain
	}

	return slices.ContainsFunc(s.sampleHosts(domain, all), func(host string) bool {
		serving := s.httpsHandlersFor(host, domain.Resource.Ports)
		return serving != nil && !slices.ContainsFunc(serving, func(h *Gateway) bool { return h.ClientCertificates })
	})
}

// sampleHosts returns a host for each pattern of a domain, and those of its hosts that a site names.
func (s *GatewaySites) sampleHosts(domain *router.Domain, all *router.Domains) (hosts []string) {
	for _, pattern := range domain.Patterns {
		if pattern.Form == resource.HostExact {
			hosts = append(hosts, pattern.Text)
		}
		if pattern.Form == resource.HostSuffix {
			hosts = append(hosts, "any-name"+pattern.Text)
		}
	}

	rivals := all.OnPort(domain.Resource.PortsOrZero()[0])
	for _, server := range s.servers {
		for _, host := range site.NamedHosts(server) {
			if found := rivals.Find(host); found != nil && found.Resource.Key() == domain.Resource.Key() {
				hosts = append(hosts, host)
			}
		}
	}
	return hosts
}

// httpsHandlersFor returns the handlers that get the HTTPS requests for a host of a domain with these ports.
func (s *GatewaySites) httpsHandlersFor(host string, ports []int) (found []*Gateway) {
	byPort := len(ports) > 0
	for _, server := range s.servers {
		if len(server.TLSConnPolicies) == 0 || (byPort && !listensOnAny(server, ports)) {
			continue
		}
		for _, handler := range site.HandlersForHost(server, host) {
			if h, ok := handler.(*Gateway); ok && h.ByPort == byPort {
				found = append(found, h)
			}
		}
	}
	return found
}

func listensOnAny(server *caddyhttp.Server, ports []int) bool {
	for _, listen := range server.Listen {
		address, err := caddy.ParseNetworkAddress(listen)
		isInRange := func(port int) bool { return address.StartPort <= uint(port) && uint(port) <= address.EndPort }
		if err == nil && slices.ContainsFunc(ports, isInRange) {
			return true
		}
	}
	return false
}
