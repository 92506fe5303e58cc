package router

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// claim is a guarded pattern that matches the path which an application gets through another route.
type claim struct {
	*guardedPath
	entry   *Entry // of the route's own pattern, on the request's host if the route serves that
	path    string // the normal path by which the route leads to the same path of the application
	isExact bool   // false if the pattern matches only in another letter case, or with another trailing slash
	onHost  bool   // whether the route serves the request's host
}

// compareClaims puts the routes for the request's host first, and then more specific patterns. Among equals, loose
// matches come first, because an exact match may end the search.
func compareClaims(a, b claim) int {
	return cmp.Or(
		compareBools(!a.onHost, !b.onHost),
		pathtree.Compare(a.exact, b.exact),
		compareBools(a.isExact, b.isExact),
		Compare(a.entry, b.entry),
		compareEntries(a.entry, b.entry),
	)
}

// findClaims returns the guarded patterns that match a normal path of the application, and are more specific than those
// by which the request's own route leads there. Hosts count only if both routes list them.
func (s *search) findClaims(m *Match, request *forwardedRequest, path string) (claims []claim) {
	s.folded = pathtree.AppendFolded(s.folded[:0], path)
	if !strings.HasSuffix(path, "/") {
		s.folded = append(s.folded, '/')
	}

	visit := func(guarded *guardedPath) {
		if guarded.route.Resource.Name == m.Route.Resource.Name {
			return
		}
		if c, ok := s.claimOf(guarded, request, path); ok {
			claims = append(claims, c)
		}
	}

	request.trees[AnyHost].VisitCandidates(s.folded, visit)
	if request.route.hosts == nil {
		request.trees[listedHosts].VisitCandidates(s.folded, visit)
		return claims
	}
	for host := range keysOfHost(s.host) {
		request.trees[host].VisitCandidates(s.folded, visit)
	}
	return claims
}

// claimOf returns the claim of a guarded pattern to a normal path of the application, if it has one. s.folded must hold
// the folded path.
func (s *search) claimOf(guarded *guardedPath, request *forwardedRequest, path string) (c claim, ok bool) {
	probe := Entry{Route: guarded.route}
	if !probe.servesOrImplies(request.method) && !probe.servesOrImplies(strings.ToUpper(request.method)) {
		return c, false
	}
	if s.listsPath(request, guarded.exact) {
		return c, false
	}

	isExact := s.matchAndCapture(guarded.exact, path)
	if !isExact && (request.route.LiteralPaths || !s.matchesFolded(guarded.folded)) {
		return c, false
	}

	clientPath := guarded.clientPath(s.capturedValues)
	matcher := guarded.source
	if guarded.partOf != nil {
		matcher = guarded.partOf.source
		if !s.matchesLoosely(guarded.foldedSource, clientPath) {
			return c, false
		}
	}

	hosts := guarded.route.HostKeys()
	hostIndex := slices.IndexFunc(hosts, func(key HostKey) bool { return key.Covers(HostKey(s.host)) })
	host := hosts[max(hostIndex, 0)]
	return claim{
		guardedPath: guarded,
		entry:       &Entry{Route: guarded.route, Host: host, Index: guarded.index, matcher: matcher},
		path:        clientPath,
		isExact:     isExact,
		onHost:      hostIndex >= 0,
	}, true
}

// listsPath reports whether the request's own route has a pattern for the path in s.folded that is at least as specific
// as a guarded one. That is how a route opens a guarded path on purpose.
func (s *search) listsPath(request *forwardedRequest, guarded *pathtree.Pattern) bool {
	return slices.ContainsFunc(request.route.forwardedPatterns(request.basePath), func(own forwardedPattern) bool {
		return pathtree.Compare(own.exact, guarded) <= 0 && s.matchesFolded(own.folded)
	})
}

// claimHolds reports whether the condition of the claim's route holds for some reading of the request, had that been
// sent to the route. A condition that cannot be evaluated holds.
func (s *search) claimHolds(c claim, method string) bool {
	condition := c.route.condition
	if condition == nil {
		return true
	}

	paths := []string{c.path}
	if condition.pathCondition != nil {
		spellings := condition.pathCondition.spellings(c.path)
		paths = slices.Compact(spellings[:])
	}
	methods := slices.Compact([]string{method, strings.ToUpper(method)})
	if method == http.MethodHead {
		methods = append(methods, http.MethodGet)
	}

	for _, method := range methods {
		for _, path := range paths {
			s.pathOverride = path
			if s.holdsForAnyValue(c.entry, method, c.path) {
				return true
			}
		}
	}
	return false
}

// holdsForAnyValue reports whether the condition of an entry may hold, with all of the repeated values that it reads or
// with any one of them.
func (s *search) holdsForAnyValue(entry *Entry, method, path string) bool {
	s.maxRepeatCount = 0
	for nth := 0; nth <= s.maxRepeatCount; nth++ { // holds may raise s.maxRepeatCount
		s.repeatedValueNumber = nth
		if holds, err := s.holds(entry, method, path); holds || err != nil || s.maxRepeatCount > MaxRepeats {
			return true
		}
	}
	return false
}

// isPublished reports whether the claimed path is an exception from its guards, as /admin/login may be from those of
// /admin/*: on the guarded route's own host, a route without them serves it from the same place. path is the
// normal path of the application.
func (s *search) isPublished(c claim, request *forwardedRequest, path string) bool {
	if !c.isExact {
		return false
	}

	// A condition that fails for the other path must not fail this request.
	defer func(host string, err *httpmsg.StatusError) { s.host, s.err = host, err }(s.host, s.err)
	s.host = string(c.entry.Host)
	s.pathOverride = c.path
	s.repeatedValueNumber = 0
	winner := s.lookup(request.method, c.path)
	if winner == nil || winner.Route.condition != nil || winner.Route.Shares != nil || Compare(winner, c.entry) > 0 {
		return false
	}

	exception := winner.Route
	// A module there may authenticate, even if it does not say so.
	isMissing := func(g Guard) bool { return g.Policy != "redirect" && s.avoids(request, exception, g, c.path) }
	if slices.ContainsFunc(exception.Guards, isMissing) || !exception.sharesApplication(c.route) {
		return false
	}
	return slices.ContainsFunc(exception.Destinations, func(destination resource.Destination) bool {
		own := exception.forwardedPatterns(destination.BasePath)[winner.Index].exact
		return pathtree.Compare(own, c.exact) <= 0 && s.matchAndCapture(own, path)
	})
}
