package check

import (
	"fmt"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// rankedPattern is a host pattern with the priority of its domain.
type rankedPattern struct {
	form     resource.HostForm
	text     string
	priority int
}

// tieWarnings reports changed domains that share hosts with another namespace at equal priority, whichever one wins.
func (c *checker) tieWarnings() {
	domains := c.domainsAfterChanges()
	if domains == nil {
		return
	}

	// The author of a change that is confined to some namespaces must learn nothing about the others.
	mayReport := map[resource.Key]bool{}
	for _, ch := range c.changes {
		if ch.TargetKey().Kind == "domain" {
			mayReport[ch.TargetKey()] = !ch.Confined
		}
	}

	var found lint.Findings
	forEachTie(domains, func(d, rival domainPattern) {
		if !mayReport[d.Key()] {
			return
		}
		delete(mayReport, d.Key()) // one finding for each domain is enough

		winner := d
		if router.CompareDomains(rival.Domain, d.Domain) < 0 {
			winner = rival
		}
		found = append(found, lint.HostClaimedTwice.At(
			d.Key(), fmt.Sprintf("patterns[%d]", d.index),
			"domain %s: %s competes with %s of %s at equal priority, and the namespace %s gets those requests",
			d.Name, d.Patterns[d.index], rival.Patterns[rival.index], rival.Key(), winner.Namespace,
		))
	})
	c.warn(found.LimitPerRule()...) // only the first few
}

// domainsAfterChanges returns the domains that the changes store, followed by the stored ones that they leave alone. It
// returns nil if the changes store no domain.
func (c *checker) domainsAfterChanges() []*router.Domain {
	var domains []*router.Domain
	isChanged := map[resource.Key]bool{}
	for _, ch := range c.changes {
		if ch.TargetKey().Kind == "domain" {
			isChanged[ch.TargetKey()] = true
		}
		if d, ok := ch.Object.(*resource.Domain); ok {
			domains = append(domains, router.ParseDomain(d))
		}
	}
	if domains == nil {
		return nil
	}

	for _, d := range slices.Concat(c.table.Domains.Ranked, c.table.Domains.WithPorts) {
		if !isChanged[d.Resource.Key()] {
			domains = append(domains, d)
		}
	}
	return domains
}

// domainPattern is one of the patterns of a domain.
type domainPattern struct {
	*resource.Domain
	index int
}

// forEachTie calls visit, in both orders, for each two patterns of different namespaces that have the same priority and
// port, and of which one covers the other.
func forEachTie(all []*router.Domain, visit func(a, b domainPattern)) {
	byPattern := map[rankedPattern][]domainPattern{}
	for _, d := range all {
		for i, p := range d.Patterns {
			key := rankedPattern{form: p.Form, text: p.Text, priority: d.Resource.Priority}
			byPattern[key] = append(byPattern[key], domainPattern{d.Resource, i})
		}
	}

	visitTiesOf := func(own domainPattern, p resource.HostPattern) {
		for _, key := range coveringPatterns(p, own.Priority) {
			for _, rival := range byPattern[key] {
				if rival.Namespace != own.Namespace && sharePort(own.Domain, rival.Domain) {
					visit(own, rival)
					visit(rival, own)
				}
			}
		}
	}
	for _, d := range all {
		for i, p := range d.Patterns {
			visitTiesOf(domainPattern{d.Resource, i}, p)
		}
	}
}

// sharePort reports whether two domains share a port, or both have none.
func sharePort(a, b *resource.Domain) bool {
	return slices.ContainsFunc(a.PortsOrZero(), func(port int) bool { return slices.Contains(b.PortsOrZero(), port) })
}

// coveringPatterns returns a pattern and the wildcards of its parent domains.
func coveringPatterns(p resource.HostPattern, priority int) []rankedPattern {
	keys := []rankedPattern{{form: p.Form, text: p.Text, priority: priority}}
	if p.Form != resource.HostExact && p.Form != resource.HostSuffix {
		return keys
	}

	for i, char := range p.Text {
		if char == '.' && i > 0 {
			keys = append(keys, rankedPattern{form: resource.HostSuffix, text: p.Text[i:], priority: priority})
		}
	}
	return keys
}
