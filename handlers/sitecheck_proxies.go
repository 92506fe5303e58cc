package handlers

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"

	"github.com/dgate-io/caddy-dgate/handlers/internal/site"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// unguardedProxies finds the guarded routes whose requests can also reach their service through a reverse_proxy.
func (c *siteCheck) unguardedProxies() []siteFinding {
	sitesByAddress := map[string][]*site.Site{}
	for _, s := range c.sites {
		for _, handler := range s.Handlers() {
			for _, address := range addressesOf(handler) {
				sitesByAddress[address] = append(sitesByAddress[address], s)
			}
		}
	}
	if len(sitesByAddress) == 0 {
		return nil
	}

	var found []siteFinding
	for _, namespace := range slices.Sorted(maps.Keys(c.table.Namespaces)) {
		eachRoute(c.table.Namespaces[namespace], func(route *gateway.Route) {
			if route.Service == nil || !isGuarded(route) {
				return
			}

			if s := c.findUnguardedSite(route, sitesByAddress); s != nil {
				found = append(found, siteFinding{
					rule: lint.UnguardedProxy,
					message: fmt.Sprintf(
						"a reverse_proxy of the site %s also reaches service %s, without the route's guards: "+
							"give its requests to dgate, or exclude the route's paths from it",
						s.Name, route.Resource.Service,
					),
					namespaces: []string{namespace},
					route:      route.Resource.Name,
				})
			}
		})
	}
	return found
}

// findUnguardedSite returns a site that proxies requests of a route to its service by itself, or nil.
func (c *siteCheck) findUnguardedSite(route *gateway.Route, sitesByAddress map[string][]*site.Site) *site.Site {
	for _, target := range route.Service.URLTargets() {
		address := comparableAddress(target.Dial)

		// The guarded paths then have other names at the service, so any request may be for one of them.
		changesPath := route.Resource.StripPath || route.Resource.Rewrite != "" || target.HasPath()

		for _, s := range slices.Compact(slices.Clone(sitesByAddress[address])) {
			probe := proxyProbe{siteCheck: c, site: s, route: route, address: address, anyPath: changesPath}
			if probe.findsProxy() {
				return s
			}
		}
	}
	return nil
}

// proxyProbe follows the requests of one route through one site.
type proxyProbe struct {
	*siteCheck
	site    *site.Site
	route   *gateway.Route
	address string // of the route's service
	anyPath bool   // every path counts as one of the route's
}

// findsProxy reports whether one of the requests reaches a reverse_proxy for the service.
func (p *proxyProbe) findsProxy() bool {
	var paths []string
	if p.anyPath {
		paths = slices.Clone(p.site.Paths)
	}
	for _, pattern := range p.route.Resource.Paths {
		paths = append(paths, samplesOf(p.site, pattern)...)
	}

	for _, host := range p.site.Hosts {
		for _, path := range paths {
			if p.reachesProxy(host, path) {
				return true
			}
		}
	}
	return false
}

func (p *proxyProbe) reachesProxy(host, path string) bool {
	fallsThrough := func(handler caddyhttp.MiddlewareHandler, path string) bool {
		h := handler.(*Gateway)
		return h.Fallthrough && !p.isServedBy(h, host, path)
	}
	stops := p.site.Follow(site.Sample{Host: host, Path: path, FallsThrough: fallsThrough})

	for i, stop := range stops {
		if !stop.Reached || stop.Role != site.Proxy || !slices.Contains(addressesOf(stop.Handler), p.address) {
			continue
		}

		// A site without dgate that has a rule of its own is a second entrance, such as one for staff.
		isOtherEntrance := !p.withGateway[p.site] && site.AccessRule(stops[:i+1]) != ""
		isOfRoute := p.anyPath || p.hasPath(path) || p.hasPath(stop.Path)
		if isOfRoute && !isOtherEntrance {
			return true
		}
	}
	return false
}

// isServedBy reports whether a dgate handler finds the route for a host and a path.
func (p *proxyProbe) isServedBy(h *Gateway, host, path string) bool {
	hosts := p.route.Resource.Hosts
	includesHost := func(pattern string) bool { return matchesHost(pattern, strings.ToLower(host)) }
	if len(hosts) > 0 && !slices.ContainsFunc(hosts, includesHost) {
		return false
	}
	return p.hasPath(path) && slices.Contains(p.namespacesOf(h, host), p.route.Resource.Namespace)
}

func (p *proxyProbe) hasPath(path string) bool {
	return slices.ContainsFunc(p.route.Resource.Paths, func(pattern string) bool { return mayMatch(pattern, path) })
}

// addressesOf returns the static upstreams of a reverse proxy, or nil for another handler.
func addressesOf(handler caddyhttp.MiddlewareHandler) []string {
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
