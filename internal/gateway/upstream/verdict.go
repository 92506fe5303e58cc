package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/web/http1"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// longWait separates a wait that an upstream or a client has noticed from the ordinary time of a request.
const longWait = 500 * time.Millisecond

// Attempts records the attempts of one request, which can go to several services.
type Attempts struct {
	// Fault is the last failure, or nil. Another upstream may have served the request after it.
	Fault *Fault
	// OnResult, unless it is nil, gets each error and the final response. It may replace the body.
	OnResult func(*http.Response, error)
	target   *Target // of the last attempt, or nil

	// Outcome is that of the last exchange, or 0 if there was none.
	Outcome tail.Outcome
	// Status replaces the status that the client has got in statistics, unless it is 0.
	Status uint16
	// Consumed reports that an exchange has read from the request body.
	Consumed bool
	// BodyTimeout reports that Caddy's server has cut off the request body.
	BodyTimeout bool
	resent      uint8 // attempts after an upstream may have seen the request
}

// Fault is an attempt that got no response, a broken one, a 5xx or one with a status of retryOn.
type Fault struct {
	// URL is that of the upstream, without its query. It is empty if the service had no upstream to try.
	URL string
	// Err says what happened. It is nil if the upstream has responded with Status.
	Err    error
	Status int
	// Overdue is true if the request was sent, and the response did not begin in time.
	Overdue bool
}

// Upstream returns the address of the upstream that was tried last, or "".
func (a *Attempts) Upstream() string {
	if a.target == nil {
		return ""
	}
	return a.target.Dial
}

// evidence is what an attempt has shown about the health of its upstream.
type evidence uint8

const (
	inconclusive evidence = iota // neither a success nor a failure
	healthy                      // it works, even if it responds with an error status
	troubled                     // a failure that counts toward skipping, but not for passive checks
	suspect                      // a failure that counts for both, but that the request may have caused
	unreachable                  // there was no connection, which no request can cause
)

// attemptResult is the result of an attempt. It answers two separate questions: outcome says to whom statistics
// attribute the result, and evidence says what the upstream's [tracker] should learn. A plain 500 is the upstream's
// error, yet it shows that the upstream is alive. The usual cases are:
//
//	What happened                                    outcome   evidence
//	a status below 400                               Success   healthy
//	a 4xx                                            Client    healthy, or inconclusive if retryOn has it
//	a 5xx                                            Upstream  healthy, or troubled if retryOn has it
//	no connection could be made                      Upstream  unreachable
//	a timeout, a lost connection, a broken response  Upstream  suspect
//	an idle connection had just been closed          Upstream  inconclusive, unless that keeps happening
//	the client's upload failed                       Client    inconclusive
//	the client left within longWait                  Client    inconclusive
//	the client left later, still without a response  Upstream  inconclusive, but see judgeDeparture
//
// A timeout, or a failure after longWait, is inconclusive instead of suspect if the upstream has completed other
// requests meanwhile: one slow endpoint does not make it unhealthy. Whatever the evidence, a response is listed if
// unhealthy_status or unhealthy_latency applies to it, and then counts for passive checks.
//
// The exchange records one verdict for each attempt, as soon as it is final: when the attempt fails (judgeFailure),
// when the response header settles the matter (judgeStatus), or else when the response has ended (judgeBody).
type attemptResult struct {
	outcome  tail.Outcome
	status   int  // for statistics
	replaces bool // status differs from the one that the client gets
	evidence evidence
	listed   bool   // unhealthy_status or unhealthy_latency applies
	fault    *Fault // nil unless the upstream has failed
}

// judgeFailure returns the verdict on an attempt without a response, and the error of its request.
func (x *Exchange) judgeFailure(ctx context.Context, err error) (attemptResult, error) {
	upload := x.timeouts.upload.settledProgress(ctx)
	if v, ok := judgeUpload(ctx, upload); ok {
		return v, upload.err
	}
	v := attemptResult{outcome: tail.Upstream, status: http.StatusBadGateway}
	timedOut := isTimeout(err)
	// With max_conns_per_host, the time may have run out while the attempt waited behind other requests.
	queued := timedOut && x.Service.settings.Transport.MaxConnsPerHost > 0 && !failedIn(err, "dial")
	closedAsIdle := x.Stale && x.waited < longWait
	// An empty case leaves the evidence inconclusive.
	switch {
	case ctx.Err() != nil:
		return x.judgeDeparture(upload), x.withAddress(fmt.Errorf(
			"the client left after %s without a response: %w", x.waited.Round(time.Millisecond), err,
		))
	case x.Stage == http1.Rejected && !timedOut:
		return attemptResult{outcome: tail.Gateway, status: http.StatusBadGateway}, x.withAddress(err)
	case x.Refused:
		v.evidence = troubled
	case x.Stage == http1.Connecting && queued:
	case x.Stage == http1.Connecting && !errors.Is(err, errTotalTimeout):
		v.evidence = unreachable
	case timedOut && upload.unfinished && failedIn(err, "read"): // read_timeout also runs during an upload
	case x.Stage == http1.Connecting, timedOut:
		v.evidence = x.suspicion(!x.passiveCheck().isTooSlow(x.waited)) // unhealthy_latency applies even if others were served
	case upload.slow: // upstreams close connections to slow clients
	case closedAsIdle && x.tracker != nil && !x.tracker.recordLostConn(x.began):
	case upload.unfinished: // an upstream may also reject an upload by closing
		v.evidence = troubled
	default:
		v.evidence = x.suspicion(x.waited >= longWait)
	}
	v.fault = &Fault{URL: x.target.label(), Err: x.withAddress(err), Overdue: timedOut && x.Stage == http1.Sent}
	return v, v.fault.Err
}

func isTimeout(err error) bool {
	failure, ok := errors.AsType[net.Error](err)
	return ok && failure.Timeout()
}

// failedIn reports whether err is that of a network operation.
func failedIn(err error, operation string) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == operation
}

// judgeUpload returns the verdict on an attempt whose request body has failed, if it has.
func judgeUpload(ctx context.Context, upload uploadProgress) (attemptResult, bool) {
	failure, ok := errors.AsType[*httpmsg.StatusError](upload.err)
	switch {
	case !ok:
		return attemptResult{}, false
	case errors.Is(failure, httpmsg.ErrStalled):
		return attemptResult{outcome: tail.Client, status: http.StatusRequestTimeout, replaces: true}, true
	case ctx.Err() != nil:
		return attemptResult{outcome: tail.Client, status: httpmsg.StatusClientClosed, replaces: true}, true
	}
	return attemptResult{outcome: tail.Client, status: failure.Status, replaces: true}, true
}

// judgeDeparture returns the verdict on an attempt whose client has left before the response. If the upstream has
// kept the client waiting, the fault names it. Its health suffers only if it has not even accepted the connection.
func (x *Exchange) judgeDeparture(upload uploadProgress) attemptResult {
	v := attemptResult{outcome: tail.Client, status: httpmsg.StatusClientClosed}
	if x.waited < longWait || upload.waiting {
		return v
	}
	v.outcome = tail.Upstream
	v.fault = &Fault{
		URL: x.target.label(),
		Err: x.withAddress(fmt.Errorf(
			"no response within the %s that the client waited", x.waited.Round(time.Millisecond),
		)),
	}
	if x.Stage == http1.Connecting && x.waited >= firstSkip && x.Service.settings.Transport.MaxConnsPerHost == 0 {
		v.evidence = x.suspicion(true) // clients may give up before connectTimeout
	}
	return v
}

// suspicion is the evidence of a failure on a working connection. If the upstream has served other requests during a
// long attempt, the failure belongs to this request.
func (x *Exchange) suspicion(long bool) evidence {
	if long && x.tracker != nil && x.tracker.served.Load() != x.served {
		return inconclusive
	}
	return suspect
}

// judgeStatus returns the verdict on an attempt by the status of its response.
func (x *Exchange) judgeStatus(status int) attemptResult {
	v := attemptResult{outcome: tail.Success, status: status, evidence: healthy}
	if status >= http.StatusBadRequest {
		v.outcome = tail.Client
	}
	if status >= http.StatusInternalServerError {
		v.outcome = tail.Upstream
	}
	if x.retriesOn(status) {
		v.evidence = inconclusive
		if v.outcome == tail.Upstream { // a 429 may concern one client
			v.evidence = troubled
		}
	}
	if v.outcome == tail.Upstream || v.evidence != healthy {
		v.fault = &Fault{URL: x.target.label(), Status: status}
	}
	if checks := x.passiveCheck(); checks.countsFailures() {
		upload := x.timeouts.upload.progress()
		clientAtFault := upload.err != nil || upload.waiting
		v.listed = !clientAtFault && (checks.listsStatus(status) || checks.isTooSlow(x.waited))
	}
	return v
}

// judgeBody returns the verdict on an attempt whose response header was acceptable, when its request has ended.
func (x *Exchange) judgeBody(ctx context.Context, end bodyProgress) attemptResult {
	v := x.judgeStatus(end.status)
	upload := x.timeouts.upload.settledProgress(ctx)
	switch {
	case end.grpc != nil:
		v = x.judgeGRPC(end.grpc)
	case end.complete:
	case upload.err != nil:
		v, _ = judgeUpload(ctx, upload)
	case ctx.Err() != nil && end.hasLength && v.outcome == tail.Success: // leaving is the normal end of a stream
		v.outcome = tail.Client
		v.status = httpmsg.StatusClientClosed
		v.replaces = true
	case ctx.Err() == nil && end.err != nil:
		v = attemptResult{outcome: tail.Upstream, status: http.StatusBadGateway, replaces: true}
		v.fault = &Fault{
			URL: x.target.label(),
			Err: x.withAddress(fmt.Errorf("the response with status %d broke off: %w", end.status, end.err)),
		}
		if !end.readerPaused && !upload.slow { // upstreams close connections to slow clients
			v.evidence = x.suspicion(time.Since(x.began) >= longWait)
		}
	}
	return v
}

// judgeGRPC returns the verdict on a gRPC call that has failed.
func (x *Exchange) judgeGRPC(code *grpcCode) attemptResult {
	v := attemptResult{outcome: tail.Client, status: code.status, replaces: true, evidence: healthy}
	if code.status >= http.StatusInternalServerError {
		v.outcome, v.fault = tail.Upstream, &Fault{URL: x.target.label(), Err: errors.New("gRPC status " + code.name)}
	}
	v.listed = !code.clientCanCause && x.passiveCheck().listsStatus(code.status)
	return v
}

// record applies the verdict on the current attempt.
func (x *Exchange) record(v attemptResult) {
	x.awaitsResult = false
	svc := x.Service.Resource
	key := traffic.Key{Kind: traffic.Service, Namespace: svc.Namespace, Name: svc.Name}
	meter := &x.Service.Stats.meter
	if x.tracker != nil {
		key.Address, meter = x.tracker.key.address, &x.tracker.meter
	}
	x.pools.Traffic.Count(key, meter, v.status, x.took)
	x.conclude(v)
	if v.evidence == unreachable {
		for _, l := range x.pool.lookups {
			l.refreshSoon()
		}
	}
	if x.tracker != nil {
		x.recordHealth(v)
	}
}

// conclude makes a verdict the outcome of the request, unless another follows.
func (x *Exchange) conclude(v attemptResult) {
	x.Attempts.Outcome = v.outcome
	x.Attempts.Status = 0
	if v.replaces {
		x.Attempts.Status = uint16(v.status) //nolint:gosec // a status has three digits
	}
	if v.fault != nil {
		x.Attempts.Fault = v.fault
	}
}

// failedToServe reports whether an attempt got no usable response: none, a broken one, or one with a status of retryOn.
// That adds to the upstream's total of failures even if the evidence is inconclusive.
func (x *Exchange) failedToServe(v attemptResult) bool {
	if v.fault == nil {
		return false
	}
	broken := v.status == http.StatusBadGateway && v.fault.Err != nil
	return x.retriesOn(v.fault.Status) || broken
}

// recordHealth applies a verdict to the upstream. However often a request is retried, it counts at most once against
// the health of each upstream.
func (x *Exchange) recordHealth(v attemptResult) {
	h := x.tracker
	failed := v.evidence >= troubled
	if failed || x.failedToServe(v) {
		h.failures.Add(1)
	}
	x.endProbe(failed || v.listed)
	if v.evidence == healthy {
		h.recordSuccess()
	}
	if (!failed && !v.listed) || slices.Contains(x.blamed, h) {
		return
	}
	x.blamed = append(x.blamed, h)
	if failed {
		cause := v.fault.Err
		if cause == nil {
			cause = fmt.Errorf("%s responded with %d", x.target.Dial, v.fault.Status)
		}
		h.recordFailure(x.began, cause, v.evidence == unreachable)
	}
	switch {
	case v.evidence == unreachable:
		h.addPassiveFailure(x.passiveCheck(), true)
	case v.listed: // the request may be the cause if it was only slow, or has already failed elsewhere
		h.addPassiveFailure(x.passiveCheck(), len(x.blamed) == 1 && x.passiveCheck().listsStatus(v.status))
	case v.evidence == suspect:
		x.suspects = append(x.suspects, h)
	}
}

// countSuspects gives passive checks the failures on working connections. If several upstreams have failed in that way
// and none has responded, the request is the likely cause, and passive checks count none of them.
func (x *Exchange) countSuspects(responded bool) {
	if responded || len(x.suspects) == 1 {
		for _, h := range x.suspects {
			h.addPassiveFailure(x.passiveCheck(), false)
		}
	}
	x.suspects = nil
}
