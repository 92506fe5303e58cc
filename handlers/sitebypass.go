package handlers

import (
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/rewrite"

	"github.com/dgate-io/caddy-dgate/handlers/internal/site"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// bypassCheck finds the guards that a request would avoid through a site's own proxy, because the site or a route
// changes paths. Such a request looks ordinary, so only a service with the proxy's very address counts.
type bypassCheck struct {
	site         *guardedSite
	applications *applications
	rewrite      *rewrite.Rewrite // the proxy's own; may be nil

	// The proxy's matchers have seen the path before a rewrite, so afterwards they open nothing.
	plain, rewritten router.SiteProxy
}

func newBypassCheck(s *guardedSite, proxy *reverseproxy.Handler, applications *applications) *bypassCheck {
	selected, _ := s.PathsOnWayTo(func(h caddyhttp.MiddlewareHandler) bool { return site.AsProxy(h) == proxy })
	_, excluded := s.PathsOnWayTo(func(h caddyhttp.MiddlewareHandler) bool {
		_, isGateway := h.(*Gateway)
		return isGateway
	})
	return &bypassCheck{
		site:         s,
		applications: applications,
		rewrite:      proxy.Rewrite,
		plain:        router.NewSiteProxy(applications.addresses, slices.Concat(selected, excluded)),
		rewritten:    router.NewSiteProxy(applications.addresses, excluded),
	}
}

// find returns what a request has to pass in a namespace of table, or nil.
func (c *bypassCheck) find(table *gateway.Table, n siteNamespace, r *http.Request) *router.Ambiguity {
	if !n.Router.HasGuards() || c.applications.sharingWith(table, n.Namespace) == separate {
		return nil
	}
	if site.IsConstantPath(r) || site.ConstantPath(c.rewrite) != "" { // the site has opened that path on purpose
		return nil
	}

	proxy := c.plain
	path := router.SitePath{Escaped: c.forwardedPath(r)}
	if !isSamePath(path.Escaped, sentPath(r)) {
		proxy = c.rewritten
		path.IsRewritten = true
		path.Routed = c.site.spellings.Routed(resource.CanonicalHost(r.Host), path.Escaped)
	}
	return n.Router.CheckSiteBypasses(r, n.handler.app.Gateway().Conditions(), proxy, path)
}

// forwardedPath returns the escaped path that the application gets.
func (c *bypassCheck) forwardedPath(r *http.Request) string {
	if c.rewrite == nil {
		return r.URL.EscapedPath()
	}
	forwarded := r.Clone(r.Context())
	c.rewrite.Rewrite(forwarded, r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer))
	return forwarded.URL.EscapedPath()
}

// isSamePath reports whether two escaped paths differ in no more than their escapes and dot segments.
func isSamePath(a, b string) bool {
	return a == b || urlpath.Normalize(urlpath.Clean(a)) == urlpath.Normalize(urlpath.Clean(b))
}
