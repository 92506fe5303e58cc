package gateway

import (
	"cmp"
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

// UpstreamRequest describes what the route sends to its service, unless steps or hooks change it.
func (m Match) UpstreamRequest() upstream.Request {
	req := upstream.Request{
		Service:               m.Route.Service,
		Route:                 m.Route.routeHeaderValue,
		KeepDotSegments:       m.Routing.HasDotSegments,
		RoutePreserveHost:     m.Route.Resource.PreserveHost,
		NamespacePreserveHost: m.Route.namespace.PreserveHost,
		ForwardPrefix:         m.Route.Resource.ForwardPrefix,
	}
	if m.Route.Resource.StripPath {
		req.StrippedPrefix = m.Routing.StrippedPrefix()
	}
	req.Path, req.ForceTrailingSlash = m.Routing.UpstreamPath()
	return req
}

// SetUpstreamPath makes req, a result of [Match.UpstreamRequest], describe the request with an escaped path that steps
// or hooks may have edited. The error is a 400.
func (m Match) SetUpstreamPath(req *upstream.Request, path string) error {
	if path == m.Routing.Path {
		return nil
	}

	edited, err := m.Route.MapEditedPath(m.Routing.Path, path)
	req.Path = edited.Path
	req.ForceTrailingSlash = edited.KeepSlash
	req.UseRequestPath = edited.AsIs
	return err
}

// ServicePath implements [hook.PathMapper].
func (rt *Route) ServicePath(clientPath, editedPath string) (path string, asIs bool, _ error) {
	edited, err := rt.MapEditedPath(clientPath, editedPath)
	return cmp.Or(edited.Path, "/"), edited.AsIs, err
}

// upstreamRequest describes what the service gets, after the steps and the hooks. For edits of the path, see
// [Match.SetUpstreamPath].
func (d *destination) upstreamRequest(r *http.Request) upstream.Request {
	m := &d.match
	decisions := d.trace.Script.Decisions()
	req := m.UpstreamRequest()
	req.PreferredAddresses = decisions.PreferredAddresses
	req.AppendPathOnce = decisions.URLCopiesPath
	req.AppendQueryOnce = decisions.URLCopiesQuery
	req.ClientHost = r.Host
	if decisions.HostSetByHook {
		req.HostOverride = r.Host
		req.ClientHost = decisions.ClientHost
	}

	// With forwardPrefix, the proxy adds the stripped prefix to redirects, except to those that lead to other routes.
	// With ownRedirects, the route declares that there are no such redirects. The proxy also looks for a route if a
	// redirect leaves the path of the upstream's URL.
	mayHaveBasePath := decisions.URL != nil || (req.Service != nil && req.Service.HasBasePath())
	if (req.ForwardPrefix || mayHaveBasePath) && !m.Route.Resource.OwnRedirects {
		routes := m.namespace.Router
		currentRoute := m.Route.Route
		req.LeadsToOtherRoute = func(host, path string) bool { return routes.LeadsElsewhere(currentRoute, host, path) }
		req.ForeignRedirects = m.Route.Resource.ForeignRedirects
	}

	req.Attempts = &d.trace.Attempts
	req.AttemptTimer = &d.trace.Script
	req.Traced = d.traced
	if t := d.gateway.table.Load(); t.Candidates() != nil {
		req.Canary = canaryOf(r.Context())
	}
	return req
}
