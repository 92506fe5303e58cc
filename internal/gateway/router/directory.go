package router

import (
	"net/http"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// ErrRedirectToDirectory redirects a request for /x to /x/. That reaches no upstream, so it avoids no guard. It is
// temporary, because browsers would remember a permanent redirect after the routes have changed.
var ErrRedirectToDirectory = httpmsg.Errorf(
	http.StatusFound, "the path is redirected to its directory, with a trailing slash",
)

// directoryRoute returns the route whose pattern /x/* would serve a GET for /x if that had a slash, or nil.
func (s *search) directoryRoute(m *Match, method, path string) *Route {
	isRead := method == http.MethodGet || method == http.MethodHead
	if !isRead || strings.HasSuffix(path, "/") || urlpath.HasAmbiguousSegments(m.Path) {
		return nil
	}

	// A condition that fails for the other path must not fail this request.
	defer func(err *httpmsg.StatusError) { s.err = err }(s.err)
	s.pathOverride = path + "/"
	s.repeatedValueNumber = 0 // conditions see repeated fields as they were sent
	entry := s.lookup(method, s.pathOverride)
	if entry == nil || !entry.matcher.EndsWithWildcard() || !s.matchAndCapture(entry.matcher, s.pathOverride) {
		return nil
	}
	// The wildcard must match nothing more.
	if rest := s.capturedValues[len(s.capturedValues)-1]; rest != "" && rest != "/" {
		return nil
	}
	return entry.Route
}

// checkAmbiguityOrRedirect is like checkAmbiguity, which guards against paths that an upstream may read differently.
// But it redirects /x to /x/ in two cases: if a guard of the route /x/* makes /x ambiguous, or if a browser would
// resolve the links of an application under forwardPrefix against the wrong directory.
func (s *search) checkAmbiguityOrRedirect(m *Match, entry *Entry, method, path string) *httpmsg.StatusError {
	err := s.checkAmbiguity(m, entry, method, path)
	ambiguous := err != nil || m.Ambiguity != nil
	atBarePrefix := m.Route.Resource.ForwardPrefix && m.StrippedPrefix() == m.Path && isNavigation(s.request)
	if !ambiguous && !atBarePrefix {
		return err
	}

	dir := s.directoryRoute(m, method, path)
	if dir == nil {
		return err
	}
	if atBarePrefix && dir.Resource.ForwardPrefix && sameApplication(m.Route, dir) {
		return ErrRedirectToDirectory
	}
	if !ambiguous || !lacksGuardOf(m.Route, dir) {
		return err
	}

	if err != nil {
		return ErrRedirectToDirectory // instead of the rejection
	}
	// The path is ambiguous, so the request first has to pass the steps of the routes that it may also mean. A client
	// that does is served at /x, and any other is redirected.
	m.Ambiguity.Err = ErrRedirectToDirectory
	return nil
}

// isNavigation reports whether a browser is loading a page. Without HTTPS, browsers do not send Sec-Fetch-Mode.
func isNavigation(r *http.Request) bool {
	if mode := r.Header.Get("Sec-Fetch-Mode"); mode != "" {
		return mode == "navigate"
	}
	return strings.HasPrefix(r.Header.Get("Accept"), "text/html")
}

// sameApplication reports whether two routes of a namespace are one, or have the same service.
func sameApplication(a, b *Route) bool {
	return a.Resource.Name == b.Resource.Name || (a.Resource.HasUpstream() && b.coversServices(a))
}

// LeadsElsewhere reports whether an escaped path belongs to another application than that of route, by a pattern that
// begins with literal text. Patterns such as /* and / do not count, since they also match the paths that route strips.
func (rt *Router) LeadsElsewhere(route *Route, host, path string) bool {
	entry := rt.Find(Probe{Host: HostKey(resource.CanonicalHost(host))}, http.MethodGet, urlpath.Normalize(path))
	if entry == nil || sameApplication(route, entry.Route) {
		return false
	}
	pattern := entry.Pattern().Text
	return len(pattern) > 1 && pattern[1] != '*' && pattern[1] != '{'
}
