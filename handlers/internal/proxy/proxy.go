// Package proxy sends requests to the upstreams of services: on the fast path, with a shared Caddy reverse
// proxy, or with the reverse proxy of one service.
package proxy

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"sync"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/handlers/internal/caddycompat"
	"github.com/dgate-io/caddy-dgate/handlers/internal/egress"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Proxy sends requests to the upstreams of services. Simple requests take the fast path, and the others share one
// Caddy reverse proxy: the [gateway.Exchange] of each request selects the upstream, decides on retries and rewrites
// the request. A service with a `proxy` object has its own reverse proxy, whose upstreams, selection policy and health
// checks also apply on the fast path.
//
// Each configuration has one Proxy. After a reload, requests and WebSockets finish on the one that accepted them.
type Proxy struct {
	ctx        caddy.Context
	handler    *reverseproxy.Handler
	fastPath   *fastPath // nil if it is disabled
	transports *transports

	mu       sync.Mutex
	services map[[sha256.Size]byte]*serviceProxy // for services with a `proxy` object
	closed   bool
}

// New returns a proxy whose background work ends with ctx.
func New(ctx caddy.Context, guard egress.Guard) (*Proxy, error) {
	p := &Proxy{ctx: ctx, services: map[[sha256.Size]byte]*serviceProxy{}, transports: newTransports(ctx, guard)}
	p.handler = &reverseproxy.Handler{
		Transport:        p.transports,
		DynamicUpstreams: exchangeUpstream{},
		LoadBalancing: &reverseproxy.LoadBalancing{
			SelectionPolicy: selectFirst{},
			// The exchange limits retries. This value only has to exceed its limit.
			Retries: resource.MaxURLs + resource.MaxRetries + 1,
		},
		StreamBufferSize: 8 << 10, // two for each WebSocket, even if the gateway takes it over and needs none
	}
	if egress.Offline(guard) {
		defer caddycompat.SaveHealth()()
	}
	if err := caddycompat.Provision(ctx, p.handler); err != nil {
		return nil, fmt.Errorf("reverse proxy: %w", err)
	}
	// Without a retry matcher, Caddy retries GET requests after any error.
	p.handler.LoadBalancing.RetryMatch = caddyhttp.MatcherSets{{matchNone{}}}
	var err error
	if p.fastPath, err = newFastPath(ctx, ctx.Logger(), p.transports, reflect.TypeFor[reverseproxy.Host]()); err != nil {
		return nil, fmt.Errorf("reverse proxy: %w", err)
	}
	return p, nil
}

// Forward implements [gateway.Forwarder].
func (p *Proxy) Forward(w http.ResponseWriter, r *http.Request) error {
	service := upstream.ExchangeFrom(r.Context()).Proxied()
	if service == nil {
		if p.fastPath.accepts(r) {
			return p.fastPath.forward(w, r)
		}
		return allProxies.serve(p.handler, w, r)
	}
	p.mu.Lock()
	s := p.services[service.Key]
	p.mu.Unlock()
	if s == nil { // the table that routed the request has been replaced
		var err error
		if s, err = newServiceProxy(p.ctx, p.transports.guard, service); err != nil {
			return fmt.Errorf("%s: %w", service.Service.Key(), err)
		}
		defer s.retire()
	}
	return s.serve(p.fastPath, w, r)
}

// Close closes idle connections, and each service's proxy after its last request. Active connections stay open unless
// the process exits: the reverse proxy's own Cleanup would close WebSockets.
func (p *Proxy) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	if caddy.Exiting() {
		allProxies.shutdown()
	}
	p.keep(nil)
	p.transports.close()
}

// Keep implements [gateway.Proxies]. It does nothing after Close, which also follows a configuration that failed to
// start.
func (p *Proxy) Keep(services []*upstream.Proxied) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed {
		p.keep(services)
	}
}

// keep creates the missing proxies and retires the unused ones. The caller holds mu.
func (p *Proxy) keep(services []*upstream.Proxied) {
	keep := make(map[[sha256.Size]byte]bool, len(services))
	for _, service := range services {
		keep[service.Key] = true
		if p.services[service.Key] != nil {
			continue
		}
		s, err := newServiceProxy(p.ctx, p.transports.guard, service)
		if err != nil { // it was validated before it was stored, but perhaps by another version of Caddy
			p.ctx.Logger().Error("cannot create the proxy of a service", zap.Stringer("service", service.Service.Key()), zap.Error(err))
			continue
		}
		p.services[service.Key] = s
	}
	for key, s := range p.services {
		if !keep[key] {
			delete(p.services, key)
			s.retire()
		}
	}
}

// Try implements [gateway.Proxies]. It opens no connection.
func (p *Proxy) Try(service *upstream.Proxied) error {
	for _, target := range service.Targets {
		var base struct {
			Transport json.RawMessage `json:"transport"`
		}
		if err := json.Unmarshal(service.Service.Proxy, &base); err != nil {
			return resource.Invalid("proxy", "", "is invalid: %s", err)
		}
		ctx, cancel := caddy.NewContext(p.ctx)
		_, err := newConnPool(ctx, base.Transport, target.Transport, p.transports.guard)
		cancel()
		if err != nil {
			return resource.Invalid("proxy.transport", "", "is invalid: %s", err)
		}
	}
	s, err := newServiceProxy(p.ctx, p.transports.guard, &upstream.Proxied{Service: service.Service})
	if err != nil {
		return resource.Invalid("proxy", "", "is invalid: %s", err)
	}
	defer s.retire()
	if ops := s.handler.Headers; ops != nil {
		if err := ops.Validate(); err != nil { // the reverse proxy does not validate them
			return resource.Invalid("proxy.headers", "", "is invalid: %s", err)
		}
	}
	return nil
}

// Health implements [gateway.Proxies].
func (p *Proxy) Health(service *upstream.Proxied) (upstream.Health, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.services[service.Key]
	if s == nil {
		return upstream.Health{}, fmt.Errorf("%s has no proxy", service.Service.Key())
	}
	return s.health(), nil
}

// exchangeUpstream gives Caddy the upstream that the exchange selected for an attempt.
type exchangeUpstream struct{}

// GetUpstreams implements [reverseproxy.UpstreamSource].
func (exchangeUpstream) GetUpstreams(r *http.Request) ([]*reverseproxy.Upstream, error) {
	t := upstream.ExchangeFrom(r.Context()).Next(r.Context())
	return []*reverseproxy.Upstream{{Dial: t.Dial}}, nil
}

// selectFirst selects the only upstream in the pool.
type selectFirst struct{}

// Select implements [reverseproxy.Selector].
func (selectFirst) Select(pool reverseproxy.UpstreamPool, _ *http.Request, _ http.ResponseWriter) *reverseproxy.Upstream {
	return pool[0]
}

type matchNone struct{}

// MatchWithError implements [caddyhttp.RequestMatcherWithError].
func (matchNone) MatchWithError(*http.Request) (bool, error) { return false, nil }

var (
	_ upstream.Forwarder                = (*Proxy)(nil)
	_ upstream.Proxies                  = (*Proxy)(nil)
	_ reverseproxy.UpstreamSource       = exchangeUpstream{}
	_ reverseproxy.Selector             = selectFirst{}
	_ caddyhttp.RequestMatcherWithError = matchNone{}
)
