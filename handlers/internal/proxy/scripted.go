package proxy

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/redact"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// scriptForwarder is a [Proxy] for the requests of scripts and health checks, which Caddy has not prepared.
type scriptForwarder struct{ *Proxy }

// Scripted returns the forwarder for requests that scripts make.
func (p *Proxy) Scripted() upstream.Forwarder { return scriptForwarder{p} }

// prepareScriptRequest gives r the context that Caddy's proxy and transport expect. A request that mirrors a client's
// request keeps that client's address. w is nil for [scriptForwarder.Send], which bypasses Caddy's proxy.
func prepareScriptRequest(w http.ResponseWriter, r *http.Request) *http.Request {
	r.RemoteAddr = cmp.Or(r.RemoteAddr, request.InProcessAddr)
	r.Host = cmp.Or(r.Host, r.URL.Host)
	if r.ProtoMajor == 0 { // net/http leaves it unset when it follows a redirect
		r.Proto = "HTTP/1.1"
		r.ProtoMajor = 1
		r.ProtoMinor = 1
	}

	if w == nil && r.RemoteAddr == request.InProcessAddr {
		// There is no client to look up, and nothing reads placeholders.
		ctx := context.WithValue(r.Context(), caddy.ReplacerCtxKey, caddy.NewEmptyReplacer())
		vars := map[string]any{caddyhttp.TrustedProxyVarKey: true}
		return r.WithContext(context.WithValue(ctx, caddyhttp.VarsCtxKey, vars))
	}

	server, _ := r.Context().Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server)
	if server == nil { // a scheduled job has none, but Caddy's proxy reads its log settings
		server = new(caddyhttp.Server)
	}
	r = caddyhttp.PrepareRequest(r, caddy.NewReplacer(), w, server)
	redact.MarkScripted(r)
	if r.RemoteAddr == request.InProcessAddr {
		caddyhttp.SetVar(r.Context(), caddyhttp.TrustedProxyVarKey, true) // the script may set X-Forwarded-*
	}
	return r
}

// Forward implements [upstream.Forwarder].
func (s scriptForwarder) Forward(w http.ResponseWriter, r *http.Request) error {
	return s.Proxy.Forward(w, prepareScriptRequest(w, r))
}

// CanSend implements [upstream.Sender].
func (s scriptForwarder) CanSend(r *http.Request) bool {
	onlyReads := r.Method == http.MethodGet || r.Method == http.MethodHead
	bodyless := r.Body == nil || r.Body == http.NoBody
	return onlyReads && bodyless && s.fastPath.supports(r)
}

// Send implements [upstream.Sender]. It sends r directly, without Caddy's proxy. After a success, it calls done once
// the body is closed or the request's context ends.
func (s scriptForwarder) Send(r *http.Request, done func()) (*http.Response, error) {
	r = prepareScriptRequest(nil, r)
	r.Header = UpstreamHeader(r)
	r.Body = nil

	res, err := upstream.ExchangeFrom(r.Context()).RoundTrip(r, &upstream.Via{Transport: s.transports})
	if err != nil {
		return nil, err
	}
	if res.StatusCode == http.StatusSwitchingProtocols {
		return nil, errors.Join(errors.New("the upstream switched protocols without being asked"), res.Body.Close())
	}

	header := make(http.Header, len(res.Header)+1)
	header["Via"] = []string{viaHeader(res.ProtoMajor, res.ProtoMinor)}
	copyEndToEndHeaders(header, res.Header)
	res.Header = header
	res.Body = &countedBody{ReadCloser: res.Body, done: done, stop: context.AfterFunc(r.Context(), done)}
	return res, nil
}

// Probe implements [upstream.Prober]. It sends the request of an active health check.
func (s scriptForwarder) Probe(
	service *upstream.Proxied, key upstream.TransportKey, r *http.Request,
) (res *http.Response, err error) {
	r = r.WithContext(context.WithValue(r.Context(), caddy.ReplacerCtxKey, caddy.NewEmptyReplacer()))
	err = s.withServiceProxy(service, func(proxy *serviceProxy) error {
		pool, err := proxy.transports.poolFor(key)
		if err != nil {
			return err
		}

		// A health check gets a pool of its own (key.Check) if it closes its connection, or if the service's pool has a
		// connection limit.
		key.Check = r.Close || pool.fallback.MaxConnsPerHost > 0
		if key.Check {
			if pool, err = proxy.transports.poolFor(key); err != nil {
				return err
			}
		}

		res, err = pool.RoundTrip(r) //nolint:bodyclose // the caller does
		return err
	})
	return res, err
}

// HealthChanged implements [upstream.Prober]. It emits the events of Caddy's own active checks.
func (s scriptForwarder) HealthChanged(address string, healthy bool) {
	name := "unhealthy"
	if healthy {
		name = "healthy"
	}
	s.events.Emit(s.ctx, name, map[string]any{"host": address})
}

// countedBody is the response body of a request that counts as in flight until the body is closed or the request's
// context ends.
type countedBody struct {
	io.ReadCloser
	done func()
	stop func() bool // cancels the call of done when the context ends; false if that is too late
}

// Arrived reports whether the rest of the body can be read without waiting.
func (b *countedBody) Arrived() bool {
	body, ok := b.ReadCloser.(httpmsg.ArrivalReporter)
	return ok && body.Arrived()
}

// Close implements [io.Closer].
func (b *countedBody) Close() error {
	if b.stop() {
		defer b.done()
	}
	return b.ReadCloser.Close()
}

var (
	_ upstream.Sender         = scriptForwarder{}
	_ upstream.Prober         = scriptForwarder{}
	_ httpmsg.ArrivalReporter = (*countedBody)(nil)
)
