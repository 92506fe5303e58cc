package handlers

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/handlers/internal/site"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/audit"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// The files sitecheck*.go find the ways in which a site lets requests avoid one of its rules, or the guard of a route.
// The log and audit report the same findings.

// siteFinding is a finding about a site, or about one route on it.
type siteFinding struct {
	rule    lint.Rule
	message string

	namespaces []string // those that it concerns
	route      string   // "" if it concerns the site itself
}

// siteCheck has the sites of the servers that use dgate.
type siteCheck struct {
	sites        []*site.Site
	withGateway  map[*site.Site]bool
	table        *gateway.Table
	usesFallback bool // the option default_namespace
}

// newSiteCheck returns nil if no site has dgate. All servers must be provisioned.
func newSiteCheck(ctx caddy.Context) *siteCheck {
	c := &siteCheck{withGateway: map[*site.Site]bool{}}
	servers := serversOf(ctx)
	for _, name := range slices.Sorted(maps.Keys(servers)) {
		sites := site.Sites(servers[name])
		usesGateway := false
		for _, s := range sites {
			if h := firstGateway(s); h != nil {
				usesGateway, c.withGateway[s] = true, true
				c.table = h.app.Gateway().Table()
				c.usesFallback = !h.app.Gateway().Options().NoDefault
			}
		}

		if usesGateway {
			c.sites = append(c.sites, sites...)
		}
	}

	if c.table == nil {
		return nil
	}
	return c
}

func firstGateway(s *site.Site) *Gateway {
	for _, handler := range s.Handlers() {
		if h, ok := handler.(*Gateway); ok {
			return h
		}
	}
	return nil
}

// checkSites returns all findings.
func checkSites(ctx caddy.Context) []siteFinding {
	c := newSiteCheck(ctx)
	if c == nil {
		return nil
	}
	return slices.Concat(c.hiddenDirectives(), c.unguardedProxies(), c.unequalSites())
}

// WarnOfOpenSites logs how sites let requests avoid their own rules, or the guards of routes. The dgate app calls it
// when the routing table has the resources of its files.
func WarnOfOpenSites(ctx caddy.Context, logger *zap.Logger) {
	type entry struct {
		rule    lint.Rule
		message string
	}

	// Thousands of routes may have the same finding.
	const maxRoutes = 10
	var entries []entry
	routes := map[entry][]string{}
	for _, f := range checkSites(ctx) {
		e := entry{f.rule, f.message}
		if _, seen := routes[e]; !seen {
			entries = append(entries, e)
			routes[e] = nil
		}
		if f.route != "" && len(routes[e]) < maxRoutes {
			routes[e] = append(routes[e], f.namespaces[0]+"/"+f.route)
		}
	}

	for _, e := range entries {
		fields := []zap.Field{zap.String("rule", string(e.rule))}
		if routes[e] != nil {
			fields = append(fields, zap.Strings("routes", routes[e]))
		}
		logger.Warn(e.message, fields...)
	}
}

// auditOpenSites adds the findings about routes to their caveats, and the others to the notes of the report.
func auditOpenSites(ctx caddy.Context, report *audit.Report) {
	listed := map[string]bool{}
	for _, n := range report.Namespaces {
		listed[n.Name] = true
	}

	caveats := map[[2]string][]string{} // by namespace and route
	for _, f := range checkSites(ctx) {
		text := fmt.Sprintf("%s (see %s)", f.message, f.rule)
		if f.route != "" {
			key := [2]string{f.namespaces[0], f.route}
			caveats[key] = append(caveats[key], text)
			continue
		}

		// A token that reads only some namespaces learns nothing about the sites of the others.
		isListed := slices.ContainsFunc(f.namespaces, func(name string) bool { return listed[name] })
		if isListed && !slices.Contains(report.Notes, text) {
			report.Notes = append(report.Notes, text)
		}
	}

	for i, e := range report.Endpoints {
		for _, caveat := range caveats[[2]string{e.Namespace, e.Route}] {
			report.Endpoints[i].Caveat = strings.TrimPrefix(report.Endpoints[i].Caveat+"; "+caveat, "; ")
		}
	}
}

// hiddenDirectives finds the rules and proxies that come too late, because dgate runs before them.
func (c *siteCheck) hiddenDirectives() []siteFinding {
	var found []siteFinding
	for _, s := range c.sites {
		if !c.withGateway[s] {
			continue
		}

		for _, hidden := range s.FindHidden(hasFallthrough) {
			f := siteFinding{rule: lint.RuleAfterDGate}
			if hidden.Role == site.Proxy {
				f.rule = lint.HiddenProxy
			}
			f.message = fmt.Sprintf("on the site %s, dgate runs before %s, %s", s.Name, hidden.Name(), effectAndFix(hidden.Role))

			for _, host := range hidden.Hosts {
				f.namespaces = append(f.namespaces, c.namespacesOf(hidden.Gateway.(*Gateway), host)...)
			}
			found = append(found, f)
		}
	}
	return found
}

// effectAndFix ends the message about a directive that dgate hides.
func effectAndFix(role site.Role) string {
	switch role {
	case site.Proxy:
		return "which gets no request: exclude its requests from the matcher of dgate, as with not path, or remove it"
	case site.Response:
		return "which does not apply to the requests of dgate: " +
			"take dgate out of its handle or route block, or put the rule in that block, before dgate"
	default:
		return `which does not protect the requests of dgate: write "before dgate" in its order line, ` +
			"or put it in the block of dgate, before that. If it is for other requests, give it its own handle block"
	}
}

func hasFallthrough(handler caddyhttp.MiddlewareHandler) bool { return handler.(*Gateway).Fallthrough }

// namespacesOf returns the namespaces whose routes a handler may serve for the host of a sample.
func (c *siteCheck) namespacesOf(h *Gateway, host string) []string {
	if h.Namespace != "" {
		return []string{h.Namespace}
	}

	var names []string
	if n := c.table.NamespaceOf(strings.ToLower(host), c.usesFallback); n != nil && !h.ByPort {
		names = append(names, n.Resource.Name)
	}
	if !strings.Contains(host, "*") && !h.ByPort {
		return names
	}

	// A wildcard stands for the hosts of many domains.
	for domain := range c.table.Domains.All() {
		hasPorts := len(domain.Ports) > 0
		overlaps := func(pattern string) bool { return matchesHost(host, pattern) || matchesHost(pattern, host) }
		if hasPorts == h.ByPort && slices.ContainsFunc(domain.Patterns, overlaps) {
			names = append(names, domain.Namespace)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// matchesHost reports whether a pattern with wildcards includes a host. A regular expression matches nothing.
func matchesHost(pattern, host string) bool {
	matches, _ := path.Match(pattern, host)
	return matches
}

// eachRoute calls a function for the routes of a namespace by name, and for a split with each of its shares.
func eachRoute(n *gateway.Namespace, use func(*gateway.Route)) {
	for _, name := range slices.Sorted(maps.Keys(n.Routes)) {
		for _, way := range n.Routes[name].Ways() {
			use(gateway.RouteOf(way))
		}
	}
}

// isGuarded reports whether a route has a step that is known to reject some clients.
func isGuarded(route *gateway.Route) bool {
	return slices.ContainsFunc(route.Guards, func(g router.Guard) bool { return g.Known })
}

// samplesOf returns the paths with which to follow the requests for a pattern of a route through a site: the pattern,
// and those of the site's own that are within it. Each also comes with the prefixes that the site removes.
func samplesOf(s *site.Site, pattern string) []string {
	paths := []string{pattern}
	for _, prefix := range s.StrippedPrefixes {
		paths = append(paths, prefix+pattern)
	}

	for _, sitePath := range s.Paths {
		isWithin := func(prefix string) bool { return mayMatch(prefix+pattern, sitePath) }
		if isWithin("") || slices.ContainsFunc(s.StrippedPrefixes, isWithin) {
			paths = append(paths, sitePath)
		}
	}
	return paths
}

// mayMatch reports whether a path has the literal start of a route's pattern.
func mayMatch(pattern, path string) bool {
	if i := strings.IndexAny(pattern, "{*"); i >= 0 {
		return strings.HasPrefix(path, pattern[:i])
	}
	return path == pattern
}
