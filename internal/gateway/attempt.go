package gateway

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	oteltrace "go.opentelemetry.io/otel/trace"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
)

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
	if used := &x.plan.service.stats.used; !used.Load() {
		used.Store(true)
	}
	if x.counted = x.now.health; x.counted != nil {
		x.counted.inFlight.Add(1)
	}
	if x.traced {
		ctx, x.span = startSpan(ctx, "dgate.upstream", oteltrace.SpanKindClient,
			attribute.String("dgate.namespace", x.trace.Namespace), attribute.String("dgate.service", x.trace.Service))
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
	stats := x.plan.service.stats
	stats.Took.Observe(time.Since(x.began))
	x.trace.State.Step(x.began, "service", x.plan.names.Service)
	status := StatusClientClosed
	switch {
	case err == nil:
		if status = res.StatusCode; status >= http.StatusInternalServerError || x.retriesOn(res) {
			x.trace.Fault = &Fault{URL: x.now.label(), Status: status}
		}
	case tooLarge(err):
		status = http.StatusRequestEntityTooLarge
	case ctx.Err() == nil && !x.stalled:
		stats.Failures.Add(1)
		status, x.trace.Fault = http.StatusBadGateway, &Fault{URL: x.now.label(), Err: err}
	}
	stats.statuses.add(status)
	x.gateway.Traffic.Changed(traffic.Key{Kind: traffic.Service, Namespace: x.plan.service.res.Namespace, Name: x.plan.service.res.Name}, &stats.meter, stats)
	endSpan(x.span, err)
	x.span = nil
}

// expired ends the wait for response headers and tells whether it was over before.
func (x *Exchange) expired() bool {
	if x.timer == nil {
		return false
	}
	fired, stalled := x.timer.stop()
	x.timer, x.stalled = nil, stalled
	if stalled {
		x.timeout = fmt.Errorf("the client's upload has stalled: %w", x.timeout)
	}
	return fired
}

// overdue reports whether totalTimeout has passed after an attempt.
func (x *Exchange) overdue() bool {
	return x.now != nil && !x.deadline.IsZero() && !time.Now().Before(x.deadline)
}

// Final reports whether the request has failed in a way that no retry may follow, and that is not to be counted by a
// proxy's own health checks: responseModifier has failed, the upload has stalled, or totalTimeout has passed.
func (x *Exchange) Final() bool {
	return x.hookErr != nil || x.stalled || errors.Is(x.err, errTotalTimeout)
}

// Stalled reports whether the attempt has timed out while it waited for the client.
func (x *Exchange) Stalled() bool { return x.stalled }

// blame says what an attempt without a response shows about its upstream.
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
	if x.now.health != nil {
		x.now.health.record(v, cause, x.began, x.probe != nil)
	}
	x.probe = nil
	if v == unreachable {
		for _, l := range x.pool.lookups {
			l.hurry()
		}
	}
}

// endAttempt releases what an attempt holds; its body, if it has one, ends.
func (x *Exchange) endAttempt() {
	if x.cancel != nil {
		x.cancel(context.Canceled)
		x.cancel = nil
	}
	if x.counted != nil {
		x.counted.inFlight.Add(-1)
		x.counted = nil
	}
	if x.probe != nil { // it was never sent
		x.probe.record(inconclusive, nil, x.began, true)
		x.probe = nil
	}
}

// follow has the exchange told when the attempt has a connection. Before, nobody can have seen the
// request, whatever goes wrong: nobody answers, a handshake is refused, a name has no address. A
// [Forwarder] that lets nobody follow has a connection from the beginning.
func (x *Exchange) follow() {
	trace := httptrace.ContextClientTrace(x.ctx)
	x.connected = trace == nil
	if trace != nil { // it belongs to this attempt
		trace.GotConn = x.gotConn
	}
}

func (x *Exchange) gotConn(info httptrace.GotConnInfo) { x.connected, x.conn = true, info.Conn }

// idempotent tells whether a request without content may be sent again after the upstream may have seen it.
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
	state atomic.Int32 // of the following; who reads it may still do so when the attempt is over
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

// hasContent tells whether a request has content, or may have. c is its body if the length is not known, or nil.
func hasContent(r *http.Request, c *content) bool {
	if c != nil {
		return c.state.Load() != empty
	}
	return r.Body != nil && r.Body != http.NoBody
}
