package check

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/gateway/overlap"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// clientCertificateWarnings reports the hosts that lose a check of client certificates, and the ways around one.
func (c *checker) clientCertificateWarnings() {
	putsClientCA := slices.ContainsFunc(c.changes, func(ch change.Change) bool {
		d, ok := ch.Object.(*resource.Domain)
		return ok && d.ClientCA != ""
	})
	if !putsClientCA && len(c.table.Domains.NamespacesWithClientCA) == 0 {
		return
	}

	var found lint.Findings
	after := c.table.Domains
	if c.changesDomains() {
		after = c.domainsAfter()
		found = c.removedClientChecks(after)
	}
	found = append(found, c.bypassedClientChecks(after)...)

	slices.SortFunc(found, func(a, b lint.Finding) int { return strings.Compare(a.Message, b.Message) })
	c.warn(found.Unique().LimitPerRule()...)
}

// The strengths of a domain's check of client certificates.
const (
	admitsAll = iota
	refusesInvalid
	requiresValid
)

// clientCheckOf returns the strength of a domain, which may be nil.
func clientCheckOf(d *router.Domain) int {
	if d == nil {
		return admitsAll
	}

	switch d.Resource.ClientAuthMode() {
	case resource.ClientAuthRequired:
		return requiresValid
	case resource.ClientAuthOptional:
		return refusesInvalid
	}
	return admitsAll
}

// removedClientChecks compares the domains before and after the change, for one host of each pattern.
func (c *checker) removedClientChecks(after *router.Domains) (found lint.Findings) {
	before := c.table.Domains
	for _, d := range slices.Concat(before.Ranked, before.WithPorts, after.Ranked, after.WithPorts) {
		for _, pattern := range d.Patterns {
			host := exampleHost(pattern)
			for _, port := range d.Resource.PortsOrZero() {
				from := before.OnPort(port).Find(host)
				to := after.OnPort(port).Find(host)
				if loss := c.describeClientCheckLoss(from, to, after); loss != "" {
					key := from.Resource.Key()
					found = append(found, lint.ClientCertificateRemoved.At(
						key, "clientCA", "hosts of %s admit more clients: %s", key, loss,
					))
				}
				found = append(found, undoneRevocations(from, to)...)
			}
		}
	}
	return found
}

// undoneRevocations reports the revocation lists that a host loses when it passes between two domains. Either domain
// may be nil.
func undoneRevocations(from, to *router.Domain) (found lint.Findings) {
	for _, issuer := range to.Verifier().LostCRLs(from.Verifier()) {
		key := to.Resource.Key()
		found = append(found, lint.RevocationUndone.At(
			key, "clientCRL",
			"%s may admit revoked certificates again: the list of %s is removed, or older than before", key, issuer,
		))
	}
	return found
}

// describeClientCheckLoss says why a host that passes between two domains admits more clients, or returns "". Either
// domain may be nil.
func (c *checker) describeClientCheckLoss(from, to *router.Domain, after *router.Domains) string {
	if clientCheckOf(to) >= clientCheckOf(from) {
		return ""
	}

	namespace := from.Resource.Namespace
	switch {
	case c.exposure.draftOf(namespace).namespaceAfter == nil: // its routes are deleted too
		return ""
	case to == nil && after.NamespacesWithClientCA[namespace]: // the namespace refuses hosts without a domain
		return ""
	case to == nil:
		return "without the domain, nothing checks their certificates"
	case to.Resource.ClientCA == "":
		return to.Resource.Key().String() + " now serves them without clientCA"
	}
	return to.Resource.Key().String() + " now serves them with clientAuth " + to.Resource.ClientAuth
}

// bypassedClientChecks reports the routes that one domain serves only with a certificate, and another without. It looks
// at the routes that get new hosts, and at all routes of a namespace whose domains change.
func (c *checker) bypassedClientChecks(after *router.Domains) (found lint.Findings) {
	hasChangedDomain := map[string]bool{}
	isRelevant := false
	for _, ch := range c.changes {
		key := ch.TargetKey()
		if key.Kind == "domain" {
			hasChangedDomain[key.Namespace] = true
		}
		isRouting := key.Kind == "domain" || key.Kind == "route"
		isRelevant = isRelevant || (isRouting && after.NamespacesWithClientCA[key.Namespace])
	}
	if !isRelevant {
		return nil
	}

	byNamespace := map[string]entrances{}
	for _, d := range slices.Concat(after.Ranked, after.WithPorts) {
		byNamespace[d.Resource.Namespace] = byNamespace[d.Resource.Namespace].with(d)
	}

	for _, route := range c.routesAfterChanges() {
		ways := byNamespace[route.Namespace]
		isAffected := route.hostsAreNew || hasChangedDomain[route.Namespace]
		if !isAffected || !ways.differ() {
			continue
		}
		if len(route.Hosts) > 0 {
			ways = entrancesOfHosts(after, route.Route)
		}

		// A condition can limit a route to one port, as those of the Kubernetes controller do.
		if ways.differ() && (route.When == "" || sharePort(ways.open, ways.protected)) {
			found = append(found, lint.ClientCertificateBypass.At(
				route.Key(),
				"hosts",
				"route %s needs a client certificate through domain %s, but not through domain %s",
				route.Name,
				ways.protected.Name,
				ways.open.Name,
			))
		}
	}
	return found
}

// entrances has two of the domains that lead to a route: the first that requires a certificate, and the first that does
// not. Either may be nil.
type entrances struct{ protected, open *resource.Domain }

func (e entrances) differ() bool { return e.protected != nil && e.open != nil }

func (e entrances) with(d *router.Domain) entrances {
	if clientCheckOf(d) == requiresValid {
		e.protected = cmp.Or(e.protected, d.Resource)
	} else {
		e.open = cmp.Or(e.open, d.Resource)
	}
	return e
}

// entrancesOfHosts returns the entrances of a route that lists hosts.
func entrancesOfHosts(all *router.Domains, route *resource.Route) (ways entrances) {
	for _, port := range append([]int{0}, slices.Sorted(maps.Keys(all.Ports))...) {
		for _, pattern := range route.HostPatterns() {
			if d := all.OnPort(port).Find(exampleHost(pattern)); d != nil && d.Resource.Namespace == route.Namespace {
				ways = ways.with(d)
			}
		}
	}
	return ways
}

// exampleHost returns a host that a pattern matches, or "" if it finds none.
func exampleHost(pattern resource.HostPattern) string {
	switch pattern.Form {
	case resource.HostExact:
		return pattern.Text
	case resource.HostSuffix:
		return "any-name" + pattern.Text
	}

	hosts := overlap.Host(pattern)
	budget := overlap.Budget(4 * patternBudget)
	host, _ := overlap.FindExample(hosts, hosts, &budget, func(string) *overlap.Set { return nil })
	return host
}

// sharePort reports whether two domains share a port, or both have none.
func sharePort(a, b *resource.Domain) bool {
	return slices.ContainsFunc(a.PortsOrZero(), func(port int) bool { return slices.Contains(b.PortsOrZero(), port) })
}
