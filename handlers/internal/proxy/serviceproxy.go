package proxy

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"path"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/headers"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"

	"github.com/dgate-io/caddy-dgate/handlers/internal/caddycompat"
	"github.com/dgate-io/caddy-dgate/handlers/internal/egress"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

// serviceProxy is Caddy's reverse proxy for one service with a `proxy` object. That object selects the upstream of
// each attempt, and the exchange rewrites the request.
type serviceProxy struct {
	handler    *reverseproxy.Handler
	policy     reverseproxy.Selector
	targets    map[*reverseproxy.Upstream]*upstream.Target
	overrides  upstream.Overrides
	transports *transports
	fast       bool                       // the fast path supports all options
	passive    *caddycompat.PassiveChecks // for the fast path; nil if failures are not counted
	refCount
}

// newServiceProxy creates the proxy of a service. The proxy and its health checks run until it is retired, even if
// ctx ends: requests may outlive their configuration.
func newServiceProxy(ctx caddy.Context, guard egress.Guard, p *upstream.Proxied) (*serviceProxy, error) {
	s := &serviceProxy{handler: new(reverseproxy.Handler), targets: map[*reverseproxy.Upstream]*upstream.Target{}}
	if err := s.decode(p.Service.Proxy); err != nil {
		return nil, err
	}
	ctx.Context = context.WithoutCancel(ctx.Context)
	ctx, cancel := caddy.NewContext(ctx)
	t := newTransports(ctx, guard)
	t.base, t.service = s.handler.TransportRaw, s
	s.handler.TransportRaw, s.handler.Transport, s.transports = nil, t, t
	for _, target := range p.Targets {
		up := &reverseproxy.Upstream{Dial: target.Dial}
		s.handler.Upstreams = append(s.handler.Upstreams, up)
		s.targets[up] = target
	}
	s.handler.HandleResponse = []caddyhttp.ResponseHandler{{
		Match:  &caddyhttp.ResponseMatcher{Headers: http.Header{finalHeader: {}}},
		Routes: caddyhttp.RouteList{{Handlers: []caddyhttp.MiddlewareHandler{finalHandler{}}}},
	}}
	own, err := caddycompat.ProvisionService(ctx, s.handler)
	if err != nil {
		cancel()
		return nil, err
	}
	s.fast, s.passive = fastPathSupports(p.Service.Proxy), caddycompat.NewPassiveChecks(ctx, s.handler)
	lb := s.handler.LoadBalancing
	s.policy, lb.SelectionPolicy = lb.SelectionPolicy, s
	if !s.overrides.Retries {
		lb.Retries = len(p.Targets) + p.Service.Retries + 1 // more than the exchange allows
		lb.RetryMatch = caddyhttp.MatcherSets{{matchNone{}}}
	}
	closeStreams := s.handler.StreamCloseDelay > 0
	s.refCount = refCount{
		stop: func() { cancel(); caddycompat.ReleaseHealth(own) }, closeEarly: closeStreams,
		close: func() { allProxies.cleanup(s.handler); t.close() },
	}
	return s, nil
}

// decode reads a `proxy` object.
func (s *serviceProxy) decode(data json.RawMessage) error {
	if err := json.Unmarshal(data, s.handler); err != nil {
		return err
	}
	var given struct {
		LoadBalancing struct {
			Retries     *int            `json:"retries"`
			TryDuration json.RawMessage `json:"try_duration"`
		} `json:"load_balancing"`
		Transport struct {
			ResponseHeaderTimeout json.RawMessage `json:"response_header_timeout"`
		} `json:"transport"`
	}
	if err := json.Unmarshal(data, &given); err != nil {
		return err
	}
	if s.handler.LoadBalancing == nil {
		s.handler.LoadBalancing = new(reverseproxy.LoadBalancing)
	}
	if lb := s.handler.LoadBalancing; lb.SelectionPolicyRaw == nil {
		lb.SelectionPolicyRaw = json.RawMessage(`{"policy":"round_robin"}`)
	}
	s.overrides = upstream.Overrides{
		Retries: given.LoadBalancing.Retries != nil || given.LoadBalancing.TryDuration != nil,
		Timeout: given.Transport.ResponseHeaderTimeout != nil,
		Host:    s.handler.Headers != nil && setsHeader(s.handler.Headers.Request, "Host"),
	}
	return nil
}

// setsHeader reports whether ops add, set or replace the named header.
func setsHeader(ops *headers.HeaderOps, name string) bool {
	if ops == nil {
		return false
	}
	is := func(pattern string) bool {
		ok, err := path.Match(strings.ToLower(pattern), strings.ToLower(name))
		return ok && err == nil
	}
	for _, m := range []http.Header{ops.Add, ops.Set} {
		for field := range m {
			if is(field) {
				return true
			}
		}
	}
	for field := range ops.Replace {
		if field != "*" && is(field) {
			return true
		}
	}
	return false
}

// serve proxies a request, on the fast path f if possible. An error means that nothing was written to w.
func (s *serviceProxy) serve(f *fastPath, w http.ResponseWriter, r *http.Request) error {
	ref := s.acquire()
	defer ref.release()
	upstream.ExchangeFrom(r.Context()).Override(s.overrides)
	r = r.WithContext(context.WithValue(r.Context(), refKey{}, ref))
	if s.fast && f.accepts(r) && s.fastPathRetries(r) {
		return request.WithStatus(s.forward(f, w, r))
	}
	return request.WithStatus(allProxies.serve(s.handler, w, r))
}

// healthCheckTarget returns the target of a health check. A check on another port uses the transport of the upstream
// on the same host.
func (s *serviceProxy) healthCheckTarget(di reverseproxy.DialInfo) *upstream.Target {
	if t := s.targets[di.Upstream]; t != nil {
		return t
	}
	for _, t := range s.targets {
		if host, _, err := net.SplitHostPort(t.Dial); err == nil && host == di.Host {
			return t
		}
	}
	return nil
}

// health returns the results of the health checks.
func (s *serviceProxy) health() upstream.Health {
	var h upstream.Health
	if checks := s.handler.HealthChecks; checks != nil {
		if checks.Active != nil {
			h.Checks = append(h.Checks, "active")
		}
		if checks.Passive != nil {
			h.Checks = append(h.Checks, "passive")
		}
	}
	for _, up := range s.handler.Upstreams {
		h.Upstreams = append(h.Upstreams, upstream.TargetHealth{Address: up.Dial, Healthy: up.Healthy(), Fails: up.Fails()})
	}
	return h
}

// finalHeader is a header that no upstream can send. It marks the placeholder response for a failure that
// [gateway.Exchange.Final] reports: Caddy would count an error against the upstream, and retry.
const finalHeader = ":final"

// finalResponse returns that placeholder. It keeps the status for passive health checks.
func finalResponse(req *http.Request, status int) *http.Response {
	return &http.Response{
		StatusCode: status, Header: http.Header{finalHeader: {"failed"}}, Body: http.NoBody,
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Request: req,
	}
}

// errFinal is the error for that placeholder. The exchange holds the cause.
var errFinal = errors.New("the exchange has ended")

// finalHandler turns the placeholder into errFinal.
type finalHandler struct{}

// ServeHTTP implements [caddyhttp.MiddlewareHandler].
func (finalHandler) ServeHTTP(http.ResponseWriter, *http.Request, caddyhttp.Handler) error {
	return errFinal
}

var (
	_ reverseproxy.Selector       = (*serviceProxy)(nil)
	_ caddyhttp.MiddlewareHandler = finalHandler{}
)
