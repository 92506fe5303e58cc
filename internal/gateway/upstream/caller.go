package upstream

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/http1"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// Caller returns a transport for the requests of scripts to a service, and the base URL of those requests. canary is
// the value for [Request.Canary].
func (ps *Pools) Caller(s *Service, canary string) (base *url.URL, transport http.RoundTripper) {
	base = &url.URL{Scheme: s.targets[0].Scheme, Host: s.targets[0].Host}
	urlpath.SetEscaped(base, strings.TrimSuffix(s.targets[0].path, "/"))
	request := Request{
		Service:           s,
		Canary:            canary,
		RoutePreserveHost: resource.ToggleOff, // there is no client
		calledByName:      true,
	}
	return base, &caller{pools: ps, request: request, pathFromRequest: true}
}

// WithRouteSettings returns a copy of transport, which comes from [Pools.Caller], with the route's settings in req for
// the host and the prefix. host is that of the client's request. The preferred addresses of req apply only if req and
// transport are for the same service.
func WithRouteSettings(transport http.RoundTripper, req Request, host string) http.RoundTripper {
	c, ok := transport.(*caller)
	if !ok { // the transport of a rehearsal, which sends nothing
		return transport
	}

	if req.Service == nil || req.Service.Resource.Key() != c.request.Service.Resource.Key() {
		req.PreferredAddresses = nil
	}

	req.Service = c.request.Service
	req.Canary = c.request.Canary
	req.calledByName = c.request.calledByName
	return &caller{pools: c.pools, request: req, pathFromRequest: true, host: host}
}

// TransportTo returns a transport that sends requests with the route, path and host of x to another service.
func (x *Exchange) TransportTo(s *Service) http.RoundTripper {
	return &caller{pools: x.pools, request: Request{
		Service:               s,
		Canary:                x.Canary,
		Route:                 x.Route,
		Path:                  x.Path,
		ForceTrailingSlash:    x.ForceTrailingSlash,
		UseRequestPath:        x.UseRequestPath,
		RoutePreserveHost:     x.RoutePreserveHost,
		NamespacePreserveHost: x.NamespacePreserveHost,
		HostOverride:          x.HostOverride,
		ForwardPrefix:         x.ForwardPrefix,
		StrippedPrefix:        x.StrippedPrefix,
	}}
}

// caller sends the gateway's own requests to a service.
type caller struct {
	pools           *Pools
	request         Request
	pathFromRequest bool     // each request has its own path, which begins with that of the service
	replacesClient  bool     // the requests replace the client's; see [Pools.TransportForWorker]
	host            string   // replaces the Host of each request, unless it is ""
	scriptURL       *url.URL // the upstream that a script has chosen, or nil
}

// RetryOn returns that field of the service, for the policy idempotency.
func (c *caller) RetryOn() []int { return c.request.Service.Resource.RetryOn }

// RoundTrip implements [http.RoundTripper]. It sends r to the service in an [Exchange], which selects the upstream and
// retries.
func (c *caller) RoundTrip(r *http.Request) (*http.Response, error) {
	r = telemetry.InjectTrace(r)
	if c.host != "" {
		r = r.WithContext(r.Context()) // a shallow copy
		r.Host = c.host
	}

	exchange := c.pools.NewExchange(r.Context(), c.request)
	forwarder := c.pools.options.Load().InternalForwarder
	exchange.Attempts = new(Attempts)
	exchange.isOwnCall = true
	exchange.Traced = telemetry.TracedInBackground(r.Context()) // ctx.waitUntil outlives the span of its hook
	if err := exchange.UseScriptURL(c.scriptURL); err != nil {
		return nil, err
	}
	if c.pathFromRequest {
		servicePath := strings.TrimSuffix(exchange.Service.targets[0].path, "/")
		exchange.Path = strings.TrimPrefix(r.URL.EscapedPath(), servicePath)
	}

	// A service with a `proxy` object needs Caddy's reverse proxy, which a Sender bypasses.
	if sender, ok := forwarder.(Sender); ok && exchange.ProxiedService() == nil && sender.CanSend(r) {
		return c.roundTripWithSender(sender, exchange, r)
	}
	return c.roundTripWithPipe(forwarder, exchange, r)
}

// roundTripWithPipe is RoundTrip for any [Forwarder]. A forwarder writes its response instead of returning it, so it
// runs on another goroutine and writes to a pipe.
func (c *caller) roundTripWithPipe(forwarder Forwarder, x *Exchange, r *http.Request) (*http.Response, error) {
	pipe := newResponsePipe(r)
	// Closing the pipe keeps the forwarder from waiting forever for a script that does not read the body.
	stopAfterFunc := context.AfterFunc(r.Context(), func() { _ = pipe.body.CloseWithError(context.Cause(r.Context())) })
	go pipe.serve(c.pools.log(), func() error {
		defer stopAfterFunc()
		if r.Body != nil {
			//nolint:errcheck // a round tripper must close it, and all of it that matters has been read
			defer r.Body.Close()
		}
		return x.Forward(pipe, r, forwarder)
	})

	select {
	case <-pipe.headerWritten:
		return pipe.res, nil
	case err := <-pipe.failed:
		return nil, c.wrapError(r.Context(), x, err)
	}
}

// AbandonedError is the error of a script's request that was sent, and then timed out or was canceled before its
// response began. The upstream has probably worked on it.
type AbandonedError struct{ error }

// Unwrap returns the cause.
func (e AbandonedError) Unwrap() error { return e.error }

// wrapError returns the error for a request that got no response. It names the service.
func (c *caller) wrapError(ctx context.Context, x *Exchange, err error) error {
	status := httpmsg.UpstreamError(ctx, err).Status
	if statusErr, ok := errors.AsType[*httpmsg.StatusError](err); ok {
		err = statusErr.Err
	}
	if name := c.request.Service.Resource.Name; !strings.HasPrefix(err.Error(), "service "+name) {
		err = fmt.Errorf("service %s: %w", name, err)
	}
	if x.Stage == http1.Sent && (ctx.Err() != nil || isTimeout(err)) {
		err = AbandonedError{err}
	}

	// An error with a status decides the client's response. A 4xx is left out, because it would blame the client for a
	// request that a script has made.
	if c.replacesClient && status >= http.StatusInternalServerError {
		return &httpmsg.StatusError{Status: status, Err: err}
	}
	return err
}

// Sender is a [Forwarder] that can return the response to a simple request, instead of writing it. That saves a
// goroutine and a pipe.
type Sender interface {
	// CanSend reports whether Send accepts r.
	CanSend(r *http.Request) bool
	// Send sends r as its exchange says, and calls done when the response has ended.
	Send(r *http.Request, done func()) (*http.Response, error)
}

// roundTripWithSender is RoundTrip without the goroutine and the pipe.
func (c *caller) roundTripWithSender(sender Sender, x *Exchange, r *http.Request) (*http.Response, error) {
	var res *http.Response
	prepared, err := x.prepare(nil, r) // there is no ResponseWriter
	if err == nil {
		res, err = sender.Send(prepared, x.finish)
	}
	if err != nil {
		x.finish()
		return nil, c.wrapError(r.Context(), x, cmp.Or(x.err, err))
	}

	res.Status = statusLine(res.StatusCode)
	res.Request = r
	return res, nil
}

func statusLine(status int) string { return strconv.Itoa(status) + " " + http.StatusText(status) }

// responsePipe is a ResponseWriter that turns the output of a running handler into a streaming response.
type responsePipe struct {
	header        http.Header
	res           *http.Response // ready once headerWritten is closed
	body          *io.PipeWriter
	headerWritten chan struct{}
	failed        chan error // receives the error if there is no response
}

func newResponsePipe(r *http.Request) *responsePipe {
	body, w := io.Pipe()
	res := &http.Response{
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Body: body, Trailer: http.Header{}, Request: r,
	}
	return &responsePipe{
		header:        http.Header{},
		res:           res,
		body:          w,
		headerWritten: make(chan struct{}),
		failed:        make(chan error, 1),
	}
}

// serve runs handler. Its error goes to rp.failed if the response has not begun, and otherwise ends the body.
func (rp *responsePipe) serve(log *zap.Logger, handler func() error) {
	err := io.ErrUnexpectedEOF // remains if handler panics, as the reverse proxy does when a body breaks off
	defer func() {
		recovered := recover()
		if recovered != nil && recovered != http.ErrAbortHandler { //nolint:errorlint // it is compared as it is thrown
			log.Error("a call to a service panicked", zap.Any("panic", recovered), zap.Stack("stack"))
			err = fmt.Errorf("panic: %v", recovered)
		}

		if rp.res.StatusCode == 0 && err != nil { // no header has been written
			rp.failed <- err
			return
		}
		rp.WriteHeader(http.StatusOK)
		maps.Copy(rp.res.Trailer, httpmsg.TrailersIn(rp.header)) // as in net/http, they may be read after the body
		_ = rp.body.CloseWithError(err)                          // it cannot fail, and a nil error means EOF
	}()

	err = handler()
}

// Header implements [http.ResponseWriter].
func (rp *responsePipe) Header() http.Header { return rp.header }

// WriteHeader implements [http.ResponseWriter].
func (rp *responsePipe) WriteHeader(status int) {
	if rp.res.StatusCode != 0 || (status >= 100 && status <= 199) {
		return
	}

	rp.res.StatusCode = status
	rp.res.Status = statusLine(status)
	rp.res.Header = rp.header.Clone()
	rp.res.ContentLength = httpmsg.ContentLength(rp.header)
	close(rp.headerWritten)
}

// Write implements [http.ResponseWriter].
func (rp *responsePipe) Write(p []byte) (int, error) {
	rp.WriteHeader(http.StatusOK)
	return rp.body.Write(p)
}

// FlushError is for [http.ResponseController]. The pipe has no buffer.
func (*responsePipe) FlushError() error { return nil }

// Hijack implements [http.Hijacker]. The response gets the status 101 and the connection as its body.
func (rp *responsePipe) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	if rp.res.StatusCode != 0 {
		return nil, nil, http.ErrNotSupported
	}

	handlerEnd, callerEnd := net.Pipe()
	rp.res.StatusCode = http.StatusSwitchingProtocols
	rp.res.Status = statusLine(http.StatusSwitchingProtocols)
	rp.res.Header = http.Header{}
	rp.res.Body = lingeringPipe{Conn: callerEnd}
	for name, values := range rp.header { // the proxy spells them as RFC 6455 does
		rp.res.Header[http.CanonicalHeaderKey(name)] = values
	}

	close(rp.headerWritten)
	return handlerEnd, bufio.NewReadWriter(bufio.NewReader(handlerEnd), bufio.NewWriter(handlerEnd)), nil
}

// lingerTime is how long closing a lingeringPipe waits for an upstream that does not read.
const lingerTime = time.Second

// lingeringPipe is the caller's end of an upgraded connection. After Close, the caller cancels its request, which would
// make the relay discard what it has read but not yet sent, such as a close frame.
type lingeringPipe struct{ net.Conn }

// Close waits until the relay has passed the last write on.
func (p lingeringPipe) Close() error {
	if err := p.SetWriteDeadline(time.Now().Add(lingerTime)); err == nil {
		_, _ = p.Write(nil) // it returns when the relay reads again, or has ended
	}
	return p.Conn.Close()
}
