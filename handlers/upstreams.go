package handlers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/handlers/internal/egress"
	"github.com/dgate-io/caddy-dgate/handlers/internal/proxy"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func init() { caddy.RegisterModule(new(Upstreams)) }

// Upstreams provides a service's upstreams to any Caddy reverse proxy. They are looked up for each request, so
// changes to the service apply immediately.
//
// Only the addresses are used: the reverse proxy does its own load balancing, health checks and retries. A service
// that needs more (TLS, h2c, a path, timeouts, credentials, a `proxy` object) is rejected unless the reverse proxy
// configures a transport; the `dgate` directive supports such services fully. As with that directive, Caddy's admin
// endpoint is rejected as an upstream.
type Upstreams struct {
	// The name of the service. If it does not exist, requests get 503.
	Service string `json:"service"`

	// The namespace of the service. Default: `default`.
	Namespace string `json:"namespace,omitempty"`

	app          App
	hasTransport bool          // the reverse proxy configures a transport
	egressFilter egress.Filter // set if the transport cannot check addresses when it dials
}

// CaddyModule implements [caddy.Module].
func (*Upstreams) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{
		ID: "http.reverse_proxy.upstreams.dgate", New: func() caddy.Module { return new(Upstreams) },
	}
}

// UnmarshalCaddyfile sets up the upstreams from Caddyfile tokens. Syntax:
//
//	dynamic dgate [<namespace>/]<service>
func (u *Upstreams) UnmarshalCaddyfile(d *caddyfile.Dispenser) error {
	d.Next()
	if !d.AllArgs(&u.Service) {
		return d.Err("dynamic dgate takes the name of a service: dynamic dgate [<namespace>/]<service>")
	}

	if namespace, name, ok := strings.Cut(u.Service, "/"); ok {
		u.Namespace = namespace
		u.Service = name
	}
	if d.NextBlock(d.Nesting()) {
		return d.Errf("dynamic dgate takes no options, got %q", d.Val())
	}
	return nil
}

// Provision implements [caddy.Provisioner]. A service that is missing or unsupported causes only a warning, because it
// may be stored or changed later.
func (u *Upstreams) Provision(ctx caddy.Context) error {
	if u.Namespace == "" {
		u.Namespace = resource.DefaultNamespace
	}
	key := resource.Key{Kind: "service", Namespace: u.Namespace, Name: u.Service}
	if err := resource.MustKind(key.Kind).CheckKey(key); err != nil {
		return fmt.Errorf("upstreams of a service: %w", err)
	}

	app, err := ctx.App("dgate")
	if err != nil {
		return fmt.Errorf("dgate app: %w", err)
	}
	u.app = app.(App)
	u.app.PrepareServer(ctx)

	// ctx.Modules lists the modules that are being provisioned. One is the reverse proxy that u provides upstreams to.
	for _, m := range ctx.Modules() {
		if h, ok := m.(*reverseproxy.Handler); ok {
			u.hasTransport = h.Transport != nil // Caddy creates the default transport later
			if err := u.applyEgressFilter(ctx, h); err != nil {
				return err
			}
		}
	}

	u.warnIfUnusable(ctx)
	return u.app.RequireStore()
}

// warnIfUnusable logs a warning if the resources are already loaded, and the service is missing or unsupported.
func (u *Upstreams) warnIfUnusable(ctx caddy.Context) {
	if u.app.Gateway().Table() == nil {
		return
	}

	canceled, cancel := context.WithCancel(ctx)
	cancel() // so that dialAddresses does not wait for service discovery
	if _, err := u.dialAddresses(canceled); err != nil {
		ctx.Logger().Warn("requests will get 503", zap.Error(err))
	}
}

// applyEgressFilter keeps the reverse proxy from dialing forbidden addresses, such as Caddy's admin endpoint.
func (u *Upstreams) applyEgressFilter(ctx caddy.Context, h *reverseproxy.Handler) error {
	if h.Transport == nil {
		rt := new(reverseproxy.HTTPTransport)
		if err := rt.Provision(ctx); err != nil {
			return fmt.Errorf("transport: %w", err)
		}
		h.Transport = rt
	}
	u.egressFilter = proxy.ApplyEgressFilter(u.app.Proxy(), h.Transport)
	return nil
}

// resolveAllowed resolves the host:port in dial and checks each of its IP addresses with filter. It returns the first
// as ip:port, because the name could resolve differently when it is dialed.
func resolveAllowed(ctx context.Context, filter egress.Filter, dial string) (string, error) {
	host, port, err := net.SplitHostPort(dial)
	if err != nil {
		return "", fmt.Errorf("upstream: %w", err)
	}

	portNumber, err := net.DefaultResolver.LookupPort(ctx, "tcp", port)
	if err != nil {
		return "", fmt.Errorf("upstream: %w", err)
	}

	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // also accepts IP addresses
	if err != nil {
		return "", fmt.Errorf("upstream: %w", err)
	}

	for _, ip := range ips {
		if err := filter.Forbidden(netip.AddrPortFrom(ip, uint16(portNumber))); err != nil { //nolint:gosec // a port
			return "", err
		}
	}
	return net.JoinHostPort(ips[0].Unmap().String(), port), nil
}

// dialAddresses returns the current addresses of the service's upstreams. It returns an error if the service is missing
// or needs something that the reverse proxy cannot provide.
func (u *Upstreams) dialAddresses(ctx context.Context) ([]string, error) {
	service, err := u.app.Gateway().Table().Service(u.Namespace, u.Service)
	if err != nil {
		return nil, err
	}

	// unsupported describes a setting of the service that an address cannot express, such as TLS.
	dials, unsupported := service.DialAddresses(ctx)
	if slices.ContainsFunc(dials, func(dial string) bool { return strings.HasPrefix(dial, "unix/") }) {
		// Only the dgate directive checks that a socket is allowed. The reverse proxy's transport would dial any.
		return nil, fmt.Errorf("service %s/%s has a Unix socket: use the dgate directive", u.Namespace, u.Service)
	}

	if unsupported != nil && !u.hasTransport {
		err = fmt.Errorf(
			"%w, but dynamic upstreams provide only addresses: give the reverse_proxy a transport, or use the dgate directive",
			unsupported,
		)
	}
	return dials, err
}

// GetUpstreams implements [reverseproxy.UpstreamSource]. If the transport cannot check addresses when it dials, they
// are resolved and checked here.
func (u *Upstreams) GetUpstreams(r *http.Request) ([]*reverseproxy.Upstream, error) {
	if err := awaitResources(r.Context(), u.app); err != nil {
		return nil, errors.Join(fmt.Errorf("service %s/%s", u.Namespace, u.Service), err)
	}

	dials, err := u.dialAddresses(r.Context())
	if err != nil {
		return nil, err
	}

	upstreams := make([]*reverseproxy.Upstream, len(dials))
	for i, dial := range dials {
		if u.egressFilter != nil {
			if dial, err = resolveAllowed(r.Context(), u.egressFilter, dial); err != nil {
				return nil, err
			}
		}
		upstreams[i] = &reverseproxy.Upstream{Dial: dial}
	}
	return upstreams, nil
}

var (
	_ caddy.Provisioner           = (*Upstreams)(nil)
	_ caddyfile.Unmarshaler       = (*Upstreams)(nil)
	_ reverseproxy.UpstreamSource = (*Upstreams)(nil)
)
