package upstream

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	oteltrace "go.opentelemetry.io/otel/trace"

	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/httpmsg"
)

// attempt is the state of an exchange's current or last attempt.
type attempt struct {
	target    *Target
	began     time.Time
	ctx       context.Context
	cancel    context.CancelCauseFunc
	span      oteltrace.Span
	conn      net.Conn // nil if it is not known
	content   *content // the request body, if its length is unknown
	timer     *watchdog
	timeout   error          // the error for when timer fires
	counted   *passiveHealth // counts the attempt as in flight
	probe     *passiveHealth // the skipped upstream that the attempt probes
	connected bool           // the upstream may have received something
	stalled   bool           // timer fired while the client was to send more
}

// Attempts records the attempts of one request, which can go to several services.
type Attempts struct {
	// Fault is the last failure, or nil. Another upstream may have served the request after it.
	Fault *Fault
	// OnResult, unless it is nil, gets each error and the final response. It may replace the body.
	OnResult func(*http.Response, error)

	target *Target // of the last attempt, or nil
}

// Fault is an attempt that got no response, a 5xx response or one with a status of retryOn.
type Fault struct {
	// URL is that of the upstream, without its query. It is empty if the service had no upstream to try.
	URL string
	// Err says what happened. It is nil if the upstream has responded with Status.
	Err    error
	Status int
}

// Upstream returns the address of the upstream that was tried last, or "".
func (a *Attempts) Upstream() string {
	if a.target == nil {
		return ""
	}
	return a.target.Dial
}

// Why an attempt was ended.
var (
	errTimeout      error = timeoutError("requestTimeout")
	errTotalTimeout error = timeoutError("totalTimeout")
)

// timeoutError is the name of the field whose time has passed.
type timeoutError string

func (e timeoutError) Error() string { return "no response headers within " + string(e) }
func (timeoutError) Timeout() bool   { return true }
func (timeoutError) Temporary() bool { return true }

// begin starts an attempt that must have response headers within limit, if there is one, and by the deadline.
func (x *Exchange) begin(ctx context.Context, limit time.Duration) {
	x.began, x.timeout = time.Now(), errTimeout
	if left := max(x.deadline.Sub(x.began), 1); !x.deadline.IsZero() && (limit <= 0 || left <= limit) {
		limit, x.timeout = left, errTotalTimeout
	}
	if used := &x.Service.Stats.used; !used.Load() {
		used.Store(true)
	}
	if x.counted = x.target.health; x.counted != nil {
		x.counted.inFlight.Add(1)
	}
	if x.Traced {
		ctx, x.span = telemetry.StartSpan(ctx, "dgate.upstream", oteltrace.SpanKindClient,
			attribute.String("dgate.namespace", x.Service.Resource.Namespace), attribute.String("dgate.service", x.Service.Resource.Name))
	}
	x.ctx = ctx
	if limit <= 0 {
		return
	}
	cancel, timeout := context.CancelCauseFunc(nil), x.timeout
	x.ctx, cancel = context.WithCancelCause(ctx)
	x.cancel = cancel
	x.timer = startWatchdog(limit, func() { cancel(timeout) })
}

// ended counts the attempt.
func (x *Exchange) ended(ctx context.Context, res *http.Response, err error) {
	stats := x.Service.Stats
	stats.Took.Observe(time.Since(x.began))
	if x.Steps != nil {
		x.Steps.Step(x.began, "service", x.Service.Resource.Name)
	}
	status := httpmsg.StatusClientClosed
	switch {
	case err == nil:
		if status = res.StatusCode; status >= http.StatusInternalServerError || x.retriesOn(res) {
			x.Attempts.Fault = &Fault{URL: x.target.label(), Status: status}
		}
	case tooLarge(err):
		status = http.StatusRequestEntityTooLarge
	case ctx.Err() == nil && !x.stalled:
		stats.Failures.Add(1)
		status, x.Attempts.Fault = http.StatusBadGateway, &Fault{URL: x.target.label(), Err: err}
	}
	stats.statuses.Add(status)
	x.pools.Traffic.Changed(traffic.Key{Kind: traffic.Service, Namespace: x.Service.Resource.Namespace, Name: x.Service.Resource.Name}, &stats.meter, stats)
	telemetry.EndSpan(x.span, err)
	x.span = nil
}

// expired stops the wait for response headers, and reports whether it had timed out.
func (a *attempt) expired() bool {
	if a.timer == nil {
		return false
	}
	fired, stalled := a.timer.stop()
	a.timer, a.stalled = nil, stalled
	if stalled {
		a.timeout = fmt.Errorf("the client's upload has stalled: %w", a.timeout)
	}
	return fired
}

// overdue reports whether totalTimeout has passed after an attempt.
func (x *Exchange) overdue() bool {
	return x.target != nil && !x.deadline.IsZero() && !time.Now().Before(x.deadline)
}

// Final reports whether the request has failed in a way that no retry may follow, and that is not to be counted by a
// proxy's own health checks: responseModifier has failed, the upload has stalled, or totalTimeout has passed.
func (x *Exchange) Final() bool {
	return x.hookErr != nil || x.stalled || errors.Is(x.err, errTotalTimeout)
}

// Stalled reports whether the attempt has timed out while it waited for the client.
func (x *Exchange) Stalled() bool { return x.stalled }

// blame returns the verdict on an attempt without a response.
func (x *Exchange) blame(req *http.Request, err error, connecting bool) verdict {
	left := req.Context().Err() != nil
	switch {
	case left && connecting && time.Since(x.began) >= firstSkip: // clients may give up before connectTimeout
		return faulty
	case left, tooLarge(err), x.stalled:
		return inconclusive
	case connecting && !errors.Is(err, errTotalTimeout):
		return unreachable
	}
	return faulty
}

// tooLarge reports whether an attempt has failed because the request body exceeds a limit.
func tooLarge(err error) bool {
	_, ok := errors.AsType[*http.MaxBytesError](err)
	return ok
}

// judge records the verdict on the current attempt.
func (x *Exchange) judge(v verdict, cause error) {
	if x.target.health != nil {
		x.target.health.record(v, cause, x.began, x.probe != nil)
	}
	x.probe = nil
	if v == unreachable {
		for _, l := range x.pool.lookups {
			l.hurry()
		}
	}
}

// release frees the resources of the attempt, which ends its response body.
func (a *attempt) release() {
	if a.cancel != nil {
		a.cancel(context.Canceled)
		a.cancel = nil
	}
	if a.counted != nil {
		a.counted.inFlight.Add(-1)
		a.counted = nil
	}
	if a.probe != nil { // it was never sent
		a.probe.record(inconclusive, nil, a.began, true)
		a.probe = nil
	}
}

// follow detects when the attempt gets a connection. Until then, no failure of DNS, dialing or the handshake can have
// shown the request to the upstream. If the [Forwarder] provides no trace, the attempt counts as connected.
func (a *attempt) follow() {
	trace := httptrace.ContextClientTrace(a.ctx)
	a.connected = trace == nil
	if trace != nil { // it belongs to this attempt
		trace.GotConn = a.gotConn
	}
}

func (a *attempt) gotConn(info httptrace.GotConnInfo) { a.connected, a.conn = true, info.Conn }

// idempotent reports whether a request without content may be sent again after the upstream may have seen it.
func idempotent(method string) bool {
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodPut, http.MethodDelete:
		return true
	}
	return false
}

// content is a body of unknown length. Requests by HTTP/3 have one also where nothing comes, and
// whether that is so shows when it is read.
type content struct {
	io.ReadCloser
	state atomic.Int32 // unread, empty or full; the transport may still read after the attempt
}

const (
	unread int32 = iota
	empty
	full
)

// Read implements [io.Reader].
func (c *content) Read(p []byte) (int, error) {
	n, err := c.ReadCloser.Read(p)
	switch {
	case n > 0:
		c.state.Store(full)
	case errors.Is(err, io.EOF):
		c.state.CompareAndSwap(unread, empty)
	}
	return n, err
}

// hasContent reports whether a request may have content. c is its body if the length is unknown, or nil.
func hasContent(r *http.Request, c *content) bool {
	if c != nil {
		return c.state.Load() != empty
	}
	return r.Body != nil && r.Body != http.NoBody
}
