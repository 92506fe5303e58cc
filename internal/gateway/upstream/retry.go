package upstream

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/http1"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

const (
	// readAhead is how much of a held response is read at once. For most, that frees the connection.
	readAhead = 64 << 10
	// tryInterval is Caddy's default for try_interval.
	tryInterval = 250 * time.Millisecond
)

// errNoUpstream is the error of a request for which all upstreams fail their health checks, or are full.
var errNoUpstream = errors.New("no upstreams available")

// RoundTrip makes the attempts of a request, and returns the response for the client after the hooks have seen it. It
// modifies req. An error is final.
func (x *Exchange) RoundTrip(req *http.Request, via *Via) (*http.Response, error) {
	x.body = newRequestBody(req, &x.pools.buffered)
	// Over HTTP/3, only a read shows that there is no body. Some upstreams reject a GET that announces one.
	mayBeEmpty := req.ProtoMajor == 3 && req.ContentLength < 0 && x.body != nil
	if mayBeEmpty && (isSafe(req.Method) || req.Method == http.MethodDelete) {
		if x.body.buffer(0); x.body.empty() {
			x.body, req.Body, req.ContentLength = nil, nil, 0
		}
	}
	if limit := x.bufferLimit(req, via); x.body != nil && limit > 0 {
		x.body.buffer(limit)
	}
	res, err := x.attempts(req, via)
	x.body.commit()
	x.countSuspects(err == nil)
	if err == nil {
		err = x.deliver(res)
	}
	if x.err = err; err != nil {
		return nil, err
	}
	return res, nil
}

// bufferLimit returns how much of a body to read before the first attempt. With retryOn, it may go to several
// upstreams.
func (x *Exchange) bufferLimit(r *http.Request, via *Via) (limit int64) {
	if via.Gather && r.ContentLength > 0 && r.ContentLength <= http1.SmallBody {
		limit = http1.SmallBody
	}
	if len(x.Service.Resource.RetryOn) > 0 && len(x.targets) > 1 && !mayBeDuplex(r) {
		if most := x.pools.options.Load().MaxBody; r.ContentLength <= most {
			return max(limit, most)
		}
	}
	return limit
}

// mayBeDuplex reports whether the client may wait for the response before it ends the request.
func mayBeDuplex(r *http.Request) bool {
	return r.Method == http.MethodConnect || r.Header["Incremental"] != nil ||
		r.ContentLength < 0 && IsRPCStream(r.Header)
}

// IsRPCStream reports whether a body is a sequence of gRPC or Connect messages.
func IsRPCStream(h http.Header) bool {
	kind := h.Get("Content-Type")
	return strings.HasPrefix(kind, "application/grpc") || strings.HasPrefix(kind, "application/connect+")
}

// attempts is the only loop that sends a request again.
func (x *Exchange) attempts(req *http.Request, via *Via) (*http.Response, error) {
	ctx := req.Context()
	if upload := x.timeouts.upload.progress(); upload.err != nil { // while it was buffered
		v, _ := judgeUpload(ctx, upload)
		x.conclude(v)
		return nil, upload.err
	}
	var failure error
	for again := true; again; again = again && x.pause(ctx) {
		if !x.choose(via.Picker) {
			again = x.Service.settings.ownRetries() && x.withinOwnLimits()
			continue
		}
		res, moveOn, err := x.send(req, via)
		switch {
		case err != nil:
			again, failure = x.failed(req, err)
		case moveOn:
			x.hold(res)
		default:
			x.held.drop()
			return res, nil
		}
	}
	switch {
	case ctx.Err() != nil:
		failure = cmp.Or(failure, context.Cause(ctx))
	case x.upstreamsRanOutOfTime():
		failure = x.describe(errTotalTimeout)
		x.conclude(verdict{outcome: tail.Upstream})
	case x.held != nil:
		return x.resume(), nil
	case failure == nil:
		failure = &httpmsg.StatusError{Status: http.StatusServiceUnavailable, Err: errNoUpstream}
		x.conclude(verdict{outcome: tail.Upstream, fault: &Fault{Err: errNoUpstream}})
	}
	return nil, failure
}

// upstreamsRanOutOfTime reports whether totalTimeout has passed, and neither the gateway nor the client's upload is the
// reason that the request has failed.
func (x *Exchange) upstreamsRanOutOfTime() bool {
	triedUpstream := x.target != nil && x.Attempts.Outcome != tail.Gateway
	return triedUpstream && x.timeouts.upload.progress().err == nil && x.timeouts.overdue()
}

// failed ends an attempt without a response. It reports whether another may follow, and returns the error of the
// request.
func (x *Exchange) failed(req *http.Request, err error) (again bool, _ error) {
	if x.Attempts.OnResult != nil {
		x.Attempts.OnResult(nil, err)
	}
	v, failure := x.judgeFailure(req.Context(), err)
	if v.status == http.StatusBadGateway {
		x.Service.Stats.Failures.Add(1)
	}
	x.record(v)
	x.release()
	seen := x.Stage >= http1.Connected
	if seen && !idempotent(req.Method) { // an earlier response would hide that the request may have had an effect
		x.held.drop()
		x.held = nil
	}
	x.tried = append(x.tried, x.target)
	if v.outcome != tail.Upstream || !x.body.rewinds() {
		return false, failure
	}
	// An upstream that closes a connection after a long wait has been working on the request.
	prompt := x.waited < longWait && !isTimeout(err)
	closedAsIdle := x.Stale && !x.fresh && prompt
	x.fresh = x.fresh || closedAsIdle // so that this exception applies only once
	// A quick crash looks the same as an idle close, so only a request without effects may return to this upstream.
	mayReturn := closedAsIdle && isSafe(req.Method) && x.body.empty()
	if seen && !mayReturn { // the request may have run, or even have caused the failure
		if x.done = append(x.done, x.withAddress(x.target.Dial)...); !x.hasNext() {
			return false, failure
		}
	}
	if mayReturn && x.resend(max(x.maxResends(), 1)) {
		// A sticky session stays where it is, unless that would take the only retry.
		x.same = int(x.Attempts.resent) != x.maxResends() || len(x.targets) == 1
		return true, failure
	}
	if x.Service.settings.ownRetries() {
		if !x.withinOwnLimits() {
			return false, failure
		}
		return !seen || req.Method == http.MethodGet && x.resend(x.maxResends()), failure
	}
	if !seen {
		x.done = append(x.done, x.withAddress(x.target.Dial)...)
		if x.hasNext() || !errors.Is(err, errTimeout) {
			return x.hasNext(), failure
		}
		// Connecting has timed out and no other upstream is left. This one may only be slow, so it stays eligible.
		x.done = slices.DeleteFunc(x.done, func(t *Target) bool { return t == x.target })
	}
	repeatable := idempotent(req.Method) && x.body.empty()
	return repeatable && x.hasNext() && x.resend(x.maxResends()), failure
}

// withAddress returns the targets that are dialed at an address.
func (x *Exchange) withAddress(dial string) []*Target {
	return slices.DeleteFunc(slices.Clone(x.targets), func(t *Target) bool { return t.Dial != dial })
}

// maxResends is how often a request may be repeated after an upstream may have seen it.
func (x *Exchange) maxResends() int {
	switch lb := &x.Service.settings.LoadBalancing; {
	case lb.Retries != nil && *lb.Retries > 0:
		return *lb.Retries
	case lb.TryDuration != nil && *lb.TryDuration > 0:
		return resource.MaxRetries
	case x.Service.settings.ownRetries():
		return 0
	}
	return x.Service.Resource.Retries
}

// resend counts a repetition and returns true, unless the request has reached the limit most. Repetitions at other
// services count too.
func (x *Exchange) resend(most int) bool {
	if int(x.Attempts.resent) >= most {
		return false
	}
	x.Attempts.resent++
	return true
}

// withinOwnLimits reports whether retries and try_duration of load_balancing allow another attempt of any kind.
func (x *Exchange) withinOwnLimits() bool {
	lb := &x.Service.settings.LoadBalancing
	counted, timed := lb.Retries != nil && *lb.Retries > 0, lb.TryDuration != nil && *lb.TryDuration > 0
	switch {
	case counted && x.retries >= *lb.Retries:
		return false
	case timed:
		return time.Since(x.timeouts.upload.progress().after(x.started)) < time.Duration(*lb.TryDuration)
	}
	return counted
}

// pause waits before another attempt, and reports whether there is still time for it.
func (x *Exchange) pause(ctx context.Context) bool {
	lb := &x.Service.settings.LoadBalancing
	pause := time.Duration(lb.TryInterval)
	switch {
	case x.same:
		pause = 0
	case !x.Service.settings.ownRetries():
		pause += time.Duration(x.Service.Resource.RetryTimeout)
	case pause == 0 && lb.TryDuration != nil && *lb.TryDuration > 0:
		pause = tryInterval
	}
	if deadline, ok := x.timeouts.deadline(); ok {
		pause = min(pause, time.Until(deadline))
	}
	if pause > 0 {
		timer := time.NewTimer(pause)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-ctx.Done():
		}
	}
	if ctx.Err() != nil || x.timeouts.overdue() {
		return false
	}
	if !x.same {
		x.retries++
	}
	return true
}

// idempotent reports whether a request without content may be sent again after the upstream may have seen it.
func idempotent(method string) bool {
	return method == http.MethodPut || method == http.MethodDelete || isSafe(method) && method != http.MethodTrace
}

// isSafe reports whether a method is safe, as RFC 9110, 9.2.1 defines it.
func isSafe(method string) bool {
	return method == http.MethodGet || method == http.MethodHead || method == http.MethodOptions ||
		method == http.MethodTrace
}

func (x *Exchange) retriesOn(status int) bool {
	return slices.Contains(x.Service.Resource.RetryOn, status)
}

// mayMoveOn reports whether the request can be sent to another upstream than the one that has just responded.
func (x *Exchange) mayMoveOn() bool {
	x.done = append(x.done, x.target)
	_, whole := x.body.whole()
	return whole && x.hasNext() && (!x.Service.settings.ownRetries() || x.withinOwnLimits())
}

// heldResponse is a response with a status of retryOn. The client gets it unless a later attempt has another.
type heldResponse struct {
	attempt
	res     *http.Response
	outcome tail.Outcome
}

// hold ends the current attempt, and keeps its response.
func (x *Exchange) hold(res *http.Response) {
	x.record(x.judgeStatus(res.StatusCode))
	x.unreserve()
	x.held.drop()
	x.held = &heldResponse{attempt: x.attempt, res: res, outcome: x.Attempts.Outcome}
	x.watchdog = nil
}

// resume makes the held response that of the current attempt.
func (x *Exchange) resume() *http.Response {
	held := x.held
	x.attempt, x.held = held.attempt, nil
	x.Attempts.target = held.target
	x.conclude(verdict{outcome: held.outcome})
	return held.res
}

// drop discards the response. It may be called again.
func (h *heldResponse) drop() {
	if h != nil {
		h.res.Body.Close() //nolint:errcheck // the response is discarded
		h.release()
	}
}

// Prefetch reads up to limit bytes of a body into memory.
func Prefetch(res *http.Response, limit int64) {
	data, err := io.ReadAll(io.LimitReader(res.Body, limit))
	rest := io.Reader(res.Body)
	if err != nil || int64(len(data)) < limit {
		rest = failedReader{cmp.Or(err, io.EOF)}
	}
	res.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(data), rest), res.Body}
}

type failedReader struct{ err error }

// Read implements [io.Reader].
func (r failedReader) Read([]byte) (int, error) { return 0, r.err }
