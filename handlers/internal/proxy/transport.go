package proxy

import (
	"cmp"
	"fmt"
	"net/http"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"

	"github.com/dgate-io/caddy-dgate/handlers/internal/egress"
	"github.com/dgate-io/caddy-dgate/internal/web/http1"
)

func init() { caddy.RegisterModule(new(Transport)) }

// Transport is a replacement for the `http` transport of any Caddy reverse proxy. It has the same options and
// behavior, but sends simple HTTP/1.1 requests with less CPU time, as the `dgate` directive does. Two defaults
// differ: `compression` is off, so only clients request compressed responses, and `keepalive_idle_conns_per_host` is
// 1024. It does not need the dgate app.
type Transport struct {
	reverseproxy.HTTPTransport
	http1 *http1.Transport
}

// CaddyModule implements [caddy.Module].
func (*Transport) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{
		ID: "http.reverse_proxy.transport.dgate", New: func() caddy.Module { return new(Transport) },
	}
}

// Provision implements [caddy.Provisioner].
func (t *Transport) Provision(ctx caddy.Context) error {
	if t.Compression == nil {
		t.Compression = new(bool)
	}
	if t.KeepAlive == nil {
		t.KeepAlive = new(reverseproxy.KeepAlive)
	}
	t.KeepAlive.MaxIdleConnsPerHost = cmp.Or(t.KeepAlive.MaxIdleConnsPerHost, maxIdleConns)

	if err := t.HTTPTransport.Provision(ctx); err != nil {
		return fmt.Errorf("transport dgate: %w", err)
	}
	t.http1 = newHTTP1(&t.HTTPTransport)
	return nil
}

// RoundTrip implements [http.RoundTripper].
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	t.SetScheme(r)
	return t.http1.RoundTrip(r)
}

// Cleanup implements [caddy.CleanerUpper].
func (t *Transport) Cleanup() error {
	if t.http1 != nil {
		t.http1.Close()
	}
	return t.HTTPTransport.Cleanup()
}

var (
	_ http.RoundTripper                                = (*Transport)(nil)
	_ reverseproxy.TLSTransport                        = (*Transport)(nil)
	_ reverseproxy.H2CTransport                        = (*Transport)(nil)
	_ reverseproxy.HealthCheckSchemeOverriderTransport = (*Transport)(nil)
	_ reverseproxy.ProxyProtocolTransport              = (*Transport)(nil)
)

// ApplyEgressFilter applies the egress filter of p to a transport of another reverse proxy, and returns nil. For a
// transport of an unknown type it returns the filter, which the caller must then check itself.
func ApplyEgressFilter(p *Proxy, rt http.RoundTripper) egress.Filter {
	filter := p.transports.egressFilter
	const chosenByScript = false // these upstreams come from a service
	switch rt := rt.(type) {
	case *reverseproxy.HTTPTransport:
		egress.Protect(rt.Transport, filter, chosenByScript)
	case *Transport:
		egress.Protect(rt.HTTPTransport.Transport, filter, chosenByScript)
		rt.http1 = newHTTP1(&rt.HTTPTransport) // rebuild it, because it has a copy of the old settings
	default:
		return filter
	}
	return nil
}
