// Package handlers provides the HTTP handlers that DGate adds to Caddy, and registers the built-in policies. Routing
// and hooks are in internal/gateway.
//
//   - The directive dgate: gateway.go has its options. serve.go routes a request, falls through, answers errors and
//     records the outcome. lifecycle.go holds requests until the routes are loaded, and ends event streams on exit.
//     byport.go finds the local port for by_port. clientcerts.go makes handshakes ask for client certificates.
//     certificatewatch.go ends streams whose certificate is revoked.
//     forged.go removes what a client must not send, and the logins that the site's other handlers must not see.
//   - The directive dgate_js: script.go runs and reloads the modules, files.go reads them, and limits.go bounds them.
//   - caddyfile.go parses both directives, and upstreams.go provides services to Caddy's reverse_proxy.
//   - builtin.go registers the policies, and policies.go runs them. Each is a package below internal or policy.
//   - explain.go explains how a request would be routed, and unservedhost.go whether any site with dgate serves its
//     host.
//
// What keeps a site's own directives from being a way around a guard:
//   - siteguard.go: wrapping the site's proxies and error routes. siteverdict.go: what those learn about a request
//   - siteproxy.go: the check before a proxy. siteapplications.go: whether it leads to the application of a route
//   - loginorder.go: closing routes whose login an order line puts after dgate
//
// Warnings about sites whose directives let requests bypass a guard or a rule:
//   - siterules.go: rules that run too late for dgate_js, and sites in which no request reaches dgate
//   - sitecheck.go: directives that dgate hides, and running the checks below with requests from sitecheck_samples.go
//   - sitecheck_proxies.go: a reverse_proxy that reaches the service of a guarded route without the guard
//   - sitecheck_public.go: public routes that skip the access rule of a site's own proxy
//   - sitecheck_shared.go: routes that one site protects better than another
//   - siteaudit.go: these findings in the audit command, and endpoints that an earlier directive takes
//
// The packages below handlers/internal do the rest: proxy sends requests upstream, chain runs the steps of a route, and
// rollout applies canaries and rehearsals.
//
// This package is not a public API: only DGate itself should import it, and any release may change it.
package handlers

import (
	"context"
	"errors"
	"fmt"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/internal/redact"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/internal/site"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func init() { caddy.RegisterModule(new(Gateway)) }

// App is the part of the dgate app that the handlers need.
type App interface {
	// Gateway returns the gateway that routes requests.
	Gateway() *gateway.Gateway
	// Wait blocks until the stored resources can be served, or ctx is done.
	Wait(ctx context.Context) error
	// AwaitResources returns nil once the routing table has the cluster's resources. It may fail without waiting.
	AwaitResources(ctx context.Context) error
	// FirstLoadDone returns a channel that is closed once the routing table no longer waits for the resource files, or
	// nil if there are none.
	FirstLoadDone() <-chan struct{}
	// Proxy returns the proxy for the upstreams of services.
	Proxy() *Proxy
	// Policies returns the compiled policies of the resources.
	Policies() *Policies
	// GlobalHeaderList returns the headers to add to every response.
	GlobalHeaderList() GlobalHeaders
	// RequireStore is called during provisioning by handlers that need the stored resources.
	RequireStore() error
	// PrepareServer is called during provisioning with the context of a handler's server.
	PrepareServer(ctx caddy.Context)
	// Site compiles modules that run without a route. Unset limits default to the app's.
	Site(ctx context.Context, modules []*resource.Module, namespace string, limits *Limits) (*script.Site, error)
}

// Gateway routes requests with the resources of the dgate app. The host's domain selects the namespace, and host,
// method, path and conditions select a route in it. The route's policies and modules run, and the request is proxied to
// its service. The status is 404 if no route matches, 405 if a route matches except for the method, and 403 for a host
// outside allowed_domains. Over TLS it is 421 for a host whose certificate belongs to a deleted domain.
//
// Placeholders that later handlers and logs can use:
//
// Placeholder | Description
// ------------|------------
// `{http.dgate.namespace}` | Namespace of the route
// `{http.dgate.route}` | Name of the route
// `{http.dgate.service}` | Name of its service
// `{http.dgate.module}` | Name of its entry module
// `{http.dgate.upstream}` | Address of the upstream that responded, or was tried last
// `{http.dgate.policy}` | Name of the policy that responded instead of the service, such as with a rejection
// `{http.dgate.cache}` | Cache status: `hit`, `stale`, `miss` or `bypass`
//
// The access log has the same fields in its `dgate` object.
type Gateway struct {
	// Use the routes of this namespace for every host; allowed_domains then does not apply. Default: the namespace of
	// the matching domain with the highest priority. A host that matches no domain uses `default`, if that has no
	// domain and default_namespace is not off. If there is only one namespace and no domain, all hosts use that
	// namespace.
	Namespace string `json:"namespace,omitempty"`

	// Select the namespace and the certificate only among the domains whose `ports` list the connection's local port.
	// Other hosts get 404. Default: false, which ignores domains with `ports`.
	ByPort bool `json:"by_port,omitempty"`

	// Ask for a client certificate in the TLS handshakes for domains with `clientCA`. Without this option, a domain
	// that requires a certificate rejects all clients. Default: false.
	ClientCertificates bool `json:"client_certificates,omitempty"`

	// Pass a request to the next handler if no namespace or route matches, or if its host is outside allowed_domains. A
	// wrong method or a failure still gets an error response. Default: false.
	Fallthrough bool `json:"fallthrough,omitempty"`

	// The directives that `order` lines put after `dgate`, and that may be logins. The Caddyfile adapter sets this. A
	// request that would skip such a login in the handler's block gets 503. Default: none.
	OrderedBefore []string `json:"ordered_before,omitempty"`

	app              App
	headers          GlobalHeaders
	logger           *zap.Logger
	debug            bool               // whether logger logs at the debug level
	serverClosingCtx context.Context    // done when the server stops accepting connections; nil without a server
	placeInSite      func() *site.Place // the handler's position in its site; nil if offline
	offline          bool               // whether it runs outside a Caddy server, and must log errors itself

	firstLoadDone <-chan struct{} // see App.FirstLoadDone

	lateLogins func() []site.LateLogin // nil unless an order line may put a login after the handler
}

// CaddyModule implements [caddy.Module].
func (*Gateway) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "http.handlers.dgate", New: func() caddy.Module { return new(Gateway) }}
}

// Provision implements [caddy.Provisioner].
func (h *Gateway) Provision(ctx caddy.Context) error {
	if err := options.CheckNamespace(h.Namespace); err != nil {
		return err
	}
	if h.ByPort && h.Namespace != "" {
		return errors.New("by_port and namespace both select the namespace; remove one")
	}

	app, err := ctx.App("dgate")
	if err != nil {
		return fmt.Errorf("dgate app: %w", err)
	}

	h.app = app.(App)
	h.logger = ctx.Logger()
	h.debug = request.LogsAtDebugLevel(h.logger)
	h.headers = h.app.GlobalHeaderList()
	h.serverClosingCtx = serverClosingContext(ctx)
	h.placeInSite = site.PlaceFinder(ctx, h)
	h.firstLoadDone = h.app.FirstLoadDone()

	if server, ok := ctx.Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server); ok && server != nil {
		h.prepareLateLogins(server)
		prepareSiteGuards(ctx, server)
	}

	h.app.PrepareServer(ctx)
	request.PrepareBodyIdleTimeout(ctx)
	if h.ByPort {
		recordSocketAddrs(ctx)
	}
	if h.ClientCertificates {
		if err := h.addTwinPolicies(ctx); err != nil {
			return fmt.Errorf("client_certificates: %w", err)
		}
	}
	return errors.Join(redact.WrapServerLoggers(ctx), h.app.RequireStore())
}

// NewGateway returns a handler for use outside a Caddy server.
func NewGateway(app App, logger *zap.Logger) *Gateway {
	return &Gateway{app: app, logger: logger, headers: app.GlobalHeaderList(), offline: true}
}

var (
	_ caddy.Provisioner           = (*Gateway)(nil)
	_ caddyhttp.MiddlewareHandler = (*Gateway)(nil)
)
