package router

import (
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// Match is a route, and how a request fits its pattern.
type Match struct {
	Route  *Route
	Params []urlpath.Param // only with NeedsParams
	Path   string          // escaped
	// Rejection is set for a CORS preflight or a PURGE, which the route does not serve, but which refers to a request
	// of the route. It is the response unless a step responds.
	Rejection *httpmsg.StatusError
	// Ambiguity is set if the request may proceed only after it has passed steps of other routes. It can also accompany
	// a 404, for when the request falls through to another handler.
	Ambiguity *Ambiguity

	rest           string // what the wildcard matched, in the form of Path
	rewritten      string // the result of the route's rewrite, escaped
	strippedLength int32  // length of the prefix of Path that stripPath or rewrite replaces before a wildcard
	wildcard       bool

	// HasDotSegments reports that Path has dot segments, which only literalPaths allows.
	HasDotSegments bool
}

// UpstreamPath returns the escaped path after stripPath or rewrite. slash reports that a lone slash must be kept, as
// when the pattern /a* strips /a/ to /.
func (m *Match) UpstreamPath() (path string, slash bool) {
	switch {
	case m.rewritten != "":
		return m.rewritten, false
	case !m.Route.Resource.StripPath:
		return m.Path, false
	case m.wildcard:
		return m.rest, m.Path[m.strippedLength:] == "/"
	}
	return "", false
}

// StrippedPrefix returns the start of Path that stripPath removes.
func (m *Match) StrippedPrefix() string {
	if m.wildcard {
		return m.Path[:m.strippedLength]
	}
	return m.Path
}

// Match finds the route of a request. The error is an *httpmsg.StatusError: 404, 405, that of a condition, or 400 if
// the path is ambiguous or its dot segments lead out of the pattern. It can also be [ErrRedirectToDirectory].
func (rt *Router) Match(r *http.Request, conditions Evaluator) (Match, error) {
	path := urlpath.NormalOf(r.URL)
	if path == "" || path[0] != '/' {
		return Match{}, httpmsg.Errorf(http.StatusNotFound, "path %q does not begin with a slash", path)
	}

	s := rt.searchFor(r, conditions)
	defer s.release()
	m, err := s.match(httpmsg.Method(r), path)
	if s.err != nil { // a route's condition could not be evaluated
		return Match{}, s.err
	}
	return m, err
}

// match does the work of [Router.Match]: it finds the route, resolves dot segments, captures the parameters and checks
// for ambiguity. path is in normal form.
func (s *search) match(method, path string) (Match, error) {
	escaped := s.request.URL.EscapedPath()
	entry := s.lookup(method, path)
	if entry == nil {
		rejection := s.noMatchError(method, path)
		// A preflight or a PURGE may still be answered by a step of the route that it refers to.
		referenced := s.referencedMatch(path)
		if referenced.Route == nil {
			return Match{Ambiguity: s.checkUnrouted(rejection, method, escaped)}, rejection
		}
		referenced.Rejection = rejection
		return referenced, nil
	}

	if s.isPreflight && entry.Route.Resource.AnyMethod() {
		// A route for all methods must not take the preflight of a request that another route will serve.
		referenced := s.referencedMatch(path)
		if referenced.Route != nil && referenced.Route != entry.Route && referenced.Route.answersPreflights {
			referenced.Rejection = httpmsg.Errorf(http.StatusMethodNotAllowed, "no route for %s %s", method, path)
			return referenced, nil
		}
		// referencedMatch has looked up another method. Repeat the lookup, because the check for ambiguity below
		// continues from the last one.
		s.lookup(method, path)
	}

	m := Match{Route: entry.Route, Path: escaped, wildcard: entry.matcher.EndsWithWildcard()}
	if urlpath.HasDotSegments(escaped) {
		var err error
		if path, err = s.resolveDots(&m, entry, method, path); err != nil {
			return Match{}, err
		}
	}

	if err := m.capture(s, entry, path); err != nil {
		return Match{}, err
	}
	if err := s.checkAmbiguityOrRedirect(&m, entry, method, path); err != nil {
		return Match{}, err
	}
	if len(s.guardedPaths.byApplication) > 0 {
		if err := s.checkBypasses(&m, method); err != nil {
			return Match{}, err
		}
	}
	return m, nil
}

// capture keeps the values of the wildcard and the parameters, if the route uses them.
func (m *Match) capture(s *search, entry *Entry, path string) error {
	strips := m.wildcard && m.Route.Resource.StripPath
	if !strips && !m.Route.NeedsParams && m.Route.rewriteTemplate == nil {
		return nil
	}

	s.matchAndCapture(entry.matcher, path) // fills s.capturedValues
	if strips {
		// The wildcard is the last value.
		wildcardValue := urlpath.DecodeNormal(s.capturedValues[len(s.capturedValues)-1])
		m.setStrippedRest(urlpath.EscapedSuffix(m.Path, len(wildcardValue)))
	}
	if m.Route.NeedsParams {
		m.Params = paramsOf(entry.matcher, s.capturedValues)
	}
	if m.Route.rewriteTemplate != nil {
		return m.rewrite(entry.matcher, path, s.capturedValues)
	}
	return nil
}

func paramsOf(pattern *pathtree.Pattern, values []string) []urlpath.Param {
	params := make([]urlpath.Param, len(values))
	for i, value := range values {
		params[i] = urlpath.Param{Name: pattern.Name(i), Value: urlpath.DecodeNormal(value)}
	}
	return params
}

// referencedMatch returns the route of the request that a CORS preflight announces, or of the GET that a PURGE is
// about. The route must have steps, because only a step can respond to either. Otherwise the result has no Route.
// The parameters are captured too, because the route's hooks may use them to choose a service that has such a step.
func (s *search) referencedMatch(path string) (m Match) {
	var method string
	switch s.request.Method {
	case http.MethodOptions:
		method = s.request.Header.Get("Access-Control-Request-Method")
	case "PURGE":
		method = http.MethodGet
	}
	if method == "" {
		return m
	}

	if entry := s.lookup(method, path); entry != nil && len(entry.Route.Steps) > 0 {
		m.Route = entry.Route
		if entry.Route.NeedsParams {
			s.matchAndCapture(entry.matcher, path) // fills s.capturedValues
			m.Params = paramsOf(entry.matcher, s.capturedValues)
		}
	}
	return m
}

// noMatchError returns 405 if the path has routes for other methods, and otherwise 404.
func (s *search) noMatchError(method, path string) *httpmsg.StatusError {
	// An error in the condition of a route for another method must not fail the request.
	defer func(err *httpmsg.StatusError) { s.err = err }(s.err)

	allow := s.allowedMethods(path)
	if allow == nil {
		return httpmsg.Errorf(http.StatusNotFound, "no route for %s", path)
	}
	err := httpmsg.Errorf(http.StatusMethodNotAllowed, "no route for %s %s", method, path)
	err.Allow = allow
	return err
}

// allowedMethods returns the sorted methods for which a path has a route.
func (s *search) allowedMethods(path string) (allow []string) {
	for _, methods := range [...][]string{resource.Methods, s.Methods} {
		for _, m := range methods {
			if s.lookup(m, path) != nil {
				allow = append(allow, m)
			}
		}
	}
	slices.Sort(allow)
	return allow
}
