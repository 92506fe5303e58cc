package proxy

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"reflect"
	"sync"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/handlers/internal/caddycompat"
	"github.com/dgate-io/caddy-dgate/handlers/internal/redact"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

// fastPath proxies simple requests like Caddy's reverse proxy, but skips the setup that only other requests need.
// Clients, upstreams, placeholders and /reverse_proxy/upstreams see no difference.
type fastPath struct {
	transports *transports
	counts     *caddycompat.RequestCounts
	logger     *zap.Logger
}

// newFastPath returns nil if all requests must use Caddy's reverse proxy: if the counters in host, which is the type
// [reverseproxy.Host], are inaccessible, or at log level DEBUG, because the fast path writes no debug logs.
func newFastPath(ctx caddy.Context, logger *zap.Logger, t *transports, host reflect.Type) (*fastPath, error) {
	counters, err := caddycompat.FindCounters(host)
	if err != nil {
		logger.Warn("the fast path is disabled because this version of Caddy has changed; requests take more CPU time", zap.Error(err))
		return nil, nil
	}
	if request.Debugging(logger) {
		logger.Debug("the fast path is disabled at log level DEBUG")
		return nil, nil
	}
	counts, err := caddycompat.NewRequestCounts(ctx, t, counters)
	if err != nil {
		return nil, err
	}
	return &fastPath{transports: t, counts: counts, logger: logger}, nil
}

// accepts reports whether a client's request can take the fast path.
func (f *fastPath) accepts(r *http.Request) bool {
	_, _, err := net.SplitHostPort(r.RemoteAddr)
	return err == nil && f.supports(r)
}

// supports reports whether the fast path can send r.
func (f *fastPath) supports(r *http.Request) bool {
	if f == nil || r.ProtoMajor > 2 || r.Method == http.MethodConnect || r.ContentLength < 0 || len(r.Trailer) > 0 ||
		r.TLS != nil && !r.TLS.HandshakeComplete {
		return false
	}
	for _, name := range [...]string{"Upgrade", "Expect", "Incremental"} {
		if _, ok := r.Header[name]; ok {
			return false
		}
	}
	for _, name := range [...]string{"X-Forwarded-For", "X-Forwarded-Proto", "X-Forwarded-Host"} {
		if values, ok := r.Header[name]; ok && values == nil { // nil suppresses the header
			return false
		}
	}
	return true
}

// forward proxies a request to a service without a `proxy` object, and retries as its exchange decides.
func (f *fastPath) forward(w http.ResponseWriter, r *http.Request) error {
	c := f.begin(f.transports, w, r)
	defer c.end()
	for ; ; c.placeholders.retries++ {
		dial := c.x.Next(r.Context()).Dial
		err := c.attempt(dial, f.counts.Host(dial, w, r), nil)
		if !asksForRetry(err) {
			return c.result(err)
		}
	}
}

// asksForRetry reports whether an error of [transports.send] asks for another attempt.
func asksForRetry(err error) bool {
	_, retry := err.(reverseproxy.DialError) //nolint:errorlint // transports requests a retry with exactly this type
	return retry
}

// fastRequest is a request on the fast path, across its attempts.
type fastRequest struct {
	*fastPath
	through      *transports
	x            *upstream.Exchange
	w            http.ResponseWriter
	out          http.Request // with the header for the upstream
	body         requestBody
	placeholders *proxyPlaceholders
}

// begin prepares r to be sent through t.
func (f *fastPath) begin(t *transports, w http.ResponseWriter, r *http.Request) *fastRequest {
	c := &fastRequest{fastPath: f, through: t, x: upstream.ExchangeFrom(r.Context()), w: w, out: *r}
	c.placeholders = &proxyPlaceholders{began: time.Now()}
	if repl, ok := r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer); ok {
		repl.DeleteByPrefix(proxyPrefix) // left by an earlier reverse proxy
	}
	request.StateOf(r).Proxy = c.placeholders
	c.body = newRequestBody(r)
	c.out.Header, c.out.Close, c.out.GetBody = UpstreamHeader(r), false, c.body.rewind
	return c
}

func (c *fastRequest) end() { c.placeholders.took = time.Since(c.placeholders.began) }

// result returns the error for the last attempt. Caddy logs 499 for a client that disconnected.
func (c *fastRequest) result(err error) error {
	if errors.Is(err, context.Canceled) {
		c.w.WriteHeader(499)
		return nil
	}
	return err
}

// attempt sends the request to the selected target, and copies the response to the client. It reports the outcome to
// checks, which may be nil.
func (c *fastRequest) attempt(dial string, host *reverseproxy.Host, checks *caddycompat.PassiveChecks) error {
	p, w := c.placeholders, c.w
	p.target, p.requests, p.fails = dial, host.NumRequests(), host.Fails()
	c.counts.AddRequests(host, 1)
	defer c.counts.AddRequests(host, -1)
	interim := &interimResponses{w: w}
	interim.trace.Got1xxResponse = interim.forward
	ctx := httptrace.WithClientTrace(c.out.Context(), &interim.trace)
	var err error
	if c.out.Body, err = c.body.next(); err != nil {
		return err
	}
	sent := time.Now()
	res, err := c.through.send(ctx, c.x, &c.out)
	p.latency = time.Since(sent)
	interim.end()
	if err != nil {
		checks.Failed(host, err)
		return err
	}
	checks.Responded(host, res.StatusCode, p.latency)
	p.status, p.reason, p.header = res.StatusCode, res.Status, res.Header
	if res.Header[finalHeader] != nil {
		return errFinal
	}
	if res.StatusCode == http.StatusSwitchingProtocols { // the client requested no upgrade
		return res.Body.Close()
	}
	if err := WriteResponse(w, res); err != nil {
		c.logger.Warn("aborting with incomplete response", zap.String("upstream", p.target), zap.Duration("duration", p.latency),
			redact.Request(&c.out), zap.Error(err))
		http.NewResponseController(w).Flush() //nolint:errcheck // the response is aborted anyway
		panic(http.ErrAbortHandler)
	}
	p.copied = time.Since(sent)
	return nil
}

// interimResponses forwards 1xx responses until the final response arrives.
type interimResponses struct {
	trace httptrace.ClientTrace // calls forward

	w    http.ResponseWriter
	mu   sync.Mutex
	done bool
}

func (e *interimResponses) end() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.done = true
}

func (e *interimResponses) forward(status int, header textproto.MIMEHeader) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.done {
		return nil
	}
	h := e.w.Header()
	saved := h.Clone()
	copyEndToEnd(h, http.Header(header))
	e.w.WriteHeader(status)
	clear(h)
	maps.Copy(h, saved)
	return nil
}
