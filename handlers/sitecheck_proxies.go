package handlers

import (
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"

	"github.com/dgate-io/caddy-dgate/handlers/internal/site"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// findUnguardedProxies finds the routes with a guard (a step that admits only some clients) whose requests can also
// reach their service through a reverse_proxy.
func (c *siteCheck) findUnguardedProxies() []siteFinding {
	var found []siteFinding
	for _, namespace := range slices.Sorted(maps.Keys(c.table.Namespaces)) {
		eachRoute(c.table.Namespaces[namespace], func(route *gateway.Route) {
			if route.Service == nil || !isGuarded(route) {
				return
			}

			proxySite, path := c.findUnguardedSite(route)
			if proxySite == nil {
				return
			}

			found = append(found, siteFinding{
				rule: lint.UnguardedProxy,
				message: fmt.Sprintf(
					"a reverse_proxy of the site %s also reaches service %s, without the route's guards, as for %s: "+
						"give those requests to dgate. If they are meant to be open, add a public route for them",
					proxySite.Name, route.Resource.Service, path,
				),
				namespaces: []string{namespace},
				route:      route.Resource.Name,
			})
		})
	}
	return found
}

// findUnguardedSite returns a site whose own reverse_proxy sends requests of a route to the route's service, and the
// path of one such request. It returns nil if there is no such site.
func (c *siteCheck) findUnguardedSite(route *gateway.Route) (_ *site.Site, path string) {
	for _, target := range route.Service.URLTargets() {
		address := comparableAddress(target.Dial)

		// If the route changes the path, the service knows the guarded paths by other names, so any request might reach
		// one of them.
		changesPath := route.Resource.StripPath || route.Resource.Rewrite != "" || target.HasPath()

		for _, s := range c.proxySites[address] {
			probe := proxyProbe{siteCheck: c, site: s, route: route, address: address, routeChangesPath: changesPath}
			if path := probe.findOpenPath(); path != "" {
				return s, path
			}
		}
	}
	return nil, ""
}

// proxyProbe follows the requests of one route through one site.
type proxyProbe struct {
	*siteCheck
	site             *site.Site
	route            *gateway.Route
	address          string // of the route's service
	routeChangesPath bool   // if so, every path counts as one of the route's
}

// findOpenPath returns the path of a request that reaches a reverse_proxy for the service, or "".
func (p *proxyProbe) findOpenPath() string {
	var paths []string
	if p.routeChangesPath {
		paths = slices.Clone(p.site.SamplePaths)
	}
	for _, pattern := range p.route.Resource.Paths {
		paths = append(paths, samplePathsFor(p.site, pattern)...)
	}

	for _, host := range p.site.SampleHosts {
		for _, path := range paths {
			if p.reachesProxy(host, path) {
				return path
			}
		}
	}
	return ""
}

// reachesProxy reports whether a request that belongs to the route can reach a reverse_proxy to the route's service.
// Two cases do not count: a path that a public route declares open, and a site without dgate that has an allow list.
func (p *proxyProbe) reachesProxy(host, path string) bool {
	// fallsThrough reports whether a dgate handler passes the request on to the site's next handler.
	fallsThrough := func(handler caddyhttp.MiddlewareHandler, path string) bool {
		h := handler.(*Gateway)
		return h.Fallthrough && !p.isServedBy(h, host, path)
	}
	// The stops are the handlers that the imaginary request meets in the site, in order.
	stops := p.site.TraceSample(site.Sample{Host: host, Path: path, FallsThrough: fallsThrough})

	for i, stop := range stops {
		if !isProxyTo(stop, p.address) || p.isDeclaredPublic(host, stop.Path) {
			continue
		}

		// A site that has no dgate, but an allow list of its own, is a deliberate second entrance, such as one for
		// staff.
		isOtherEntrance := !p.hasDGateHandler[p.site] && site.AccessTo(stops[:i+1]).Level == site.AllowList
		// On a site with dgate, a request that is rewritten into the route's paths must pass its guards.
		isRewrittenIntoRoute := !p.hasDGateHandler[p.site] && p.routeMayMatchPath(stop.Path)
		belongsToRoute := p.routeChangesPath || p.routeMayMatchPath(path) || isRewrittenIntoRoute
		if belongsToRoute && !isOtherEntrance {
			return true
		}
	}
	return false
}

// isServedBy reports whether a dgate handler finds the route for a host and a path.
func (p *proxyProbe) isServedBy(h *Gateway, host, path string) bool {
	hasNamespace := slices.Contains(p.namespacesOf(h, host), p.route.Resource.Namespace)
	return hasNamespace && servesHost(p.route, host) && p.routeMayMatchPath(path)
}

// isDeclaredPublic reports whether, for each method of the guarded route, a public route wins this path and sends it to
// the same service.
func (p *proxyProbe) isDeclaredPublic(host, path string) bool {
	methods := p.route.Resource.Methods
	if len(methods) == 0 { // the route accepts all methods, for which these two stand
		methods = []string{http.MethodGet, http.MethodPost}
	}

	namespace := p.table.Namespaces[p.route.Resource.Namespace]
	for _, method := range methods {
		entry := namespace.Router.Find(router.Probe{Host: router.HostKey(strings.ToLower(host))}, method, path)
		if entry == nil {
			return false
		}

		winner := gateway.RouteOf(entry.Route)
		if !isPublic(namespace, winner) || winner.Resource.Service != p.route.Resource.Service {
			return false
		}
	}
	return true
}

// routeMayMatchPath reports whether one of the route's patterns may match path.
func (p *proxyProbe) routeMayMatchPath(path string) bool {
	return slices.ContainsFunc(
		p.route.Resource.Paths,
		func(pattern string) bool { return patternMayMatch(pattern, path) },
	)
}

// isProxyTo reports whether a request that is followed through a site reaches, at this stop, a reverse_proxy that dials
// address.
func isProxyTo(stop site.Stop, address string) bool {
	return stop.IsReachable && stop.Role == site.Proxy && slices.Contains(proxyAddressesOf(stop.Handler), address)
}

// sitesByUpstream lists the sites under the addresses that their proxies dial.
func sitesByUpstream(sites []*site.Site) map[string][]*site.Site {
	byAddress := map[string][]*site.Site{}
	for _, s := range sites {
		var addresses []string
		for _, handler := range s.Handlers() {
			addresses = append(addresses, proxyAddressesOf(handler)...)
		}

		slices.Sort(addresses)
		for _, address := range slices.Compact(addresses) {
			byAddress[address] = append(byAddress[address], s)
		}
	}
	return byAddress
}

// proxyAddressesOf returns the static upstreams of a reverse proxy, or nil for another handler.
func proxyAddressesOf(handler caddyhttp.MiddlewareHandler) []string {
	proxy, ok := handler.(*reverseproxy.Handler)
	if !ok {
		return nil
	}

	var addresses []string
	for _, upstream := range proxy.Upstreams {
		dial := caddy.NewReplacer().ReplaceKnown(upstream.Dial, "")
		addresses = append(addresses, comparableAddress(strings.TrimPrefix(dial, "tcp/")))
	}
	return addresses
}

// comparableAddress gives all spellings of a port on the loopback interface the same form.
func comparableAddress(dial string) string {
	host, port, err := net.SplitHostPort(dial)
	if err != nil { // a Unix socket
		return dial
	}

	host = strings.ToLower(host)
	if slices.Contains([]string{"", "127.0.0.1", "::1", "0.0.0.0"}, host) {
		host = "localhost"
	}
	return net.JoinHostPort(host, port)
}
