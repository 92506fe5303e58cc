package site

import (
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// Evasion is a way in which an application may read a path, and with which the request would have gone to a dgate
// handler that it has missed.
type Evasion struct {
	Gateway caddyhttp.MiddlewareHandler
	Path    string // escaped, as that handler would have got it
	// IsLooseSpelling is true if the two paths differ in no more than letter case or a trailing slash.
	IsLooseSpelling bool
}

// Spellings finds the paths that evade the matchers of a site's dgate handlers.
type Spellings struct {
	site           *Site
	hasFallthrough func(caddyhttp.MiddlewareHandler) bool

	// namedTwins has the paths that the site names, under the same path with its trailing slash added or removed. Both
	// are in lower case.
	namedTwins map[string]string
	heedsCase  bool // a matcher has a regular expression; the matcher path ignores letter case
}

// NewSpellings prepares the search for a site. hasFallthrough reports whether a dgate handler has that option.
func NewSpellings(s *Site, hasFallthrough func(caddyhttp.MiddlewareHandler) bool) *Spellings {
	sp := &Spellings{site: s, hasFallthrough: hasFallthrough, namedTwins: map[string]string{}}

	named := map[string]bool{}
	for _, pattern := range s.SamplePaths {
		named[strings.ToLower(strings.TrimSuffix(pattern, "*"))] = true
	}
	for path := range named {
		twin, hasSlash := strings.CutSuffix(path, "/")
		if !hasSlash {
			twin = path + "/"
		}
		if !named[twin] { // a site that names both means them to differ
			sp.namedTwins[twin] = path
		}
	}

	sp.heedsCase = slices.ContainsFunc(s.Slots(), func(slot Slot) bool { return hasPathRegexp(slot.route.MatcherSets) })
	return sp
}

func hasPathRegexp(sets caddyhttp.MatcherSets) bool {
	return slices.ContainsFunc(slices.Concat(sets...), func(matcher any) bool {
		if not, ok := matcher.(*caddyhttp.MatchNot); ok {
			return hasPathRegexp(not.MatcherSets)
		}
		_, ok := matcher.(*caddyhttp.MatchPathRE)
		return ok
	})
}

// Evasions returns the evasions of the escaped path that a client has sent. It follows no sample for an ordinary path.
func (sp *Spellings) Evasions(host, sent string) []Evasion {
	resolved := urlpath.Clean(sent)
	others := sp.appendLooseSpellings(nil, resolved)
	numLoose := len(others)

	if urlpath.HasAmbiguousSegments(resolved) {
		readings, _ := urlpath.Readings(resolved) // the router rejects a path with too many
		for _, reading := range readings {
			others = sp.appendLooseSpellings(append(others, reading), reading)
		}
	}
	if resolved != sent {
		others = append(others, resolved)
	}
	if len(others) == 0 {
		return nil
	}

	// If the path itself leads to a handler, then another part of its matcher has excluded the request.
	own := sp.gatewayStops(host, sent)
	var evasions []Evasion
	for i, other := range others {
		for _, stop := range sp.gatewayStops(host, other) {
			if !slices.ContainsFunc(own, func(s Stop) bool { return s.Handler == stop.Handler }) {
				evasion := Evasion{Gateway: stop.Handler, Path: stop.escapedPath, IsLooseSpelling: i < numLoose}
				evasions = append(evasions, evasion)
			}
		}
	}
	return evasions
}

// Routed returns the readings of an escaped path that would reach a dgate handler unchanged, if a client sent them.
func (sp *Spellings) Routed(host, path string) (routed []router.RoutedPath) {
	readings := []string{path}
	for _, evasion := range sp.Evasions(host, path) {
		readings = append(readings, evasion.Path)
	}
	readings = append(readings, strings.ToLower(path)) // Caddy's matchers ignore letter case, but routes do not

	for _, reading := range slices.Compact(readings) {
		for _, stop := range sp.gatewayStops(host, reading) {
			if urlpath.Normalize(stop.escapedPath) != urlpath.Normalize(reading) {
				continue
			}
			const arbitraryPath = "/-"
			isSame := func(other Stop) bool { return other.Handler == stop.Handler }
			takesAll := slices.ContainsFunc(sp.gatewayStops(host, arbitraryPath), isSame)
			routed = append(routed, router.RoutedPath{Escaped: reading, IsSingledOut: !takesAll})
		}
	}
	return routed
}

// appendLooseSpellings appends the spellings of an escaped path with another letter case or trailing slash, if the
// site's matchers can tell them apart.
func (sp *Spellings) appendLooseSpellings(spellings []string, path string) []string {
	lower := strings.ToLower(urlpath.Normalize(path))
	if twin, ok := sp.namedTwins[lower]; ok {
		if strings.HasSuffix(twin, "/") {
			spellings = append(spellings, path+"/")
		} else {
			spellings = append(spellings, strings.TrimSuffix(path, "/"))
		}
	}

	if sp.heedsCase && lower != urlpath.Normalize(path) {
		spellings = append(spellings, strings.ToLower(path))
	}
	return spellings
}

// gatewayStops returns the dgate handlers that a request for an escaped path may reach.
func (sp *Spellings) gatewayStops(host, path string) []Stop {
	stops := sp.site.TraceSample(Sample{
		Host:         host,
		Path:         urlpath.DecodeNormal(urlpath.Normalize(path)),
		FallsThrough: func(gateway caddyhttp.MiddlewareHandler, _ string) bool { return sp.hasFallthrough(gateway) },
		isRequest:    true,
	})
	return slices.DeleteFunc(stops, func(stop Stop) bool { return stop.Role != Gateway || !stop.IsReachable })
}
