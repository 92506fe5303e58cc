package proxy

import (
	"net/http"
	"slices"
	"time"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// call is one request on the fast path or in a reverse proxy.
type call struct {
	exchange           *upstream.Exchange
	w                  http.ResponseWriter
	upstreamRequest    http.Request // with the header for the upstream, before the changes of a `proxy` object
	via                upstream.Via
	selector           *selector // nil unless the service has a `proxy` object
	stickyCookie       string    // the Set-Cookie value that selector has added, or ""
	responseBufferSize int64     // the option response_buffers
	proxyRef           ref       // keeps the service's proxy in use, if it has one
	placeholders       proxyPlaceholders
}

// newCall prepares r to be sent through t.
func newCall(t *transports, w http.ResponseWriter, r *http.Request) *call {
	x := upstream.ExchangeFrom(r.Context())
	c := &call{
		exchange:        x,
		w:               w,
		upstreamRequest: *r,
		via:             upstream.Via{Transport: t},
		placeholders:    proxyPlaceholders{exchange: x, began: time.Now()},
	}

	if repl, ok := r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer); ok {
		repl.DeleteByPrefix(proxyPrefix) // left by an earlier reverse proxy
	}
	request.StateOf(r).ProxyPlaceholders = &c.placeholders
	return c
}

// Pick implements [upstream.Picker]. It remembers the cookie that a sticky policy sets, so that a retry can take it
// back.
func (c *call) Pick(eligible []*upstream.Target) *upstream.Target {
	c.dropStickyCookie()
	cookiesBefore := len(c.w.Header()["Set-Cookie"])
	t := c.selector.pick(eligible, &c.upstreamRequest, c.w)
	if cookies := c.w.Header()["Set-Cookie"]; len(cookies) > cookiesBefore {
		c.stickyCookie = cookies[cookiesBefore]
	}
	return t
}

// dropStickyCookie removes the cookie that the selector has added, so that a sticky session does not move to an
// upstream that has failed to serve the request.
func (c *call) dropStickyCookie() {
	if c.stickyCookie == "" {
		return
	}

	h := c.w.Header()
	h["Set-Cookie"] = slices.DeleteFunc(slices.Clone(h["Set-Cookie"]), func(v string) bool {
		return v == c.stickyCookie
	})
	if len(h["Set-Cookie"]) == 0 {
		delete(h, "Set-Cookie")
	}
	c.stickyCookie = ""
}

// roundTrip sends the request, with retries, and prepares the response for the client.
func (c *call) roundTrip(r *http.Request) (*http.Response, error) {
	if !c.upstreamRequest.ProtoAtLeast(1, 1) { // the client would take a 1xx response for the final one
		c.via.On1xxResponse = nil
	}

	res, err := c.exchange.RoundTrip(r, &c.via)
	c.proxyRef.markResponded()

	upstreamFailed := err != nil && c.exchange.Attempts.Outcome == tail.Upstream
	upstreamDeclined := err == nil && slices.Contains(c.exchange.Service.Resource.RetryOn, res.StatusCode)
	if upstreamFailed || upstreamDeclined {
		c.dropStickyCookie()
	}
	if err != nil {
		return res, err
	}

	if streamsBody := c.upstreamRequest.ContentLength != 0 && c.upstreamRequest.GetBody == nil; streamsBody {
		request.MarkUploadForwarded(c.w)
	}

	c.recordResponse(res)
	preventSniffing(c.w.Header(), res.Header)
	httpwriter.PreventSniffingByEncode(c.w, res.StatusCode, res.Header)
	if c.responseBufferSize > 0 && !isOpenEnded(res) {
		upstream.PrefetchBody(res, c.responseBufferSize)
	}
	return res, nil
}

// recordResponse sets the placeholders that describe the upstream's response.
func (c *call) recordResponse(res *http.Response) {
	c.placeholders.status = res.StatusCode
	c.placeholders.statusText = res.Status
	c.placeholders.header = res.Header
	c.placeholders.latency = time.Since(c.exchange.AttemptProgress().Began)
}

// preventSniffing keeps net/http from guessing a Content-Type for a response that has none, if the upstream has sent
// X-Content-Type-Options.
func preventSniffing(toClient, fromUpstream http.Header) {
	if fromUpstream["Content-Type"] == nil && fromUpstream["X-Content-Type-Options"] != nil &&
		toClient["Content-Type"] == nil {
		toClient["Content-Type"] = nil // a key without values suppresses the header
	}
}

// isOpenEnded reports whether a response is a tunnel or a stream, whose messages must not wait for a buffer to fill.
func isOpenEnded(res *http.Response) bool {
	return res.StatusCode == http.StatusSwitchingProtocols || request.IsStream(res.Header) ||
		upstream.IsRPCStream(res.Header)
}

func (c *call) recordDuration() { c.placeholders.totalDuration = time.Since(c.placeholders.began) }
