package handlers

import (
	"fmt"
	"maps"
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/site"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// entrance is a host of a site through which requests reach a dgate handler.
type entrance struct {
	site    *site.Site
	host    string
	gateway *Gateway
}

// entrances are those to the routes of one namespace. One that has an access rule only for some paths is in both lists.
type entrances struct{ protected, open []entrance }

// unequalSites finds the public routes without hosts that one site protects, and that another serves to everyone.
func (c *siteCheck) unequalSites() []siteFinding {
	byNamespace := c.findEntrances()

	var found []siteFinding
	for _, namespace := range slices.Sorted(maps.Keys(byNamespace)) {
		n, all := c.table.Namespaces[namespace], byNamespace[namespace]
		if n == nil || all.protected == nil || all.open == nil {
			continue
		}

		eachRoute(n, func(route *gateway.Route) {
			isPublic := route.Resource.Public || (len(route.Guards) == 0 && !n.Resource.DenyByDefault)
			if !isPublic || route.Guarded || len(route.Resource.Hosts) > 0 {
				return
			}

			if message := all.compare(route); message != "" {
				found = append(found, siteFinding{
					rule: lint.SharedBySites, message: message, namespaces: []string{namespace}, route: route.Resource.Name,
				})
			}
		})
	}

	// The shares of a split have the same finding.
	return slices.CompactFunc(found, func(a, b siteFinding) bool {
		return a.route == b.route && a.namespaces[0] == b.namespaces[0]
	})
}

// findEntrances returns the entrances by namespace. Of the hosts of a site that behave alike, it lists only the first.
func (c *siteCheck) findEntrances() map[string]*entrances {
	type kind struct {
		gateway   *Gateway
		namespace string
		protected bool
	}
	seen := map[kind]bool{}
	byNamespace := map[string]*entrances{}

	add := func(e entrance, protected bool) {
		for _, namespace := range c.namespacesOf(e.gateway, e.host) {
			if seen[kind{e.gateway, namespace, protected}] {
				continue
			}
			seen[kind{e.gateway, namespace, protected}] = true

			if byNamespace[namespace] == nil {
				byNamespace[namespace] = new(entrances)
			}
			if all := byNamespace[namespace]; protected {
				all.protected = append(all.protected, e)
			} else {
				all.open = append(all.open, e)
			}
		}
	}

	for _, s := range c.sites {
		if !c.withGateway[s] {
			continue
		}
		for _, host := range s.Hosts {
			for _, path := range s.Paths {
				for _, a := range arrivalsAt(s, host, path) {
					if !a.gateway.ByPort { // its port selects the namespace, so sites share none
						add(entrance{s, host, a.gateway}, a.rule != "")
					}
				}
			}
		}
	}
	return byNamespace
}

// compare returns a message if the route has an access rule at one entrance, and none at that of another site or host.
func (all *entrances) compare(route *gateway.Route) string {
	for _, protected := range all.protected {
		rules := protected.rulesFor(route)
		i := slices.IndexFunc(rules, func(rule string) bool { return rule != "" })
		if i < 0 {
			continue
		}

		for _, open := range all.open {
			isSame := open.site == protected.site && open.host == protected.host
			if !isSame && slices.Contains(open.rulesFor(route), "") {
				return fmt.Sprintf(
					"the site %s has %s, but %s serves the same public route without it: "+
						"give the route hosts, or each site its own namespace",
					protected.name(), rules[i], open.name(),
				)
			}
		}
	}
	return ""
}

func (e entrance) name() string {
	if e.host == site.AnyHost {
		return e.site.Name
	}
	return e.host
}

// rulesFor returns the access rule, or "", of each sample that reaches a route through the entrance.
func (e entrance) rulesFor(route *gateway.Route) []string {
	var rules []string
	for _, pattern := range route.Resource.Paths {
		for _, path := range samplesOf(e.site, pattern) {
			for _, a := range arrivalsAt(e.site, e.host, path) {
				if a.gateway == e.gateway && mayMatch(pattern, a.path) {
					rules = append(rules, a.rule)
				}
			}
		}
	}
	return rules
}

// arrival is a sample at a dgate handler.
type arrival struct {
	gateway *Gateway
	path    string // after rewrites
	rule    string // the access rule that it has passed, or ""
}

func arrivalsAt(s *site.Site, host, path string) []arrival {
	fallsThrough := func(handler caddyhttp.MiddlewareHandler, _ string) bool { return hasFallthrough(handler) }
	stops := s.Follow(site.Sample{Host: host, Path: path, FallsThrough: fallsThrough})

	var all []arrival
	for i, stop := range stops {
		if stop.Reached && stop.Role == site.Gateway {
			all = append(all, arrival{stop.Handler.(*Gateway), stop.Path, site.AccessRule(stops[:i+1])})
		}
	}
	return all
}
