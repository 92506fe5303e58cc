// Package proxy sends requests to the upstreams of services: on the fast path, with a shared Caddy reverse
// proxy, or with the reverse proxy of one service. The last is in serviceproxy.go, and applies the service's proxy
// field, with TLS options such as a private CA. [Transport] offers the fast path to Caddy's reverse_proxy directive.
//
//   - proxy.go: choosing among the three. call.go: the state of one request
//   - fastpath.go: which requests take the fast path, and 1xx responses
//   - fastpathheaders.go: its X-Forwarded, Via and hop-by-hop headers. fastpathresponse.go: its flushing and trailers
//   - reverseproxy.go: making Caddy's reverse proxy leave selection and retries to package upstream
//   - connections.go: connection pools and their limits, HTTP versions, TLS settings and the egress filter
//   - altnames.go: verifying an upstream's certificate against other names than its host
//   - selection.go: running a load-balancing policy. weighted.go: weighted round robin
//   - sticky.go: sticky sessions by cookie, header or query; package resource has the cookie's default name
//   - placeholders.go: {http.reverse_proxy.*}
//   - scripted.go: the requests of scripts and health checks
//   - refcount.go: closing a retired proxy after its last request. openproxies.go: closing its WebSockets at shutdown
//   - transport.go: [Transport]
//
// Retries, timeouts, health and which upstreams are eligible are decided in internal/gateway/upstream.
package proxy

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyevents"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/handlers/internal/caddycompat"
	"github.com/dgate-io/caddy-dgate/handlers/internal/egress"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Proxy sends requests to the upstreams of services. Simple requests take the fast path, and the others share one
// Caddy reverse proxy. A service with a `proxy` object has its own reverse proxy, selection policy and connections. On
// all three paths, the [upstream.Exchange] of the request makes the attempts.
//
// Each configuration has one Proxy. After a reload, requests and WebSockets finish on the one that accepted them.
type Proxy struct {
	ctx        caddy.Context
	handler    *reverseproxy.Handler
	fastPath   *fastPath // nil if it is disabled
	transports *transports
	events     *caddyevents.App

	mu           sync.Mutex
	services     map[[sha256.Size]byte]*serviceProxy // for services with a `proxy` object
	keptServices []*upstream.Proxied                 // the services of the last call of Keep
	closed       bool
}

// New returns a proxy whose background work ends with ctx.
func New(ctx caddy.Context, filter egress.Filter) (*Proxy, error) {
	if err := caddycompat.CheckFields(); err != nil {
		return nil, err
	}

	p := &Proxy{
		ctx:        ctx,
		services:   map[[sha256.Size]byte]*serviceProxy{},
		transports: newTransports(ctx, filter),
		fastPath:   newFastPath(ctx.Logger()),
		// The buffers are small, because Caddy allocates two for each WebSocket, even if the gateway takes it over and
		// needs none.
		handler: &reverseproxy.Handler{StreamBufferSize: 8 << 10},
	}

	if err := p.provisionHandler(filter); err != nil {
		return nil, fmt.Errorf("reverse proxy: %w", err)
	}

	events, err := ctx.App("events") // the reverse proxy has loaded it
	p.events, _ = events.(*caddyevents.App)
	return p, err
}

// provisionHandler provisions the shared reverse proxy, and registers the metric of healthy upstreams.
func (p *Proxy) provisionHandler(filter egress.Filter) error {
	var registerErr error
	if egress.IsOffline(filter) {
		// An offline gateway, which runs in memory for checks and tests, must leave the process's metric as it is.
		// Provision resets it.
		restoreHealthMetric := caddycompat.SaveHealth()
		defer restoreHealthMetric()
	} else {
		registerErr = p.ctx.GetMetricsRegistry().Register(caddycompat.HealthCollector(p.healthByAddress))
	}

	delegateToExchange(p.handler)
	return errors.Join(registerErr, caddycompat.Provision(p.ctx, p.handler))
}

// Forward implements [upstream.Forwarder].
func (p *Proxy) Forward(w http.ResponseWriter, r *http.Request) error {
	exchange := upstream.ExchangeFrom(r.Context())
	// While the request body is being proxied, it may pause for longer than Caddy's idle timeout allows.
	restoreIdleTimeout := request.LiftBodyIdle(r, exchange.Service.StallLimit(r) > 0)
	defer restoreIdleTimeout()

	if service := exchange.ProxiedService(); service != nil {
		return p.withServiceProxy(service, func(s *serviceProxy) error { return s.serve(p.fastPath, w, r) })
	}

	c := newCall(p.transports, w, r)
	if p.fastPath.acceptsClientRequest(r) {
		return p.fastPath.forward(c)
	}
	return c.serveWith(p.handler, r)
}

// withServiceProxy calls f with the proxy of a service, which it creates for this one call if necessary.
func (p *Proxy) withServiceProxy(service *upstream.Proxied, f func(*serviceProxy) error) (err error) {
	p.mu.Lock()
	s := p.services[service.Key]
	p.mu.Unlock()

	if s == nil { // the table that has the service has been replaced
		if s, err = p.newServiceProxy(service); err != nil {
			return fmt.Errorf("%s: %w", service.Service.Key(), err)
		}
		defer s.retire()
	}
	return f(s)
}

// Close closes idle connections, and each service's proxy after its last request. Active connections stay open unless
// the process exits. Close does not call the reverse proxy's own Cleanup, which would close WebSockets.
func (p *Proxy) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.closed = true
	if caddy.Exiting() {
		allProxies.shutdown()
	}
	p.syncServiceProxies(nil)
	p.transports.close()
}

// Keep implements [upstream.Proxies]. It does nothing after Close, which also follows a configuration that failed to
// start.
func (p *Proxy) Keep(services []*upstream.Proxied) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed {
		p.syncServiceProxies(services)
	}
}

// KeepDiscovered implements [upstream.Proxies].
func (p *Proxy) KeepDiscovered(addresses map[string]bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.transports.keepDiscovered(addresses)
	for _, s := range p.services {
		s.transports.keepDiscovered(addresses)
	}
}

// syncServiceProxies creates the missing proxies and retires the unused ones. The caller holds mu.
func (p *Proxy) syncServiceProxies(services []*upstream.Proxied) {
	p.keptServices = services
	inUse := make(map[[sha256.Size]byte]bool, len(services))
	for _, service := range services {
		inUse[service.Key] = true
		if p.services[service.Key] != nil {
			continue
		}

		s, err := p.newServiceProxy(service)
		if err != nil { // it was validated before it was stored, but perhaps by another version of Caddy
			p.ctx.Logger().Error(
				"cannot create the proxy of a service", zap.Stringer("service", service.Service.Key()), zap.Error(err),
			)
			continue
		}
		p.services[service.Key] = s
	}

	for key, s := range p.services {
		if !inUse[key] {
			delete(p.services, key)
			s.retire()
		}
	}
}

// Try implements [upstream.Proxies]. It checks the `proxy` object of a service by building its connection pools and its
// proxy, and discarding them. It opens no connection.
func (p *Proxy) Try(service *upstream.Proxied) error {
	for _, target := range service.Targets {
		var proxyConfig struct {
			Transport json.RawMessage `json:"transport"`
		}
		if err := json.Unmarshal(service.Service.Proxy, &proxyConfig); err != nil {
			return resource.Invalid("proxy", "", "is invalid: %s", err)
		}

		ctx, cancel := caddy.NewContext(p.ctx)
		_, err := newConnPool(ctx, proxyConfig.Transport, target.Transport, p.transports.egressFilter)
		cancel()
		if err != nil {
			return resource.Invalid("proxy.transport", "", "is invalid: %s", err)
		}
	}

	s, err := p.newServiceProxy(&upstream.Proxied{Service: service.Service})
	if err != nil {
		return resource.Invalid("proxy", "", "is invalid: %s", err)
	}
	defer s.retire()

	if headerOps := s.handler.Headers; headerOps != nil {
		if err := headerOps.Validate(); err != nil { // the reverse proxy does not validate them
			return resource.Invalid("proxy.headers", "", "is invalid: %s", err)
		}
	}
	return nil
}

// Health returns the state of a service's upstreams.
func (*Proxy) Health(service *upstream.Proxied) (upstream.Health, error) {
	return service.Health(), nil
}

// healthByAddress reports for each address of the services with a `proxy` object whether it passes the health checks
// of all services that use it. The services of a canary, which is a change under test, are left out.
func (p *Proxy) healthByAddress() map[string]bool {
	p.mu.Lock()
	services := p.keptServices
	p.mu.Unlock()

	isHealthy := map[string]bool{}
	for _, service := range services {
		for _, up := range service.Health().Upstreams {
			if service.Canary {
				continue
			}
			healthySoFar, seen := isHealthy[up.Address]
			isHealthy[up.Address] = !up.Ejected && (healthySoFar || !seen) // Ejected: fails the health checks
		}
	}
	return isHealthy
}

var (
	_ upstream.Forwarder = (*Proxy)(nil)
	_ upstream.Proxies   = (*Proxy)(nil)
)
