package adminclient

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"sync/atomic"
)

// originTransport satisfies the option enforce_origin of Caddy's admin endpoint. It sends the header Origin only after
// a request without one was refused, because a site with dgate_admin takes that header for a sign of a browser.
type originTransport struct {
	next     http.RoundTripper
	server   *url.URL
	isNeeded *atomic.Bool
}

// withOriginIfNeeded wraps a transport in an [originTransport].
func (c *Client) withOriginIfNeeded(next http.RoundTripper) http.RoundTripper {
	if c.options.IsOriginalDGate {
		return next
	}
	return &originTransport{next: next, server: &c.address.base, isNeeded: c.needsOrigin}
}

// RoundTrip implements [http.RoundTripper].
func (t *originTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if !sameOrigin(req.URL, t.server) { // the target of a redirect
		return t.next.RoundTrip(req)
	}
	if t.isNeeded.Load() {
		return t.next.RoundTrip(t.withOrigin(req))
	}

	resp, err := t.next.RoundTrip(req)
	canRepeat := req.Body == nil || req.Body == http.NoBody || req.GetBody != nil
	if err != nil || !isRefusedByCaddy(resp) || !canRepeat {
		return resp, err
	}
	resp.Body.Close()

	retry := t.withOrigin(req)
	if req.GetBody != nil {
		if retry.Body, err = req.GetBody(); err != nil {
			return nil, err
		}
	}
	resp, err = t.next.RoundTrip(retry)
	if err == nil && !isRefusedByCaddy(resp) {
		t.isNeeded.Store(true)
	}
	return resp, err
}

// withOrigin returns a copy of req that names the server as its origin, as Caddy's own commands do.
func (t *originTransport) withOrigin(req *http.Request) *http.Request {
	req = req.Clone(req.Context())
	req.Header.Set("Origin", t.server.Scheme+"://"+t.server.Host)
	return req
}

// isRefusedByCaddy reports whether a response can be a refusal by Caddy's admin endpoint. DGate has not seen such a
// request, so it is safe to repeat.
func isRefusedByCaddy(resp *http.Response) bool {
	isJSON := resp.Header.Get("Content-Type") == "application/json"
	return resp.StatusCode == http.StatusForbidden && isJSON && resp.Header.Get(indexHeader) == ""
}

// probeOrigin lets the [originTransport] find out whether the server needs an origin, before a request whose body
// cannot be sent twice. It ignores errors, which that request reports.
func (c *Client) probeOrigin(ctx context.Context) {
	_, _ = c.WithoutTracing().Download(ctx, Get(nil, "healthz"), io.Discard)
}
