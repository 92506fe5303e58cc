package check

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// hostWarnings warns about each exact host of a changed route if requests for it do not reach the route's namespace. It
// says nothing if no domain claims the host and the namespace has no domains, because a site may then select the
// namespace. If domains change too, takenHostWarnings does this check instead.
func (c *checker) hostWarnings() {
	if c.changesDomains() {
		return
	}

	for _, ch := range c.changes {
		route, ok := ch.Object.(*resource.Route)
		if !ok || len(route.Hosts) == 0 || !c.isValid(route) {
			continue
		}
		for i, host := range route.HostPatterns() {
			if host.Form == resource.HostExact {
				c.warnOfUnservedHost(route, i, host.Text, ch.Confined)
			}
		}
	}
}

// warnOfUnservedHost is [checker.hostWarnings] for one host, which is the canonical form of route.Hosts[i]. A confined
// caller is limited to some namespaces, and must not learn of others.
func (c *checker) warnOfUnservedHost(route *resource.Route, i int, host string, confined bool) {
	domains := c.table.Domains
	serving := c.table.NamespaceOf(host, !c.options.NoDefaultNamespace)
	isServed := serving != nil && serving.Resource.Name == route.Namespace
	if isServed || isReachableOnPort(domains, host, route.Namespace) {
		return
	}

	field := fmt.Sprintf("hosts[%d]", i)
	domain := domains.Find(host)
	isClaimedByOther := domain != nil && serving != nil
	hasDomains := domains.NamespacesWithDomains[route.Namespace] || domains.NamespacesWithPorts[route.Namespace]
	switch {
	case isClaimedByOther && !confined:
		c.warn(lint.HostInOtherNamespace.At(
			route.Key(), field,
			"route %s: host %s belongs to namespace %s, by domain %s", route.Name, route.Hosts[i],
			serving.Resource.Name, domain.Resource.Name,
		))
	case isClaimedByOther || hasDomains:
		c.warn(lint.HostInOtherNamespace.At(
			route.Key(), field,
			"route %s: no domain of namespace %s matches host %s", route.Name, route.Namespace, route.Hosts[i],
		))
	}
}

func (c *checker) changesDomains() bool {
	return slices.ContainsFunc(c.changes, func(ch change.Change) bool { return ch.TargetKey().Kind == "domain" })
}

// domainsAfter returns the domains as the changes leave them.
func (c *checker) domainsAfter() *router.Domains {
	all := map[resource.Key]*router.Domain{}
	for _, d := range slices.Concat(c.table.Domains.Ranked, c.table.Domains.WithPorts) { // those without and with ports
		all[d.Resource.Key()] = d
	}

	for _, ch := range c.changes {
		delete(all, ch.TargetKey())
		if d, ok := ch.Object.(*resource.Domain); ok {
			all[d.Key()] = router.ParseDomain(d)
		}
	}

	after, _ := router.NewDomains(all) // validation reports the error
	return after
}

// takenHostWarnings warns about each exact host of a route that will lead to another namespace after a change of
// domains. A host that did not lead to its route before is reported only if the change also edits the route's hosts.
func (c *checker) takenHostWarnings() {
	if !c.changesDomains() {
		return
	}

	var found lint.Findings
	domainsAfter := sync.OnceValue(c.domainsAfter)
	confined := c.isConfined()

	for _, route := range c.routesAfterChanges() {
		for _, host := range route.HostPatterns() {
			domain := c.domainTakingHost(domainsAfter(), route, host)
			if domain == nil {
				continue
			}

			if confined { // the caller must not learn of other namespaces
				found.Add(lint.HostTaken, "", "a domain takes a host from a route of another namespace")
			} else {
				found = append(found, lint.HostTaken.At(
					domain.Key(), "patterns", "%s takes host %s from %s", domain.Key(), host.Text, route.Key(),
				))
			}
		}
	}

	slices.SortFunc(found, func(a, b lint.Finding) int { return strings.Compare(a.Message, b.Message) })
	c.warn(found.Unique().LimitPerRule()...)
}

// hostedRoute is a route as the changes leave it.
type hostedRoute struct {
	*resource.Route
	hostsAreNew bool // the changes create the route, or edit its hosts
}

// routesAfterChanges returns the valid changed routes in their new version, and the unchanged ones as they are stored.
func (c *checker) routesAfterChanges() []hostedRoute {
	stored := map[resource.Key]*resource.Route{}
	for _, n := range c.table.Namespaces {
		for _, route := range n.Routes {
			stored[route.Resource.Key()] = route.Resource
		}
	}

	var routes []hostedRoute
	for _, ch := range c.changes {
		if route, ok := ch.Object.(*resource.Route); ok && c.isValid(route) {
			old := stored[route.Key()]
			hostsAreNew := old == nil || !slices.Equal(old.Hosts, route.Hosts)
			routes = append(routes, hostedRoute{Route: route, hostsAreNew: hostsAreNew})
		}
		delete(stored, ch.TargetKey())
	}
	for _, route := range stored {
		routes = append(routes, hostedRoute{Route: route})
	}
	return routes
}

// domainTakingHost returns the domain among after that leads an exact host of a route to another namespace. It returns
// nil if there is none, or if the route loses nothing by it.
func (c *checker) domainTakingHost(
	after *router.Domains,
	route hostedRoute,
	host resource.HostPattern,
) *resource.Domain {
	domain := after.Find(host.Text)
	if host.Form != resource.HostExact || domain == nil || domain.Resource.Namespace == route.Namespace {
		return nil
	}

	before := c.table.NamespaceOf(host.Text, !c.options.NoDefaultNamespace)
	wasServed := before != nil && before.Resource.Name == route.Namespace
	if (!wasServed && !route.hostsAreNew) || isReachableOnPort(after, host.Text, route.Namespace) {
		return nil
	}
	return domain.Resource
}

// isReachableOnPort reports whether the domains of any port lead a host to a namespace.
func isReachableOnPort(all *router.Domains, host, namespace string) bool {
	for _, listed := range all.Ports {
		if d := listed.Find(host); d != nil && d.Resource.Namespace == namespace {
			return true
		}
	}
	return false
}

// firstDomainWarnings warns if a new domain makes the fallback namespace lose the hosts that it has served so far. The
// fallback namespace is the one that gets the hosts that no domain matches.
func (c *checker) firstDomainWarnings() {
	// Only a domain for all hosts matches the host "". If there is one, no host reaches the fallback.
	fallback := c.table.NamespaceOf("", !c.options.NoDefaultNamespace)
	if fallback == nil || c.table.Domains.Find("") != nil {
		return
	}

	name := fallback.Resource.Name
	if c.putsDomainForAllHosts() { // it takes the place of the fallback
		return
	}
	if len(fallback.Routes) == 0 && !c.putsRouteIn(name) {
		return
	}

	fallbackIsDefault := name == resource.DefaultNamespace
	staysFallback := fallbackIsDefault && !c.options.NoDefaultNamespace
	for _, ch := range c.changes {
		d, ok := ch.Object.(*resource.Domain)
		if !ok {
			continue
		}

		inFallback := d.Namespace == name
		if len(d.Ports) > 0 && (staysFallback || !inFallback) {
			continue // this domain with ports does not change the result of [router.FallbackNamespace]
		}
		// A confined caller must not learn of a fallback namespace other than the domain's own.
		if inFallback || (!fallbackIsDefault && !ch.Confined) {
			c.warn(lint.FirstDomain.At(
				d.Key(),
				"patterns",
				"domain %s is the first in the namespace %s, which no longer serves other hosts: they get 404 unless a lower-priority domain with the pattern * matches them",
				d.Name,
				name,
			))
			return
		}
	}
}

// putsDomainForAllHosts reports whether the changes store a domain with the pattern * and without ports.
func (c *checker) putsDomainForAllHosts() bool {
	return slices.ContainsFunc(c.changes, func(ch change.Change) bool {
		d, ok := ch.Object.(*resource.Domain)
		return ok && len(d.Ports) == 0 && slices.Contains(d.Patterns, "*")
	})
}

// putsRouteIn reports whether the changes store a route in a namespace.
func (c *checker) putsRouteIn(namespace string) bool {
	return slices.ContainsFunc(c.changes, func(ch change.Change) bool {
		route, ok := ch.Object.(*resource.Route)
		return ok && route.Namespace == namespace
	})
}

// domainWarnings reports patterns and certificates that will not work as intended.
func (c *checker) domainWarnings() {
	for _, ch := range c.changes {
		d, ok := ch.Object.(*resource.Domain)
		if !ok {
			continue
		}
		c.warn(lint.DomainFindings(d, func(host string) string {
			if ch.Confined { // the caller must not learn of other namespaces
				return ""
			}
			return namespaceTakingHost(c.table.Domains, d, host)
		})...)
	}
}

// namespaceTakingHost names the other namespace whose domain takes precedence over domain for a host, or returns "".
func namespaceTakingHost(domains *router.Domains, domain *resource.Domain, host string) string {
	for _, port := range domain.PortsOrZero() { // its ports, or 0 if it has none
		winner := domains.OnPort(port).Find(host)
		if winner != nil && winner.Resource.Namespace != domain.Namespace &&
			router.CompareDomains(winner.Resource, domain) < 0 {
			return winner.Resource.Namespace
		}
	}
	return ""
}
