package gateway

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/urlpath"
)

// Match is a plan together with how a request fits its pattern.
type Match struct {
	// Plan is what to do with the request.
	Plan *Plan

	namespace *namespace   // nil if the request has none
	params    []hook.Param // only for plans with modules
	path      string       // escaped, without dot segments
	rest      string       // what the wildcard of the pattern matched; the same
	stripped  int          // length of the prefix of path that stripPath or rewrite replaces before a wildcard
	rewritten string       // the result of the route's rewrite, escaped
	wildcard  bool
	strict    bool  // strictPaths of the namespace
	moved     bool  // a policy or a script of one has changed the path: there is no pattern to strip
	refusal   error // for what is no request of the route, but a question about one: see askedAbout
}

// Module names the modules of the route, each with the version that it has here, as in "auth@42".
// It is empty if there are none.
func (m Match) Module() string {
	names := make([]string, len(m.Plan.modules))
	for i, module := range m.Plan.modules {
		names[i] = fmt.Sprintf("%s@%d", module.Name, module.Version)
	}
	return strings.Join(names, ", ")
}

// match finds what to do with a request. The error is a *StatusError: 404, 405, that of a condition, or 400 for a
// path whose dot segments lead out of the pattern that it matches as it is written, or that is
// ambiguous: see checkAmbiguity.
func (rt *router) match(r *http.Request, conditions evaluator) (Match, error) {
	path := urlpath.Normal(r.URL)
	if path == "" || path[0] != '/' {
		return Match{}, fail(http.StatusNotFound, "path %q does not begin with a slash", path)
	}
	s := rt.searchFor(r, conditions)
	defer s.release()
	m, err := s.match(hook.Method(r), path)
	if s.err != nil {
		return Match{}, s.err
	}
	return m, err
}

func (s *search) match(method, path string) (Match, error) {
	r, escaped := s.request, s.request.URL.EscapedPath()
	c := s.lookup(method, path)
	if c == nil {
		refusal := s.noMatch(method, path)
		plan := s.askedAbout(path)
		if plan == nil {
			return Match{}, refusal
		}
		return Match{Plan: plan, refusal: refusal}, nil
	}
	if s.preflight && c.plan.route.AnyMethod() {
		// A route for all methods must not take the preflight of a request that another route will serve.
		if plan := s.askedAbout(path); plan != nil && plan != c.plan && plan.preflights {
			return Match{Plan: plan, refusal: fail(http.StatusMethodNotAllowed, "no route for %s %s", method, path)}, nil
		}
		s.lookup(method, path) // checkAmbiguity continues from the last lookup
	}
	if urlpath.HasDots(escaped) {
		escaped = urlpath.Clean(escaped)
		path = urlpath.Normalize(escaped)
		if s.reading = urlpath.Value(path); s.lookup(method, path) != c {
			return Match{}, fail(http.StatusBadRequest, "path %q escapes %s", path, c.pattern().Text)
		}
		s.reading = ""
		urlpath.Set(r.URL, escaped) // scripts decide by the path that the upstream gets
	}
	m := Match{Plan: c.plan, path: escaped, wildcard: c.matcher.Wildcard(), strict: s.strict}
	if err := m.capture(s, c, path); err != nil {
		return Match{}, err
	}
	if len(s.guards) > 0 {
		if err := s.checkAmbiguity(&m, c, method, path); err != nil {
			return Match{}, err
		}
	}
	return m, nil
}

// capture keeps the values of the wildcard and the parameters, if the plan uses them.
func (m *Match) capture(s *search, c *claim, path string) error {
	strips := m.wildcard && m.Plan.route.StripPath
	scripted := m.Plan.code != nil || m.Plan.chain != nil && m.Plan.chain.scripted
	if !strips && !scripted && m.Plan.template == nil {
		return nil
	}
	s.matches(c.matcher, path)
	if strips {
		m.strip(urlpath.Last(m.path, len(urlpath.Value(s.values[len(s.values)-1]))))
	}
	if scripted {
		m.params = paramsOf(c.matcher, s.values)
	}
	if m.Plan.template != nil {
		return m.rewrite(c.matcher, path, s.values)
	}
	return nil
}

func paramsOf(pattern *pathtree.Pattern, values []string) []hook.Param {
	params := make([]hook.Param, len(values))
	for i, value := range values {
		params[i] = hook.Param{Name: pattern.Name(i), Value: urlpath.Value(value)}
	}
	return params
}

// askedAbout is the plan of the request that a browser asks about before it sends it, or whose responses are to be
// purged, if that has policies: one of them may respond.
func (s *search) askedAbout(path string) *Plan {
	var method string
	switch s.request.Method {
	case http.MethodOptions:
		method = s.request.Header.Get("Access-Control-Request-Method")
	case "PURGE":
		method = http.MethodGet
	}
	if method == "" {
		return nil
	}
	if c := s.lookup(method, path); c != nil && c.plan.chain != nil {
		return c.plan
	}
	return nil
}

// noMatch tells a wrong path from a wrong method.
func (s *search) noMatch(method, path string) *StatusError {
	defer func(err error) { s.err = err }(s.err) // the conditions of other methods cannot fail the request
	var allow []string
	for _, methods := range [...][]string{resource.Methods, s.named} {
		for _, m := range methods {
			if s.lookup(m, path) != nil {
				allow = append(allow, m)
			}
		}
	}
	if allow == nil {
		return fail(http.StatusNotFound, "no route for %s", path)
	}
	slices.Sort(allow)
	err := fail(http.StatusMethodNotAllowed, "no route for %s %s", method, path)
	err.Allow = allow
	return err
}

// JSONErrors reports whether the request's namespace has errors: json. If so, cors has the CORS steps of the namespace,
// or is nil.
func (m Match) JSONErrors() (cors *Chain, ok bool) {
	if m.namespace == nil {
		return nil, false
	}
	return m.namespace.cors, m.namespace.res.Errors == resource.ErrorsJSON
}

// Names are the resources behind the match.
func (m Match) Names() Names { return m.Plan.names }
