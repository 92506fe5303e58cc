package gateway

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// hostKey is a host of a route: a canonical name, or the suffix of a wildcard, which begins with a dot.
type hostKey string

// anyHost is the key of routes without hosts.
const anyHost hostKey = ""

func (k hostKey) exact() bool { return k != anyHost && k[0] != '.' }

// covers reports whether k matches every host that other matches.
func (k hostKey) covers(other hostKey) bool {
	return k == other || !k.exact() && strings.HasSuffix(string(other), string(k))
}

// compare orders keys that match the same host by precedence. A name is longer than the wildcards that match it.
func (k hostKey) compare(other hostKey) int { return len(other) - len(k) }

// String returns the key as a route writes it, or "" for any host.
func (k hostKey) String() string {
	if k == anyHost || k.exact() {
		return string(k)
	}
	return "*" + string(k)
}

var anyHosts = []hostKey{anyHost}

// hostKeys returns at least one key.
func (p *Plan) hostKeys() []hostKey {
	if p.hosts == nil {
		return anyHosts
	}
	return p.hosts
}

func (p *Plan) hasHost(host hostKey) bool {
	return slices.ContainsFunc(p.hostKeys(), func(k hostKey) bool { return k.covers(host) })
}

// hostWarnings reports the names in the hosts of routes that the domains do not lead to the route's namespace. A
// namespace without domains may be selected by a site, and changes of domains are left to the next check.
func (t *Table) hostWarnings(changes []change.Change, withDefault bool) (warnings []string) {
	for _, c := range changes {
		if c.Target().Kind == "domain" {
			return nil
		}
		route, ok := c.Object.(*resource.Route)
		if !ok || len(route.Hosts) == 0 || route.Validate() != nil {
			continue
		}
		for i, host := range route.HostPatterns() {
			n := t.namespaceOf(host.Text, withDefault)
			switch {
			case host.Form != resource.HostExact, n != nil && n.res.Name == route.Namespace:
			case t.domains.find(host.Text) != nil && n != nil:
				warnings = append(warnings, fmt.Sprintf("route %s: host %s belongs to namespace %s, by domain %s", route.Name, route.Hosts[i], n.res.Name, t.domains.find(host.Text).res.Name))
			case t.domains.owners[route.Namespace]:
				warnings = append(warnings, fmt.Sprintf("route %s: no domain of namespace %s matches host %s", route.Name, route.Namespace, route.Hosts[i]))
			}
		}
	}
	return warnings
}
