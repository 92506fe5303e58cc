package handlers

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/internal/site"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// proxyCheck runs before a reverse_proxy of a site that also has dgate. It removes forged identity headers. If the
// proxy may lead to the application of guarded routes, another way to a guarded path has to pass those guards. It
// serves no route, so the proxy keeps the requests that the site gives it.
type proxyCheck struct {
	sites        []*guardedSite // several if the proxy is in a named route or in handle_errors
	applications *applications
	bypasses     map[*guardedSite]*bypassCheck
	placeInSite  func() *site.Place // nil in handle_errors
	starting     context.Context    // done when requests have stopped waiting for the routes
}

// siteNamespace is a namespace that a site serves, with a handler that selects it.
type siteNamespace struct {
	*gateway.Namespace
	handler *Gateway
}

// serve is a [site.Wrapper].
func (c *proxyCheck) serve(w http.ResponseWriter, r *http.Request, proxy, _ caddyhttp.Handler) error {
	s := c.siteOf(r)
	if s == nil || !s.needsCheck(r) {
		return proxy.ServeHTTP(w, r)
	}

	first := s.gateways[0]
	if err := first.awaitRoutes(c.starting); err != nil {
		return serveWithoutRoutes(s, w, r, proxy, err)
	}

	table := first.app.Gateway().Table()
	namespaces := c.appendNamespaces(make([]siteNamespace, 0, 2), s, table, r) // the constant size avoids an allocation
	place := c.placeInSite
	if place == nil {
		place = first.placeInSite
	}

	var watches request.Watches

	// A handler with fallthrough has checked its namespace, but does not know which application gets which path.
	if verdictOf(r) == fellThrough && len(s.gateways) == 1 && len(namespaces) == 1 {
		bypasses := c.bypasses[s].find(table, namespaces[0], r)
		if bypasses == nil {
			return proxy.ServeHTTP(w, r)
		}
		if passed, err := namespaces[0].verify(bypasses, w, r, &watches); !passed {
			return err
		}
		return serveWithoutLogins(namespaces, place, w, r, watches.Around(proxy))
	}

	// Guards need the client's credentials, and set identity headers. So each of these passes covers all namespaces.
	for _, n := range namespaces {
		match := n.UnroutedMatch()
		dropForgedHeaders(place, &match, r)
	}
	for _, n := range namespaces {
		ambiguity := c.findAmbiguity(s, table, n, r)
		ambiguity = combineAmbiguities(ambiguity, c.bypasses[s].find(table, n, r))
		if ambiguity != nil {
			if passed, err := n.verify(ambiguity, w, r, &watches); !passed {
				return err
			}
		}
	}
	return serveWithoutLogins(namespaces, place, w, r, watches.Around(proxy))
}

// serveWithoutLogins withholds the logins of the namespaces from a request, and passes it to proxy.
func serveWithoutLogins(
	namespaces []siteNamespace, place func() *site.Place, w http.ResponseWriter, r *http.Request,
	proxy caddyhttp.Handler,
) error {
	for _, n := range namespaces {
		match := n.UnroutedMatch()
		withholdLoginsFromSite(n.handler.app, place, &match, r)
	}
	return proxy.ServeHTTP(w, r)
}

// siteOf returns the site of a request, or nil.
func (c *proxyCheck) siteOf(r *http.Request) *guardedSite {
	if len(c.sites) == 1 {
		return c.sites[0]
	}
	for _, s := range c.sites {
		if s.Serves(r) {
			return s
		}
	}
	return nil
}

// needsCheck reports whether the site has dgate, and no route has decided about the request. A refused request gets
// only to the proxy of an error page.
func (s *guardedSite) needsCheck(r *http.Request) bool {
	v := verdictOf(r)
	return s.gateways != nil && (v == unchecked || v == fellThrough)
}

// serveWithoutRoutes serves a request while the node has no routes, because of cause. The rest of the site must not
// depend on the store, so only a path that may be meant for dgate fails.
func serveWithoutRoutes(
	s *guardedSite, w http.ResponseWriter, r *http.Request, proxy caddyhttp.Handler, cause error,
) error {
	sent := sentPath(r)
	if !urlpath.HasHiddenDots(sent) && !urlpath.HasDotSegments(sent) && s.evasionsOf(r) == nil {
		return proxy.ServeHTTP(w, r)
	}

	setVerdict(r, refused)
	request.StateOf(r).SetIDHeader(w.Header())
	const debug = false
	return request.ToCaddyError(w, notReady(cause), debug)
}

// appendNamespaces appends the namespaces whose guards and identity headers apply to a request.
func (c *proxyCheck) appendNamespaces(
	all []siteNamespace, s *guardedSite, table *gateway.Table, r *http.Request,
) []siteNamespace {
	for _, h := range s.gateways {
		if n := h.app.Gateway().SelectedNamespace(table, h.namespaceSelector(r), r); n != nil {
			all = append(all, siteNamespace{Namespace: n, handler: h})
			continue
		}

		// On a site for all hosts, a client could otherwise avoid the check by making up a host.
		if h.Namespace == "" {
			for _, name := range c.applications.namespacesDialing(table) {
				all = append(all, siteNamespace{Namespace: table.Namespaces[name], handler: h})
			}
		}
	}
	return all
}

// findAmbiguity returns what a request has to pass because the application may take it for one of a guarded route, or
// nil. It resolves the dot segments of the request, as Caddy's matchers have done.
func (c *proxyCheck) findAmbiguity(
	s *guardedSite, table *gateway.Table, n siteNamespace, r *http.Request,
) *router.Ambiguity {
	if !n.Router.HasGuards() {
		return nil
	}
	sharing := c.applications.sharingWith(table, n.Namespace)
	if sharing == separate {
		return nil
	}

	request.Normalize(r)
	conditions := n.handler.app.Gateway().Conditions()
	var found *router.Ambiguity

	if path := r.URL.EscapedPath(); urlpath.HasDotSegments(path) {
		// Caddy merges slashes first, so it has taken /api//../a for /a. The application gets /api/a.
		resolved := urlpath.Clean(path)
		urlpath.SetEscaped(r.URL, resolved)
		const needsRoute = false
		found = n.Router.CheckSiteReading(r, conditions, resolved, needsRoute)
	}

	// The routes know the spellings of their patterns, but a pattern such as /* leaves them to the site's matchers.
	if sharing == sharesPaths || urlpath.HasHiddenDots(r.URL.EscapedPath()) {
		found = combineAmbiguities(found, n.Router.CheckSiteRequest(r, conditions))
	}
	for _, evasion := range s.evasionsOf(r) {
		if h := evasion.Gateway.(*Gateway); h.selectsLike(n.handler) {
			needsRoute := !h.Fallthrough && !evasion.IsLooseSpelling
			found = combineAmbiguities(found, n.Router.CheckSiteReading(r, conditions, evasion.Path, needsRoute))
		}
	}
	return found
}

func (s *guardedSite) evasionsOf(r *http.Request) []site.Evasion {
	return s.spellings.Evasions(resource.CanonicalHost(r.Host), sentPath(r))
}

// sentPath returns the escaped path of a request before any rewrite.
func sentPath(r *http.Request) string {
	if original, ok := r.Context().Value(caddyhttp.OriginalRequestCtxKey).(http.Request); ok {
		return original.URL.EscapedPath()
	}
	return r.URL.EscapedPath()
}

// combineAmbiguities returns what a request has to pass for both a and b, each of which may be nil.
func combineAmbiguities(a, b *router.Ambiguity) *router.Ambiguity {
	switch {
	case a == nil:
		return b
	case b == nil || cannotPass(a):
		return a
	case cannotPass(b):
		return b
	}

	for _, bypass := range b.Bypasses {
		a.AddBypass(bypass)
	}
	for _, route := range b.Routes {
		if !slices.Contains(a.Routes, route) {
			a.Routes = append(a.Routes, route)
		}
	}
	return a
}

func cannotPass(a *router.Ambiguity) bool { return len(a.Routes) == 0 && len(a.Bypasses) == 0 }

// verify is [Gateway.verifyUnrouted] for the guards of an ambiguity.
func (n siteNamespace) verify(
	ambiguity *router.Ambiguity, w http.ResponseWriter, r *http.Request, watches *request.Watches,
) (passed bool, err error) {
	route := routedRequest{state: request.StateOf(r), host: r.Host, began: time.Now()}
	route.state.RestorePasswords(r) // a handler with fallthrough may have withheld them
	route.Match = n.UnroutedMatch()
	route.Match.Routing.Ambiguity = ambiguity
	route.Err = httpmsg.Errorf(http.StatusNotFound, "the site's own proxy serves the request")
	return n.handler.verifyUnrouted(&route, n.handler.newWriter(&route, w, r), r, watches)
}
