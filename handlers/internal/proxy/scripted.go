package proxy

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

// scripted is a [Proxy] for requests that scripts make, which Caddy has not prepared.
type scripted struct{ *Proxy }

// Scripted returns the forwarder for requests that scripts make.
func (p *Proxy) Scripted() upstream.Forwarder { return scripted{p} }

// localAddr is the remote address of a request from this process. As for a Unix socket, X-Forwarded-For omits it.
const localAddr = "@"

// prepare gives r the context that Caddy's proxy and transport expect. A mirrored request keeps its client.
func prepare(w http.ResponseWriter, r *http.Request) *http.Request {
	server, _ := r.Context().Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server)
	r.RemoteAddr, r.Host = cmp.Or(r.RemoteAddr, localAddr), cmp.Or(r.Host, r.URL.Host)
	if r.ProtoMajor == 0 { // as after a redirect
		r.Proto, r.ProtoMajor, r.ProtoMinor = "HTTP/1.1", 1, 1
	}
	r = caddyhttp.PrepareRequest(r, caddy.NewReplacer(), w, server)
	if r.RemoteAddr == localAddr {
		caddyhttp.SetVar(r.Context(), caddyhttp.TrustedProxyVarKey, true) // the script may set X-Forwarded-*
	}
	return r
}

// Forward implements [gateway.Forwarder].
func (s scripted) Forward(w http.ResponseWriter, r *http.Request) error {
	return s.Proxy.Forward(w, prepare(w, r))
}

// CanSend implements [gateway.Sender].
func (s scripted) CanSend(r *http.Request) bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodHead) && (r.Body == nil || r.Body == http.NoBody) && s.fastPath.supports(r)
}

// Send implements [gateway.Sender] with the fast path.
func (s scripted) Send(r *http.Request, done func()) (*http.Response, error) {
	f, x := s.fastPath, upstream.ExchangeFrom(r.Context())
	r = prepare(nil, r)
	r.Header, r.Body = UpstreamHeader(r), nil
	for {
		host := f.counts.Host(x.Next(r.Context()).Dial, nil, r)
		f.counts.AddRequests(host, 1)
		// The exchange uses the trace to learn whether the attempt got a connection.
		res, err := f.transports.send(httptrace.WithClientTrace(r.Context(), new(httptrace.ClientTrace)), x, r)
		if err == nil && res.StatusCode == http.StatusSwitchingProtocols {
			err = errors.Join(errors.New("the upstream switched protocols without being asked"), res.Body.Close())
		}
		if err == nil {
			header := make(http.Header, len(res.Header)+1)
			header["Via"] = []string{via(res.ProtoMajor, res.ProtoMinor)}
			copyEndToEnd(header, res.Header)
			body := &countedBody{ReadCloser: res.Body, done: func() { f.counts.AddRequests(host, -1); done() }}
			body.stop = context.AfterFunc(r.Context(), body.done)
			res.Header, res.Body = header, body
			return res, nil
		}
		f.counts.AddRequests(host, -1)
		if !asksForRetry(err) {
			return nil, err
		}
	}
}

// countedBody is the body of a request that counts as in flight until the body is closed or its context ends.
type countedBody struct {
	io.ReadCloser
	done func()
	stop func() bool // true if done has not been called, and no longer will be
}

// Arrived reports whether the rest of the body can be read without waiting.
func (b *countedBody) Arrived() bool {
	body, ok := b.ReadCloser.(interface{ Arrived() bool })
	return ok && body.Arrived()
}

// Close implements [io.Closer].
func (b *countedBody) Close() error {
	if b.stop() {
		defer b.done()
	}
	return b.ReadCloser.Close()
}

var _ upstream.Sender = scripted{}
