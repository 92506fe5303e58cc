package site

import (
	"maps"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/rewrite"
)

// AnyHost is the host of a sample request to a site that lists no hosts.
const AnyHost = "*"

// Site is a site block of a Caddyfile, with sample requests that lead into each of its parts.
//
// The samples are the site's own patterns, such as /api/*, taken as literal hosts and paths. Caddy's matchers then
// tell which patterns include which others.
type Site struct {
	// Name is for messages: the first host, or else the first address of the server.
	Name string
	// SampleHosts and SamplePaths are the hosts and paths of the sample requests.
	SampleHosts, SamplePaths []string
	// StrippedPrefixes are the path prefixes that handle_path and uri strip_prefix remove.
	StrippedPrefixes []string

	tree   routeWalk
	routes caddyhttp.RouteList
}

// Sites returns the sites of a server.
func Sites(server *caddyhttp.Server) []*Site {
	var sites []*Site
	var bareRoutes caddyhttp.RouteList
	for _, route := range server.Routes {
		if route.Terminal {
			sites = append(sites, newSite(server, caddyhttp.RouteList{route}))
		} else { // the only site of a server has no route around its directives, unless it has a host
			bareRoutes = append(bareRoutes, route)
		}
	}

	if bareRoutes != nil {
		sites = append(sites, newSite(server, bareRoutes))
	}
	return sites
}

// newSite returns the site that consists of routes, with the samples that their matchers suggest.
func newSite(server *caddyhttp.Server, routes caddyhttp.RouteList) *Site {
	s := &Site{tree: routeWalk{server: server}, routes: routes}

	found := patterns{hosts: map[string]bool{}, paths: map[string]bool{"/*": true}}
	found.addRoutes(s.tree, routes, "")
	s.SamplePaths = withOverlappingPaths(slices.Sorted(maps.Keys(found.paths)))
	s.SampleHosts = slices.Sorted(maps.Keys(found.hosts))
	s.StrippedPrefixes = found.prefixes

	if hosts := hostsOf(routes[0]); routes[0].Terminal && len(hosts) > 0 {
		s.Name = hosts[0]
		return s
	}
	if len(server.Listen) > 0 {
		s.Name = server.Listen[0]
	}
	s.SampleHosts = append(s.SampleHosts, AnyHost)
	return s
}

func hostsOf(route caddyhttp.Route) []string {
	for _, matcher := range slices.Concat(route.MatcherSets...) {
		if hosts, ok := matcher.(*caddyhttp.MatchHost); ok {
			return *hosts
		}
	}
	return nil
}

// patterns collects the hosts and paths that the matchers of a site name.
type patterns struct {
	hosts, paths map[string]bool
	prefixes     []string
}

// addRoutes adds the patterns of routes. stripped is the prefix that has been removed from the path before them.
func (p *patterns) addRoutes(t routeWalk, routes caddyhttp.RouteList, stripped string) {
	for _, route := range routes {
		p.addMatchers(route.MatcherSets, stripped)

		for _, handler := range route.Handlers {
			if h, ok := handler.(*rewrite.Rewrite); ok && h.StripPathPrefix != "" {
				prefix := stripped + "/" + strings.Trim(h.StripPathPrefix, "/")
				p.prefixes = append(p.prefixes, prefix)
				// Every request loses the prefix, so later matchers see the path without it.
				if len(route.MatcherSets) == 0 {
					stripped = prefix
				}
			}

			inner, nested := t.enterBlock(handler)
			p.addRoutes(inner, nested, stripped)
		}
	}
}

// addMatchers adds the hosts and paths that matchers name, also within a "not". It puts stripped before each path.
func (p *patterns) addMatchers(sets caddyhttp.MatcherSets, stripped string) {
	for _, matcher := range slices.Concat(sets...) {
		switch m := matcher.(type) {
		case *caddyhttp.MatchNot:
			p.addMatchers(m.MatcherSets, stripped)
		case *caddyhttp.MatchHost:
			for _, host := range *m {
				p.hosts[host] = true
			}
		case *caddyhttp.MatchPath:
			for _, path := range *m {
				p.paths[stripped+path] = true
			}
		}
	}
}

// withOverlappingPaths returns paths with one such as /api/*.php added for each pair of patterns such as /api/* and
// *.php. These overlap, although neither includes the other. Suffix patterns such as *.php themselves are left out.
func withOverlappingPaths(paths []string) []string {
	var suffixes []string
	for _, path := range paths {
		if strings.HasPrefix(path, "*") {
			suffixes = append(suffixes, path)
		}
	}

	var samplePaths []string
	for _, path := range paths {
		if strings.HasPrefix(path, "*") { // no request has such a path, but its combination with /* stands for it
			continue
		}
		samplePaths = append(samplePaths, path)
		if prefix, isPrefix := strings.CutSuffix(path, "*"); isPrefix {
			for _, suffix := range suffixes {
				samplePaths = append(samplePaths, prefix+suffix)
			}
		}
	}
	return samplePaths
}

// Handlers returns all handlers of the site, including those in blocks.
func (s *Site) Handlers() []caddyhttp.MiddlewareHandler { return s.tree.handlers(s.routes) }

func (t routeWalk) handlers(routes caddyhttp.RouteList) []caddyhttp.MiddlewareHandler {
	var all []caddyhttp.MiddlewareHandler
	for _, route := range routes {
		for _, handler := range route.Handlers {
			inner, nested := t.enterBlock(handler)
			all = append(all, handler)
			all = append(all, inner.handlers(nested)...)
		}
	}
	return all
}

// SharesPortWith reports whether Caddy chooses between two sites by the host of a request.
func (s *Site) SharesPortWith(other *Site) bool { return s.tree.server == other.tree.server }
