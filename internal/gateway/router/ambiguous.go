package router

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// Ambiguity says that an upstream may mistake a request for one that belongs to other routes, which have steps that the
// request's own route lacks.
type Ambiguity struct {
	// Routes are those other routes. Their missing steps can all run on a copy of this request.
	Routes []*Route
	// Bypasses are the routes that guard the path which the application gets. If there are neither Routes nor Bypasses,
	// the request cannot proceed.
	Bypasses []Bypass
	// Err is the response to a request that does not pass the missing steps.
	Err *httpmsg.StatusError
}

// Bounds on the lookups for one request.
const (
	maxSpellings = 16 // of one reading of a path
	// MaxRepeats is how often a parameter, header or cookie that a condition reads may be repeated.
	MaxRepeats = 16
)

func ambiguousPath(format string, args ...any) *httpmsg.StatusError {
	return httpmsg.Errorf(
		http.StatusBadRequest,
		"ambiguous path: "+format+"; if the upstream takes paths literally, set literalPaths on its service",
		args...,
	)
}

// checkAmbiguity looks up each reading of a request: each way in which an upstream may interpret its path, its method
// and its repeated values. If a reading leads to a route with a guard (a step that can reject requests) that the
// matched route lacks, it returns a 400 error or sets m.Ambiguity.
//
// path is the request's path in normal form, and entry is what the last lookup of s has found for it. No other lookup
// may come between that one and this call.
func (s *search) checkAmbiguity(m *Match, entry *Entry, method, path string) *httpmsg.StatusError {
	var pathReadings []string
	if !m.Route.LiteralPaths && m.mayHaveOtherReadings() {
		var err *httpmsg.StatusError
		if pathReadings, err = s.pathReadingsToCheck(m); err != nil {
			return err
		}
	} else if len(s.guards) == 0 && s.maxRepeatCount == 0 {
		// The path is unambiguous, no route has a guard, and no value is repeated.
		return nil
	}

	upper := strings.ToUpper(method)             // some frameworks accept "get"
	methods := [...]string{method, upper, upper} // an array, to avoid an allocation; Compact drops the duplicates
	// Without a route, also try the routes for other methods: with the plain path, the request would have got 405 from
	// them instead of falling through.
	if m.Route == unrouted {
		methods[2] = anyMethod
	}

	for i, method := range slices.Compact(methods[:]) {
		isOwnMethod := i == 0
		if err := s.checkMethod(m, entry, pathReadings, method, path, isOwnMethod); err != nil {
			return err
		}
	}
	return nil
}

// pathReadingsToCheck returns the other readings of a request's path if they can matter: if the route opens a part of a
// service that is otherwise closed, if one of its steps decides by path parameters, or if other routes have other
// guards. The error is a 400 for a path with hidden dot segments, or with too many readings.
func (s *search) pathReadingsToCheck(m *Match) ([]string, *httpmsg.StatusError) {
	// m.rest is the part of the path that the wildcard has matched.
	if urlpath.HasHiddenDots(m.Path) || urlpath.HasHiddenDots(m.rest) {
		if !m.Route.Resource.HasUpstream() {
			return nil, httpmsg.Errorf(
				http.StatusBadRequest, "ambiguous path: a server may find a dot segment in %q", m.Path,
			)
		}
		return nil, ambiguousPath("an upstream may find a dot segment in %q", m.Path)
	}

	if m.Route.isPublicProxy() || m.Route.rejectsByPathParams || s.hasGuardMissingFrom(m.Route) {
		return m.readings()
	}
	return nil, nil
}

// checkMethod checks a request with one reading of its method: first with its repeated values as they were sent, then
// with each of them alone. Each time, it checks path and its other readings. matched is the entry that serves the
// request as it was sent. isOwnMethod is true if method is spelled as the client sent it.
func (s *search) checkMethod(
	m *Match, matched *Entry, pathReadings []string, method, path string, isOwnMethod bool,
) *httpmsg.StatusError {
	for nth := 0; nth <= s.maxRepeatCount; nth++ { // the lookups may raise s.maxRepeatCount
		if s.maxRepeatCount > MaxRepeats && s.hasGuardMissingFrom(m.Route) {
			return httpmsg.Errorf(
				http.StatusBadRequest,
				"ambiguous request: a value that a route's condition reads is repeated more than %d times",
				MaxRepeats,
			)
		}
		if nth > MaxRepeats {
			break
		}

		// Conditions see the nth of the repeated values, or all of them for 0, and the request's own path.
		s.repeatedValueNumber = nth
		s.pathOverride = ""
		entry := matched
		if !isOwnMethod || nth > 0 {
			entry = s.lookup(method, path)
		}
		if isOwnMethod && nth > 0 && m.Route.escapesPublicPart(entry) {
			return httpmsg.Errorf(
				http.StatusBadRequest,
				"ambiguous request: with one of its repeated values, it is not public (denyByDefault)",
			)
		}

		if err := s.checkReading(m, entry, method, path); err != nil {
			return err
		}
		if err := s.checkPathReadings(m, matched, pathReadings, method, path, isOwnMethod); err != nil {
			return err
		}
	}
	return nil
}

// checkPathReadings checks the other readings of a request's path, for one method and the repeated value that
// s.repeatedValueNumber selects. matched is the entry that serves path. isOwnMethod is true if method is spelled as the
// client sent it.
func (s *search) checkPathReadings(
	m *Match, matched *Entry, readings []string, method, path string, isOwnMethod bool,
) *httpmsg.StatusError {
	for _, reading := range readings {
		s.pathOverride = urlpath.Normalize(reading)
		servingEntry := s.lookup(method, s.pathOverride)
		if s.repeatedValueNumber == 0 && isOwnMethod && m.Route.escapesPublicPart(servingEntry) {
			return ambiguousPath(
				"an upstream may read %q as %q, which is not public (denyByDefault)", m.Path, s.pathOverride,
			)
		}

		sameRoute := servingEntry != nil && servingEntry.Route == m.Route
		if sameRoute && m.Route.rejectsByPathParams &&
			!slices.Equal(s.params(matched, path), s.params(servingEntry, s.pathOverride)) {
			return ambiguousPath(
				"an upstream may read %q as %q, with other parameters than a step of route %s sees", m.Path,
				s.pathOverride, m.Route.Resource.Name,
			)
		}

		s.isLooseReading = strings.Count(s.pathOverride, ";") < strings.Count(path, ";") // it drops parameters
		if err := s.checkReading(m, servingEntry, method, s.pathOverride); err != nil {
			return err
		}
	}
	return nil
}

// isPublicProxy reports whether the route opens a part of a service to everyone, while denyByDefault closes the rest.
func (route *Route) isPublicProxy() bool {
	return route.denyByDefault && route.Resource.Public && route.Resource.HasUpstream()
}

// escapesPublicPart reports whether a reading of a request to this route lies outside the part of its service that is
// known to be published. servingEntry is the entry that would serve the reading, or nil. The steps of that entry say
// something about the service only if the entry forwards the same path to the same service.
func (route *Route) escapesPublicPart(servingEntry *Entry) bool {
	if !route.isPublicProxy() || (servingEntry != nil && servingEntry.Route == route) {
		return false
	}
	if servingEntry == nil {
		return true
	}
	rewritten := servingEntry.Route.RewriteKey != "" || route.RewriteKey != ""
	return !servingEntry.Route.coversServices(route) || rewritten
}

// params returns the parameters of an entry for a path that it matches, without the wildcard.
func (s *search) params(entry *Entry, path string) []urlpath.Param {
	s.matchAndCapture(entry.matcher, path)
	if entry.matcher.EndsWithWildcard() {
		s.capturedValues = s.capturedValues[:len(s.capturedValues)-1]
	}
	return paramsOf(entry.matcher, s.capturedValues)
}

// unrouted stands for the handler to which a request without a route falls through. It has no steps.
var unrouted = &Route{Resource: new(resource.Route)} //nolint:gochecknoglobals // it never changes

// checkUnrouted is checkAmbiguity for a request that matches no route. rejection is the error of routing it, and
// escaped is its path. It returns nil if the request may fall through to the next handler without further steps.
func (s *search) checkUnrouted(rejection *httpmsg.StatusError, method, escaped string) *Ambiguity {
	if len(s.guards) == 0 || rejection.Status != http.StatusNotFound || s.err != nil {
		return nil
	}

	m := Match{Route: unrouted, Path: urlpath.Clean(escaped)}
	if m.Path != escaped { // nginx merges slashes first, and would take /a//../admin for /admin instead of /a/admin
		urlpath.SetEscaped(s.request.URL, m.Path)
	}

	path := urlpath.Normalize(m.Path)
	err := s.checkAmbiguityOrRedirect(&m, s.lookup(method, path), method, path)
	if err == nil {
		hadDots := m.Path != escaped
		err = s.checkHiddenGuardsOfPath(&m, method, hadDots)
	}
	err = cmp.Or(err, s.err) // s.err is set if a condition could not be evaluated
	s.err = nil
	if err != nil {
		return &Ambiguity{Err: err}
	}
	return m.Ambiguity
}

// checkReading checks one reading of the request. servingEntry is the entry that would serve it, or nil.
func (s *search) checkReading(m *Match, servingEntry *Entry, method, path string) *httpmsg.StatusError {
	err := s.requireMissingSteps(m, servingEntry, method, path)
	s.isLooseReading = false
	if err != nil || m.Route.LiteralPaths {
		return err
	}
	return s.checkLooseSpellings(m, servingEntry, method, path)
}

// requireMissingSteps makes a request meet those steps of servingEntry, which may be nil, that its own route lacks. If
// they can all run on a copy of the request, it adds the entry's route to m.Ambiguity. Otherwise it returns a 400
// error. reading is a path or a pattern.
func (s *search) requireMissingSteps(m *Match, servingEntry *Entry, method, reading string) *httpmsg.StatusError {
	if servingEntry == nil || servingEntry.Route == m.Route {
		return nil
	}
	// A route with literalPaths does not claim other spellings of its paths from a request that has no route.
	if m.Route == unrouted && servingEntry.Route.LiteralPaths && reading != urlpath.NormalOf(s.request.URL) {
		return nil
	}
	return s.requireSteps(m, servingEntry, servingEntry.Route.guardsToCheck, method, reading)
}

// requireSteps is like requireMissingSteps, but considers only the given steps of servingEntry.
func (s *search) requireSteps(
	m *Match,
	servingEntry *Entry,
	steps []Guard,
	method, reading string,
) *httpmsg.StatusError {
	if servingEntry.Route.Shares != nil {
		return s.requireStepsOfShares(m, servingEntry, steps, method, reading)
	}

	for _, g := range steps {
		alreadyRequired := g.runsOnCopy && m.Ambiguity != nil && slices.Contains(m.Ambiguity.Routes, servingEntry.Route)
		if alreadyRequired || m.Route.Enforces(g) {
			continue
		}
		if s.isExcused(m.Route, servingEntry.Route, g) || s.isHarmlessToSkip(m, servingEntry, g) {
			continue
		}

		err := s.missingStepError(m, servingEntry.Route, g, method, reading)
		if !g.runsOnCopy { // the step cannot be tried on a copy of the request, so the request cannot pass it
			return err
		}
		if m.Ambiguity == nil {
			m.Ambiguity = &Ambiguity{Err: err}
		}
		m.Ambiguity.Routes = append(m.Ambiguity.Routes, servingEntry.Route)
	}
	return nil
}

// requireStepsOfShares is requireSteps for a route that splits its traffic, which has its steps in the chains of its
// shares.
func (s *search) requireStepsOfShares(
	m *Match, servingEntry *Entry, steps []Guard, method, reading string,
) *httpmsg.StatusError {
	for _, share := range servingEntry.Route.Shares {
		entry := *servingEntry
		entry.Route = share
		notInShare := func(g Guard) bool { return !slices.Contains(share.guardsToCheck, g) }
		shareSteps := slices.DeleteFunc(slices.Clone(steps), notInShare)
		if err := s.requireSteps(m, &entry, shareSteps, method, reading); err != nil {
			return err
		}

		// A step that runs on a copy of the request has to be passed only once, so later shares do not require it.
		isRequiredOnce := func(g Guard) bool { return g.runsOnCopy && slices.Contains(shareSteps, g) }
		steps = slices.DeleteFunc(slices.Clone(steps), isRequiredOnce)
	}
	return nil
}

// missingStepError returns the 400 error for a request that avoids the step g of the route other. It says what is
// ambiguous: a repeated value, the method or the path.
func (s *search) missingStepError(m *Match, other *Route, g Guard, method, reading string) *httpmsg.StatusError {
	const problem = "an upstream may read %q as %s %q, for which route %s requires %s"
	switch {
	case s.repeatedValueNumber > 0:
		return httpmsg.Errorf(
			http.StatusBadRequest, "ambiguous request: with one of its repeated values, route %s requires %s",
			other.Resource.Name, g,
		)
	case method != anyMethod && method != httpmsg.Method(s.request) && reading == urlpath.Normalize(m.Path):
		return httpmsg.Errorf(
			http.StatusBadRequest, "ambiguous method: "+problem, m.Path, method, reading, other.Resource.Name, g,
		)
	}
	return ambiguousPath(problem, m.Path, cmp.Or(method, "*"), reading, other.Resource.Name, g)
}

// lacksGuardOf reports whether other can reject a request with a step that route lacks.
func lacksGuardOf(route, other *Route) bool {
	return route != other && slices.ContainsFunc(other.guardsToCheck, func(g Guard) bool { return !route.Enforces(g) })
}

// hasGuardMissingFrom reports whether any route has a guard that route lacks.
func (rt *Router) hasGuardMissingFrom(route *Route) bool {
	for g := range rt.guards {
		if !route.Enforces(g) {
			return true
		}
	}
	return false
}

// mayHaveOtherReadings reports whether the path may have other readings. With stripPath, the pattern /a* turns /ab into
// the segment /b.
func (m *Match) mayHaveOtherReadings() bool {
	if urlpath.HasAmbiguousSegments(m.Path) {
		return true
	}
	partlyStripped := m.strippedLength > 0 && int(m.strippedLength) < len(m.Path)
	return partlyStripped && m.Path[m.strippedLength-1] != '/' && m.Path[m.strippedLength] != '/'
}

// readings returns the escaped request paths that an upstream may confuse with this one. The error is a 400 for a path
// whose readings cannot be listed.
func (m *Match) readings() ([]string, *httpmsg.StatusError) {
	readings, complete := urlpath.Readings(m.Path)
	if complete && m.strippedLength > 0 { // the upstream sees only the rest, and resolves it against its own root
		var forwarded []string
		forwarded, complete = urlpath.Readings(m.rest)
		for _, rest := range forwarded {
			readings = append(readings, strings.TrimSuffix(m.Path[:m.strippedLength], "/")+rest)
		}
	}

	if !complete {
		return nil, ambiguousPath("upstreams may read %q in too many ways", m.Path)
	}
	return readings, nil
}
