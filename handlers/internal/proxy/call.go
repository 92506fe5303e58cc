package proxy

import (
	"net/http"
	"time"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

// call is one request on the fast path or in a reverse proxy.
type call struct {
	x            *upstream.Exchange
	w            http.ResponseWriter
	out          http.Request // with the header for the upstream, before the changes of a `proxy` object
	via          upstream.Via
	selector     *selector // nil for round robin
	ref          ref       // on the service's proxy, if it has one
	placeholders proxyPlaceholders
}

// newCall prepares r to be sent through t.
func newCall(t *transports, w http.ResponseWriter, r *http.Request) *call {
	x := upstream.ExchangeFrom(r.Context())
	c := &call{x: x, w: w, out: *r, via: upstream.Via{Transport: t}, placeholders: proxyPlaceholders{x: x, began: time.Now()}}
	if repl, ok := r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer); ok {
		repl.DeleteByPrefix(proxyPrefix) // left by an earlier reverse proxy
	}
	request.StateOf(r).Proxy = &c.placeholders
	return c
}

// Pick implements [upstream.Picker].
func (c *call) Pick(eligible []*upstream.Target) *upstream.Target {
	return c.selector.pick(eligible, &c.out, c.w)
}

// roundTrip runs the exchange.
func (c *call) roundTrip(r *http.Request) (*http.Response, error) {
	if !c.out.ProtoAtLeast(1, 1) { // the client would take a 1xx response for the final one
		c.via.Interim = nil
	}
	res, err := c.x.RoundTrip(r, &c.via)
	c.ref.markResponded()
	if p := &c.placeholders; err == nil {
		p.status, p.reason, p.header, p.latency = res.StatusCode, res.Status, res.Header, time.Since(c.x.Progress().Began)
		if h := c.w.Header(); res.Header["Content-Type"] == nil && res.Header["X-Content-Type-Options"] != nil && h["Content-Type"] == nil {
			h["Content-Type"] = nil // net/http would guess a type despite nosniff
		}
	}
	return res, err
}

func (c *call) end() { c.placeholders.took = time.Since(c.placeholders.began) }
