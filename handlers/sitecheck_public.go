package handlers

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/dgate-io/caddy-dgate/handlers/internal/site"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// findRoutesSkippingProxyRules finds the public routes that skip an access rule: without dgate, their requests would
// reach the same service through a reverse_proxy that has such a rule. That happens when a new handle block for dgate
// takes the requests from a block with a login.
func (c *siteCheck) findRoutesSkippingProxyRules() []siteFinding {
	var found []siteFinding
	for _, namespace := range slices.Sorted(maps.Keys(c.table.Namespaces)) {
		ns := c.table.Namespaces[namespace]
		eachRoute(ns, func(route *gateway.Route) {
			if route.Service == nil || !isPublic(ns, route) {
				return
			}

			bypassedSite, rule := c.findSkippedRule(route)
			if bypassedSite == nil {
				return
			}

			found = append(found, siteFinding{
				rule: lint.RuleAfterDGate,
				message: fmt.Sprintf(
					"on the site %s, the reverse_proxy to service %s has %s, but dgate serves a public route without it: "+
						"give dgate the same rule. If the route is meant to be open, exclude its paths from that proxy",
					bypassedSite.Name,
					route.Resource.Service,
					rule,
				),
				namespaces: []string{namespace},
				route:      route.Resource.Name,
			})
		})
	}
	return found
}

// findSkippedRule returns a site on which a route avoids the access rule of a proxy to its service, and that rule. The
// site is nil if there is none.
func (c *siteCheck) findSkippedRule(route *gateway.Route) (_ *site.Site, rule string) {
	for _, target := range route.Service.URLTargets() {
		address := comparableAddress(target.Dial)

		for _, s := range c.proxySites[address] {
			for _, arrived := range c.arrivalsOfRoute(s, route) {
				// A higher level is a stricter rule.
				if proxy := accessToProxy(s, arrived.sample, address); proxy.Level > arrived.access.Level {
					return s, proxy.Rule
				}
			}
		}
	}
	return nil, ""
}

// arrivalsOfRoute returns the sample requests that reach a route through a site, each with the access rule that it has
// passed.
func (c *siteCheck) arrivalsOfRoute(s *site.Site, route *gateway.Route) []arrival {
	if !c.hasDGateHandler[s] {
		return nil
	}

	var all []arrival
	for _, host := range s.SampleHosts {
		// The last argument takes the sample paths from the same site.
		for _, a := range arrivalsFor(route, s, host, s) {
			if servesHost(route, host) && slices.Contains(c.namespacesOf(a.gateway, host), route.Resource.Namespace) {
				all = append(all, a)
			}
		}
	}
	return all
}

// accessToProxy returns the access rule that a sample request would pass on its way to a proxy that dials address, if
// the site had no dgate. It returns the zero value if no such proxy is reached.
func accessToProxy(s *site.Site, sample site.Sample, address string) site.Access {
	sample.WithoutGateway = true
	stops := s.TraceSample(sample)

	// If there are several such proxies, a client can choose the weakest rule.
	var all []site.Access
	for i, stop := range stops {
		if isProxyTo(stop, address) {
			all = append(all, site.AccessTo(stops[:i+1]))
		}
	}
	if all == nil {
		return site.Access{}
	}
	return slices.MinFunc(all, func(a, b site.Access) int { return cmp.Compare(a.Level, b.Level) })
}
