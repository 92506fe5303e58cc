package gateway

import (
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
	}
	if m.Route.Resource.ForwardPrefix {
		req.ForwardPrefix = true
		req.StrippedPrefix = m.Routing.StrippedPrefix()
	}
	req.Path, req.ForceTrailingSlash = m.Routing.UpstreamPath()
	return req
}

// upstreamRequest describes what the service gets, after the steps and the hooks.
func (d *destination) upstreamRequest(r *http.Request) upstream.Request {
	m := &d.match
	decisions := d.trace.Script.Decisions()
	req := m.UpstreamRequest()
	req.PreferredAddresses = decisions.PreferredAddresses
	req.ClientHost = r.Host
	if decisions.HostSetByHook {
		req.HostOverride = r.Host
		req.ClientHost = decisions.ClientHost
	}

	// With forwardPrefix, the proxy adds the stripped prefix to redirects, except to those that lead to other routes.
	// With ownRedirects, the route declares that there are no such redirects.
	if req.ForwardPrefix && !m.Route.Resource.OwnRedirects {
		routes := m.namespace.Router
		currentRoute := m.Route.Route
		req.LeadsToOtherRoute = func(host, path string) bool { return routes.LeadsElsewhere(currentRoute, host, path) }
		req.ForeignRedirects = m.Route.Resource.ForeignRedirects
	}

	// The path of r is sent as it is if a hook has asked for that, or if a step has rewritten it.
	stepsMayRewrite := m.Route.Chain != nil
	req.UseRequestPath = decisions.SendsPathAsIs || (stepsMayRewrite && r.URL.EscapedPath() != m.Routing.Path)

	req.Attempts = &d.trace.Attempts
	req.AttemptTimer = &d.trace.Script
	req.Traced = d.traced
	if t := d.gateway.table.Load(); t.Candidates() != nil {
		req.Canary = canaryOf(r.Context())
	}
	return req
}
