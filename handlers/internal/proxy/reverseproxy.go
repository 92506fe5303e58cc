package proxy

import (
	"context"
	"net/http"
	"net/http/httptrace"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

// viaExchange is the selection policy and the transport of a Caddy reverse proxy. The reverse proxy still prepares the
// request and copies the response, but sees only one round trip to a dummy upstream. Behind that round trip, the
// [upstream.Exchange] makes the real attempts.
type viaExchange struct{}

type callKey struct{}

// delegateToExchange sets up a reverse proxy before it is provisioned.
func delegateToExchange(h *reverseproxy.Handler) {
	h.Transport = viaExchange{}
	h.LoadBalancing = &reverseproxy.LoadBalancing{SelectionPolicy: viaExchange{}}
	h.TransportRaw = nil
	h.HealthChecks = nil
}

// serveWith proxies the request of a call with a reverse proxy. An error means that nothing was written.
func (c *call) serveWith(h *reverseproxy.Handler, r *http.Request) error {
	ctx := r.Context()
	defer func() {
		// Caddy's values for these placeholders count all attempts as one.
		if repl, ok := ctx.Value(caddy.ReplacerCtxKey).(*caddy.Replacer); ok {
			repl.Delete(proxyPrefix + "retries")
			repl.DeleteByPrefix(proxyPrefix + "upstream.latency") // the prefix includes latency_ms
		}
		c.recordDuration()
	}()
	return request.AsStatusError(allProxies.serve(h, c.w, r.WithContext(context.WithValue(ctx, callKey{}, c))))
}

// Select implements [reverseproxy.Selector]. It saves the header that the reverse proxy has prepared, and returns the
// dummy upstream. r belongs to the call that serveWith has put in its context.
func (viaExchange) Select(_ reverseproxy.UpstreamPool, r *http.Request, _ http.ResponseWriter) *reverseproxy.Upstream {
	r.Context().Value(callKey{}).(*call).upstreamRequest.Header = r.Header
	return &reverseproxy.Upstream{Dial: upstream.PlaceholderAddress, Host: new(reverseproxy.Host)}
}

// RoundTrip implements [http.RoundTripper]. It hands the request to the exchange, which makes the real attempts.
func (viaExchange) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx := r.Context()
	c := ctx.Value(callKey{}).(*call)

	if trace := httptrace.ContextClientTrace(ctx); trace != nil {
		c.via.On1xxResponse = trace.Got1xxResponse
	}
	if repl, ok := ctx.Value(caddy.ReplacerCtxKey).(*caddy.Replacer); ok {
		repl.DeleteByPrefix(proxyPrefix + "upstream.") // these placeholders describe the dummy upstream
	}

	// Use the context from before the reverse proxy, because Caddy's transport would dial the dummy address in ctx.
	out := r.WithContext(c.upstreamRequest.Context())
	// Caddy sets the length of a body that request_buffers holds whole, but would still send a chunked one in chunks.
	if out.ContentLength >= 0 && len(out.Trailer) == 0 {
		out.TransferEncoding = nil
	}

	res, err := c.roundTrip(out)
	if info, ok := reverseproxy.GetDialInfo(ctx); ok {
		info.Upstream.Dial = c.exchange.AttemptProgress().Address // for Caddy's log
	}

	if err != nil {
		return nil, hiddenError{err}
	}
	return res, nil
}

// hiddenError keeps Caddy from examining the cause of a failure, because Caddy would respond by itself if the client
// has left. The exchange returns the cause.
type hiddenError struct{ error }

var (
	_ reverseproxy.Selector = viaExchange{}
	_ http.RoundTripper     = viaExchange{}
)
