package router

import (
	"cmp"
	"errors"
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// HasGuards reports whether any route has a step that can reject requests.
func (rt *Router) HasGuards() bool { return len(rt.guards) > 0 }

// CheckSiteRequest returns what a request has to pass before a site's own proxy may serve it, or nil. The site has
// chosen to keep the request from the route that it matches, so only the routes of its other readings count.
func (rt *Router) CheckSiteRequest(r *http.Request, conditions Evaluator) *Ambiguity {
	m, err := rt.Match(r, conditions)
	rejection, ok := errors.AsType[*httpmsg.StatusError](err)
	if !ok || rejection.Status == http.StatusNotFound || rejection.Status == http.StatusMethodNotAllowed {
		return m.Ambiguity
	}
	return &Ambiguity{Err: rejection}
}

// CheckSiteReading returns what a request for a site's own proxy has to pass because the application may read its path
// as reading, which is escaped. That is nil if the reading has no guards. If needsRoute is true, a reading without a
// route cannot pass.
func (rt *Router) CheckSiteReading(r *http.Request, conditions Evaluator, reading string, needsRoute bool) *Ambiguity {
	s := rt.searchFor(r, conditions)
	defer s.release()

	m := Match{Route: unrouted, Path: r.URL.EscapedPath()}
	method := httpmsg.Method(r)
	path := urlpath.Normalize(reading)
	s.pathOverride = path // what conditions see

	entry := s.lookup(method, path)
	err := s.checkReading(&m, entry, method, path)
	if err == nil {
		err = s.checkHiddenGuards(&m, method, reading)
	}
	if entry == nil && needsRoute && m.Ambiguity == nil {
		err = cmp.Or(err, ambiguousPath("an upstream may read %q as %q, which has no route", m.Path, path))
	}

	if err = cmp.Or(err, s.err); err != nil { // s.err is set if a condition could not be evaluated
		return &Ambiguity{Err: err}
	}
	return m.Ambiguity
}
