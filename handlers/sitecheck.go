package handlers

import (
	"cmp"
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
// A rule is a directive that restricts access, such as basic_auth. The checks follow samples: imaginary requests, which
// are never sent. The log and audit report the same findings.

// siteFinding is a finding about a site, or about one route on it.
type siteFinding struct {
	rule    lint.Rule
	message string

	namespaces []string // those that the finding concerns; exactly one if route is set
	route      string   // "" if it concerns the site itself
}

// siteCheck holds what the checks need: the sites of all servers, and the routing table.
type siteCheck struct {
	sites                []*site.Site
	hasDGateHandler      map[*site.Site]bool
	table                *gateway.Table
	usesDefaultNamespace bool // whether hosts that match no domain go to the default namespace

	proxySites map[string][]*site.Site // by the addresses that their reverse_proxy directives dial
}

// newSiteCheck collects the sites of all servers, which must be provisioned. It returns nil if no site has the
// directive dgate.
func newSiteCheck(ctx caddy.Context) *siteCheck {
	c := &siteCheck{hasDGateHandler: map[*site.Site]bool{}}
	servers := serversOf(ctx)
	for _, name := range slices.Sorted(maps.Keys(servers)) {
		c.sites = append(c.sites, site.Sites(servers[name])...)
	}

	for _, s := range c.sites {
		if h := firstGateway(s); h != nil {
			c.hasDGateHandler[s] = true
			c.table = h.app.Gateway().Table()
			c.usesDefaultNamespace = !h.app.Gateway().Options().NoDefaultNamespace
		}
	}
	if c.table == nil {
		return nil
	}

	c.proxySites = sitesByUpstream(c.sites)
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
	return slices.Concat(
		c.findHiddenDirectives(),
		c.findRoutesSkippingProxyRules(),
		c.findUnguardedProxies(),
		c.findUnequallyProtectedRoutes(),
	)
}

// WarnOfOpenSites logs the ways in which sites let requests avoid the sites' own rules, or the guards of routes. The
// dgate app calls it once the routing table includes the resources from the app's resource files.
func WarnOfOpenSites(ctx caddy.Context, logger *zap.Logger) {
	type entry struct {
		rule    lint.Rule
		message string
	}

	// Thousands of routes may have the same finding, so each message is logged once, with the first few routes.
	const maxRoutes = 10
	var entries []entry
	routes := map[entry][]string{}
	for _, f := range checkSites(ctx) {
		e := entry{rule: f.rule, message: f.message}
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

// auditOpenSites adds the findings of [checkSites] to an audit report. A finding about a route is appended to the
// caveat of that route's endpoints, and a finding about a site becomes a note of the report.
func auditOpenSites(ctx caddy.Context, report *audit.Report) {
	reportedNamespaces := map[string]bool{}
	for _, n := range report.Namespaces {
		reportedNamespaces[n.Name] = true
	}

	type routeID struct{ namespace, name string }
	caveats := map[routeID][]string{}
	for _, f := range checkSites(ctx) {
		text := fmt.Sprintf("%s (see %s)", f.message, f.rule)
		if f.route != "" {
			id := routeID{f.namespaces[0], f.route}
			caveats[id] = append(caveats[id], text)
			continue
		}

		// A token that reads only some namespaces learns nothing about the sites of the others.
		concernsReport := slices.ContainsFunc(f.namespaces, func(name string) bool { return reportedNamespaces[name] })
		if concernsReport && !slices.Contains(report.Notes, text) {
			report.Notes = append(report.Notes, text)
		}
	}

	for i := range report.Endpoints {
		e := &report.Endpoints[i]
		for _, caveat := range caveats[routeID{e.Namespace, e.Route}] {
			if e.Caveat != "" {
				e.Caveat += "; "
			}
			e.Caveat += caveat
		}
	}
}

// findHiddenDirectives finds the rules and reverse_proxy directives that requests do not reach, because dgate runs
// before them and handles those requests.
func (c *siteCheck) findHiddenDirectives() []siteFinding {
	var found []siteFinding
	for _, s := range c.sites {
		if !c.hasDGateHandler[s] {
			continue
		}

		for _, hidden := range s.FindHidden(hasFallthrough) {
			f := siteFinding{rule: lint.RuleAfterDGate}
			if hidden.Role == site.Proxy {
				f.rule = lint.HiddenProxy
			}
			f.message = cmp.Or(
				describeIfLateLogin(s, hidden),
				fmt.Sprintf("on the site %s, dgate runs before %s, %s", s.Name, hidden.Name(), effectAndFix(hidden)),
			)

			for _, host := range hidden.AffectedHosts {
				f.namespaces = append(f.namespaces, c.namespacesOf(hidden.Gateway.(*Gateway), host)...)
			}
			found = append(found, f)
		}
	}
	return found
}

// effectAndFix returns the end of the message about a directive that dgate hides: the consequence, and the remedy.
func effectAndFix(hidden *site.Hidden) string {
	const forOthers = ". If it is for other requests, give it its own handle block"

	switch {
	case hidden.Role == site.Proxy:
		return "which gets no request: exclude its requests from the matcher of dgate, as with not path, or remove it"
	case hidden.InSameBlock:
		return `which does not apply to the requests of dgate: write "before dgate" in its order line, ` +
			"or in a route block, move it up" + forOthers
	default:
		return "which does not apply to the requests of dgate: copy it into the block of dgate, before that" + forOthers
	}
}

func hasFallthrough(handler caddyhttp.MiddlewareHandler) bool { return handler.(*Gateway).Fallthrough }

// namespacesOf returns the namespaces whose routes a handler may serve for a host, which may contain wildcards.
func (c *siteCheck) namespacesOf(handler *Gateway, host string) []string {
	if handler.Namespace != "" {
		return []string{handler.Namespace}
	}

	var names []string
	if n := c.table.NamespaceOf(strings.ToLower(host), c.usesDefaultNamespace); n != nil && !handler.ByPort {
		names = append(names, n.Resource.Name)
	}
	if !strings.Contains(host, "*") && !handler.ByPort {
		return names
	}

	// A wildcard host, or a handler with the option by_port, can serve many domains. With by_port, only the domains
	// that list ports count, and without it only those that list none.
	for domain := range c.table.Domains.All() {
		hasPorts := len(domain.Ports) > 0
		overlaps := func(pattern string) bool { return matchesHost(host, pattern) || matchesHost(pattern, host) }
		if hasPorts == handler.ByPort && slices.ContainsFunc(domain.Patterns, overlaps) {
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

// eachRoute calls visit for the routes of a namespace, in order of name. A route that splits its traffic is visited
// once for each branch.
func eachRoute(n *gateway.Namespace, visit func(*gateway.Route)) {
	for _, name := range slices.Sorted(maps.Keys(n.Routes)) {
		for _, branch := range n.Routes[name].ServingRoutes() {
			visit(gateway.RouteOf(branch))
		}
	}
}

// isGuarded reports whether a route has a step that is known to reject some clients.
func isGuarded(route *gateway.Route) bool {
	return slices.ContainsFunc(route.Guards, func(g router.Guard) bool { return g.IsDefinite })
}

// isPublic reports whether a route admits every client that reaches dgate.
func isPublic(n *gateway.Namespace, route *gateway.Route) bool {
	if route.AlwaysRunsGuard {
		return false
	}
	return route.Resource.Public || (len(route.Guards) == 0 && !n.Resource.DenyByDefault)
}

// servesHost reports whether a route serves the host of a sample.
func servesHost(route *gateway.Route, host string) bool {
	includesHost := func(pattern string) bool { return matchesHost(pattern, strings.ToLower(host)) }
	return len(route.Resource.Hosts) == 0 || slices.ContainsFunc(route.Resource.Hosts, includesHost)
}
