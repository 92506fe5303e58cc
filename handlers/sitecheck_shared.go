package handlers

import (
	"fmt"
	"maps"
	"slices"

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

// entrances lists the entrances to the routes of one namespace. A rule is a restriction of access in the Caddyfile,
// such as an allow list. An entrance can be in both lists.
type entrances struct {
	protected []entrance // with a rule for some path
	open      []entrance // with a path that no allow list protects
}

// findUnequallyProtectedRoutes finds the public routes that one site protects better than another.
func (c *siteCheck) findUnequallyProtectedRoutes() []siteFinding {
	byNamespace := c.findEntrances()

	var found []siteFinding
	for _, namespace := range slices.Sorted(maps.Keys(byNamespace)) {
		ns := c.table.Namespaces[namespace]
		nsEntrances := byNamespace[namespace]
		if ns == nil || nsEntrances.protected == nil || nsEntrances.open == nil {
			continue
		}

		eachRoute(ns, func(route *gateway.Route) {
			if !isPublic(ns, route) {
				return
			}

			if message := nsEntrances.describeMissingRule(route); message != "" {
				found = append(found, siteFinding{
					rule:       lint.SharedBySites,
					message:    message,
					namespaces: []string{namespace},
					route:      route.Resource.Name,
				})
			}
		})
	}

	// A route that splits its traffic was visited once for each branch, each time with the same finding.
	return slices.CompactFunc(found, func(a, b siteFinding) bool {
		return a.route == b.route && a.namespaces[0] == b.namespaces[0]
	})
}

// findEntrances returns the entrances by namespace. If several hosts reach the same handler and namespace with the same
// level of protection, it lists only the first.
func (c *siteCheck) findEntrances() map[string]*entrances {
	type entranceKind struct {
		gateway   *Gateway
		namespace string
		level     site.Level
	}
	seen := map[entranceKind]bool{}
	byNamespace := map[string]*entrances{}

	c.eachEntrance(func(e entrance, level site.Level) {
		for _, namespace := range c.namespacesOf(e.gateway, e.host) {
			kind := entranceKind{gateway: e.gateway, namespace: namespace, level: level}
			if seen[kind] {
				continue
			}
			seen[kind] = true

			if byNamespace[namespace] == nil {
				byNamespace[namespace] = new(entrances)
			}
			byNamespace[namespace].add(e, level)
		}
	})
	return byNamespace
}

// eachEntrance traces sample requests through all sites, and calls visit for each dgate handler that one reaches, with
// the level of protection on its way.
func (c *siteCheck) eachEntrance(visit func(entrance, site.Level)) {
	for _, s := range c.sites {
		if !c.hasDGateHandler[s] {
			continue
		}
		for _, host := range s.SampleHosts {
			eachEntranceOfHost(s, host, visit)
		}
	}
}

// eachEntranceOfHost is [siteCheck.eachEntrance] for one host of a site.
func eachEntranceOfHost(s *site.Site, host string, visit func(entrance, site.Level)) {
	for _, path := range s.SamplePaths {
		for _, arrived := range arrivalsAt(s, host, path) {
			if !arrived.gateway.ByPort { // with by_port, the port selects the namespace, so sites share none
				visit(entrance{site: s, host: host, gateway: arrived.gateway}, arrived.access.Level)
			}
		}
	}
}

// add lists an entrance. The levels ascend from Open to AllowList. An entrance with a level in between goes into both
// lists, because it may be stricter than one site and weaker than another.
func (es *entrances) add(e entrance, level site.Level) {
	if level > site.Open {
		es.protected = append(es.protected, e)
	}
	if level < site.AllowList {
		es.open = append(es.open, e)
	}
}

// describeMissingRule returns a message if the route has a rule at one entrance that it lacks at that of another site
// or host.
func (es *entrances) describeMissingRule(route *gateway.Route) string {
	for _, protected := range es.protected {
		for _, open := range es.open {
			fix := fixFor(route, protected, open)
			if fix == "" {
				continue
			}

			if rule := missingRule(route, protected, open); rule != "" {
				return fmt.Sprintf(
					"the site %s has %s, but %s serves the same public route without it: %s",
					protected.name(), rule, open.name(), fix,
				)
			}
		}
	}
	return ""
}

// fixFor says how to keep a route from the open entrance. It returns "" if the route cannot be taken there by mistake.
func fixFor(route *gateway.Route, protected, open entrance) string {
	if open.site == protected.site && open.host == protected.host {
		return ""
	}

	// On another port, a client can ask a site that has no hosts for any host.
	if open.host == site.AnyHost && !open.site.SharesPortWith(protected.site) && servesHost(route, protected.host) {
		return "give each site its own namespace"
	}
	// Otherwise, a route with hosts is served only where its author has asked for it.
	if len(route.Resource.Hosts) > 0 {
		return ""
	}
	return "give the route hosts, or each site its own namespace"
}

// missingRule returns the description of an access rule that some path of the route has at the protected entrance, if
// that path can be reached with less protection through the open entrance. Otherwise it returns "".
func missingRule(route *gateway.Route, protected, open entrance) string {
	// arrivalsFor traces sample requests for the route through one site and host. Both calls take their sample paths
	// from both sites, so that the results can be compared by path.
	strictest := map[string]site.Access{} // by path
	for _, a := range arrivalsFor(route, protected.site, protected.host, protected.site, open.site) {
		if a.gateway == protected.gateway && a.access.Level > strictest[a.path].Level {
			strictest[a.path] = a.access
		}
	}

	for _, a := range arrivalsFor(route, open.site, open.host, protected.site, open.site) {
		if a.gateway == open.gateway && a.access.Level < strictest[a.path].Level {
			return strictest[a.path].Rule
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
