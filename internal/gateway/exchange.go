package gateway

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel/propagation"
	oteltrace "go.opentelemetry.io/otel/trace"

	"github.com/dgate-io/caddy-dgate/internal/urlpath"
)

// Exchange is one request on its way to an upstream: which targets it may go to, what it looks
// like there, and what is done with the answer. A [Forwarder] drives it, on one goroutine.
type Exchange struct {
	gateway *Gateway
	plan    *Plan
	match   Match
	trace   *Trace
	tags    []string // of this node
	host    string   // Host header that a script has set, or ""

	pool        *pool
	targets     []*Target // those of the pool, or of a script
	credentials *Credentials
	turn        int       // for round robin
	dead        []string  // dial addresses that could not be connected to
	tried       []*Target // one for each failed attempt
	now         *Target
	resent      int          // attempts after the upstream may have seen the request
	retry       *statusRetry // nil without retryOn
	deadline    time.Time    // of totalTimeout, or zero

	rewritten bool // the path is not the client's any more: there is no pattern to strip
	get       bool // the client has sent HEAD, and modify needs the body
	modify    func(*http.Response) error
	answer    http.Header // of the client's answer, with what scripts have set beforehand:
	preset    []string    // the names of that

	over     Overrides
	scripted bool // a script has chosen the targets

	ctx       context.Context // of the attempt that runs
	cancel    context.CancelCauseFunc
	connected bool     // whether it may have sent something
	conn      net.Conn // that it has, or nil if that is not known
	content   *content // its body, where the length is not known
	timer     *watchdog
	timeout   error     // what timer stands for
	stalled   bool      // it has fired while the client was to send more
	counted   *upstream // that counts the attempt as in flight
	probe     *upstream // that the attempt is the probe of
	began     time.Time
	traced    bool
	span      oteltrace.Span

	err     error // of the last attempt
	hookErr error // of the responseModifier
	tunnel  *tunnel
	open    *openTunnels
}

// prepare readies r, which must be the caller's own copy, for its first attempt. The caller must call finish.
func (x *Exchange) prepare(r *http.Request) (err error) {
	svc := x.plan.service.res
	if len(x.targets) == 0 {
		return fail(http.StatusServiceUnavailable, "service %s has no upstreams: discovery: %w", svc.Name, cmp.Or(x.pool.lookupError(), r.Context().Err(), errNoLookup))
	}
	if x.credentials, err = x.targets[0].Credentials(r.Context()); err != nil {
		return fail(http.StatusServiceUnavailable, "service %s: %w", svc.Name, err)
	}
	if len(svc.RetryOn) > 0 && !x.plan.service.replayed {
		x.retry = new(statusRetry)
		if len(x.targets) > 1 {
			x.buffer(r)
		}
	}
	if svc.TotalTimeout > 0 {
		x.deadline = time.Now().Add(time.Duration(svc.TotalTimeout))
	}
	return nil
}

var errNoLookup = errors.New("no result yet")

// finish releases what the exchange holds. The body of its response ends.
func (x *Exchange) finish() {
	x.endAttempt()
	if x.retry != nil {
		x.retry.drop()
		x.gateway.retryBuffers.Add(-x.retry.reserved)
		x.retry.reserved = 0
	}
}

// UpstreamRequest makes a request to the chosen target of req, whose header belongs to this attempt. Its context is ctx, bounded
// by the service's timeouts.
func (x *Exchange) UpstreamRequest(ctx context.Context, req *http.Request) *http.Request {
	svc, t := x.plan.service.res, x.now
	limit := time.Duration(svc.RequestTimeout)
	if x.over.Timeout {
		limit = 0
	}
	x.begin(ctx, limit)
	x.follow()
	out := req.WithContext(x.ctx)
	out.URL = x.url(req.URL)
	x.content = nil
	if x.retry != nil && x.retry.body != nil && hasContent(req, nil) {
		out.Body = io.NopCloser(bytes.NewReader(x.retry.body))
	} else if x.timer != nil && req.GetBody == nil && hasContent(req, nil) { // with GetBody, it is in memory
		out.Body = watchedBody{req.Body, x.timer}
	}
	if req.ContentLength < 0 && req.Body != nil && idempotent(req.Method) {
		x.content = &content{ReadCloser: out.Body}
		out.Body = x.content
	}
	if x.get {
		out.Method = http.MethodGet
	}
	switch {
	case x.over.Host: // it is as wanted
	case x.host != "":
		out.Host = x.host
	case !x.plan.route.PreserveHost:
		out.Host = t.Host
	}
	h := out.Header
	own := [...][]string{x.plan.headers.route, x.plan.headers.service, x.plan.headers.namespace, x.tags}
	for i, name := range ownHeaders {
		if own[i] == nil || svc.HideDGateHeaders {
			delete(h, name)
		} else {
			h[name] = own[i]
		}
	}
	if auth := x.plan.service.auth; auth != nil && auth.credential.Secret != "" && !t.Transport.Scripted {
		delete(h, auth.credential.HeaderName())
	}
	if x.span != nil && h["Traceparent"] != nil { // Caddy has asked for it to be passed on
		propagation.TraceContext{}.Inject(x.ctx, propagation.HeaderCarrier(h))
	}
	if x.modify != nil {
		askReadable(h)
	}
	return out
}

// ownHeaders say where a request was routed. Those that a client sent are removed.
var ownHeaders = [...]string{"X-Dgate-Route", "X-Dgate-Service", "X-Dgate-Namespace", "X-Dgate-Tags"}

// url is where the request goes at the chosen target.
func (x *Exchange) url(in *url.URL) *url.URL {
	t := x.now
	out := &url.URL{Scheme: t.Scheme, Host: t.Dial, RawQuery: in.RawQuery, ForceQuery: in.ForceQuery}
	if x.plan.service.res.DisableQueryParams {
		out.RawQuery, out.ForceQuery = "", false
	}
	out.RawQuery = joinQuery(t.query, out.RawQuery)
	base, path := t.path, x.match.path
	switch {
	case x.rewritten:
		path = urlpath.Clean("/" + strings.TrimPrefix(in.EscapedPath(), "/"))
	case x.match.rewritten != "":
		path = x.match.rewritten
	case x.plan.route.StripPath && x.match.wildcard:
		if path = x.match.rest; x.match.path[x.match.stripped:] == "/" { // the pattern /a* keeps the slash of /a/
			base = strings.TrimSuffix(base, "/") + "/"
		}
	case x.plan.route.StripPath:
		path = ""
	}
	urlpath.Set(out, joinPath(base, path))
	return out
}

// askReadable asks for an answer in one of the encodings that responseModifier can read.
func askReadable(h http.Header) {
	if AcceptsGzip(h) {
		h["Accept-Encoding"] = []string{"gzip"}
	} else {
		h["Accept-Encoding"] = []string{"identity"}
	}
}

// AcceptsGzip tells whether the client's Accept-Encoding allows gzip.
func AcceptsGzip(h http.Header) bool {
	for _, line := range h["Accept-Encoding"] {
		for item := range strings.SplitSeq(line, ",") {
			coding, weight, _ := strings.Cut(strings.ReplaceAll(item, " ", ""), ";")
			if strings.EqualFold(coding, "gzip") {
				q, err := strconv.ParseFloat(strings.TrimPrefix(weight, "q="), 64)
				return weight == "" || err == nil && q > 0
			}
		}
	}
	return false
}

type exchangeKey struct{}

// ExchangeFrom finds the exchange that a context was made for, or nil: health checks have none.
func ExchangeFrom(ctx context.Context) *Exchange {
	x, _ := ctx.Value(exchangeKey{}).(*Exchange)
	return x
}
