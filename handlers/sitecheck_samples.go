package handlers

import (
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/site"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
)

// samplePathsFor returns sample paths with which to follow a route's pattern through a site: the pattern itself, and
// the site's own paths that fall within it. Each is also tried with the prefixes that the site strips.
func samplePathsFor(s *site.Site, pattern string) []string {
	paths := []string{pattern}
	for _, prefix := range s.StrippedPrefixes {
		paths = append(paths, prefix+pattern)
	}

	for _, sitePath := range s.SamplePaths {
		isWithin := func(prefix string) bool { return patternMayMatch(prefix+pattern, sitePath) }
		if isWithin("") || slices.ContainsFunc(s.StrippedPrefixes, isWithin) {
			paths = append(paths, sitePath)
		}
	}
	return paths
}

// patternMayMatch reports whether a path has the literal start of a route's pattern.
func patternMayMatch(pattern, path string) bool {
	if i := strings.IndexAny(pattern, "{*"); i >= 0 {
		return strings.HasPrefix(path, pattern[:i])
	}
	return path == pattern
}

// arrival is a sample request that has reached a dgate handler, with the access rule that it passed on its way.
type arrival struct {
	sample  site.Sample
	gateway *Gateway
	path    string // after rewrites
	access  site.Access
}

// arrivalsAt follows a sample request through a site, and returns an arrival for each dgate handler that it may reach.
func arrivalsAt(s *site.Site, host, path string) []arrival {
	fallsThrough := func(handler caddyhttp.MiddlewareHandler, _ string) bool { return hasFallthrough(handler) }
	sample := site.Sample{Host: host, Path: path, FallsThrough: fallsThrough}
	stops := s.TraceSample(sample)

	var all []arrival
	for i, stop := range stops {
		if stop.IsReachable && stop.Role == site.Gateway {
			all = append(all, arrival{
				sample:  sample,
				gateway: stop.Handler.(*Gateway),
				path:    stop.Path,
				access:  site.AccessTo(stops[:i+1]),
			})
		}
	}
	return all
}

// arrivalsFor follows sample requests through a host of the site s, and returns those that reach a dgate handler with a
// path of the route. The sample paths come from the route and from the sites in sources.
func arrivalsFor(route *gateway.Route, s *site.Site, host string, sources ...*site.Site) []arrival {
	var all []arrival
	for _, pattern := range route.Resource.Paths {
		var paths []string
		for _, source := range sources {
			paths = append(paths, samplePathsFor(source, pattern)...)
		}
		slices.Sort(paths)

		for _, path := range slices.Compact(paths) {
			for _, a := range arrivalsAt(s, host, path) {
				if patternMayMatch(pattern, a.path) {
					all = append(all, a)
				}
			}
		}
	}
	return all
}
