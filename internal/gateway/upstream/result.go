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

// longWait is the threshold above which a wait is no longer the ordinary time of a request. After such a wait, an
// upstream or a client may have given up on the other.
const longWait = 500 * time.Millisecond

// Attempts records the attempts of one request, which can go to several services.
type Attempts struct {
	// LastFault is the last failure, or nil. Another upstream may have served the request after it.
	LastFault *Fault
	// OnResult, unless it is nil, gets each error and the final response. It may replace the body.
	OnResult func(*http.Response, error)
	target   *Target // of the last attempt, or nil

	// Outcome is the outcome of the last exchange, or 0 if there was none.
	Outcome tail.Outcome
	// Status, unless it is 0, is counted in statistics instead of the status that the client has got.
	Status uint16
	// BodyConsumed reports that an exchange has read from the request body.
	BodyConsumed bool
	// BodyTimeout reports that Caddy's server has cut off the request body.
	BodyTimeout bool
	// Reached reports that an upstream has probably got the request, in any attempt.
	Reached bool
	resends uint8 // attempts after an upstream may have seen the request
}

// Fault describes an attempt that got no response, a broken one, a 5xx or one with a status of retryOn.
type Fault struct {
	// URL is the upstream's URL, without its query. It is empty if the service had no upstream to try.
	URL string
	// Err says what happened. It is nil if the upstream has responded with Status.
	Err    error
	Status int
	// ResponseOverdue is true if the request was sent, and the response did not begin in time.
	ResponseOverdue bool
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
	troubled                     // counts toward skipping the upstream, but not for passive checks
	suspect                      // counts for both, but the request may have caused it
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
//	the client left later, still without a response  Upstream  inconclusive, but see classifyClientLeft
//	the client left a body that had stalled          Upstream  inconclusive
//
// A timeout, or a failure after longWait, is inconclusive instead of suspect if the upstream has completed other
// requests meanwhile: one slow endpoint does not make it unhealthy. Whatever the evidence, a response is
// markedUnhealthy if unhealthy_status or unhealthy_latency applies to it, and then counts for passive checks.
//
// The exchange records one result for each attempt, as soon as it is final: when the attempt fails (classifyFailure),
// when the response header settles the matter (classifyStatus), or else when the response has ended (classifyBody).
type attemptResult struct {
	outcome         tail.Outcome
	status          int  // for statistics
	overridesStatus bool // status differs from the one that the client gets
	healthEvidence  evidence
	markedUnhealthy bool   // unhealthy_status or unhealthy_latency applies
	fault           *Fault // nil unless the upstream has failed
}

// classifyFailure returns the result of an attempt that failed with err before it got a response, and the error to
// report for the request. The table at [attemptResult] lists the usual cases.
func (x *Exchange) classifyFailure(ctx context.Context, err error) (attemptResult, error) {
	upload := x.timeouts.upload.progressAfterPendingRead(ctx)
	if result, ok := classifyUpload(ctx, upload); ok {
		return result, upload.err
	}

	if ctx.Err() != nil {
		return x.classifyClientLeft(upload), x.withAddress(fmt.Errorf(
			"the client left after %s without a response: %w", x.headerWait.Round(time.Millisecond), err,
		))
	}
	timedOut := isTimeout(err)
	if x.Stage == http1.Rejected && !timedOut { // the transport would not send the request
		return attemptResult{outcome: tail.Gateway, status: http.StatusBadGateway}, x.withAddress(err)
	}

	result := attemptResult{outcome: tail.Upstream, status: http.StatusBadGateway}
	result.healthEvidence = x.evidenceOfFailure(err, timedOut, upload)
	result.fault = &Fault{
		URL:             x.target.label(),
		Err:             x.withAddress(err),
		ResponseOverdue: timedOut && x.Stage == http1.Sent,
	}
	return result, result.fault.Err
}

// evidenceOfFailure returns what an attempt that got no response shows about the health of its upstream.
func (x *Exchange) evidenceOfFailure(err error, timedOut bool, upload uploadProgress) evidence {
	// With max_conns_per_host, the time may have run out while the attempt waited behind other requests.
	mayHaveQueued := timedOut && x.Service.settings.Transport.MaxConnsPerHost > 0 && !failedIn(err, "dial")

	switch {
	case x.StreamRefused: // by an HTTP/2 upstream
		return troubled
	case x.Stage == http1.Connecting && mayHaveQueued:
		return inconclusive // the upstream may never have been contacted
	case x.Stage == http1.Connecting && !errors.Is(err, errTotalTimeout):
		return unreachable
	case x.Stage == http1.Connecting, timedOut:
		// Other requests that were served meanwhile excuse a timeout, but not one that exceeds unhealthy_latency.
		mayBeExcused := !x.passiveCheck().isTooSlow(x.headerWait)
		return x.suspectUnlessOthersServed(mayBeExcused)
	}
	return x.evidenceOfLostConn(upload)
}

// evidenceOfLostConn is [Exchange.evidenceOfFailure] for an established connection that has failed without a timeout.
// If it was probably closed as idle, the tracker records the loss.
func (x *Exchange) evidenceOfLostConn(upload uploadProgress) evidence {
	if upload.slow {
		return inconclusive // upstreams close connections to slow clients
	}

	// If a reused connection was lost quickly, the upstream had probably closed it as idle.
	if x.ReusedConnLost && x.headerWait < longWait && x.tracker != nil {
		isRepeated := x.tracker.recordLostConn(x.began)
		if !isRepeated {
			return inconclusive // the first loss may be a race with the idle timeout
		}
	}

	if upload.unfinished {
		return troubled // an upstream may also reject an upload by closing
	}
	return x.suspectUnlessOthersServed(x.headerWait >= longWait)
}

func isTimeout(err error) bool {
	netErr, ok := errors.AsType[net.Error](err)
	return ok && netErr.Timeout()
}

// failedIn reports whether err comes from the given network operation, such as "dial".
func failedIn(err error, operation string) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == operation
}

// classifyUpload returns the result of an attempt whose request body has failed, or false if it has not failed.
func classifyUpload(ctx context.Context, upload uploadProgress) (attemptResult, bool) {
	statusErr, ok := errors.AsType[*httpmsg.StatusError](upload.err)
	switch {
	case !ok:
		return attemptResult{}, false
	case errors.Is(statusErr, httpmsg.ErrStalled):
		return attemptResult{outcome: tail.Client, status: http.StatusRequestTimeout, overridesStatus: true}, true
	case ctx.Err() != nil:
		return attemptResult{outcome: tail.Client, status: httpmsg.StatusClientClosed, overridesStatus: true}, true
	}
	return attemptResult{outcome: tail.Client, status: statusErr.Status, overridesStatus: true}, true
}

// classifyClientLeft returns the result of an attempt whose client has left before the response. If the upstream has
// kept the client waiting, the result has a fault that names the upstream. The upstream's health suffers only if it has
// not even accepted the connection.
func (x *Exchange) classifyClientLeft(upload uploadProgress) attemptResult {
	result := attemptResult{outcome: tail.Client, status: httpmsg.StatusClientClosed}
	if x.headerWait < longWait || upload.isWaitingForClient { // the client left early, or was still sending its body
		return result
	}

	result.outcome = tail.Upstream
	result.fault = &Fault{
		URL: x.target.label(),
		Err: x.withAddress(fmt.Errorf(
			"no response within the %s that the client waited", x.headerWait.Round(time.Millisecond),
		)),
	}

	// Clients may give up before connectTimeout, so a connection that has taken long counts as a failure. With
	// max_conns_per_host, the attempt may only have waited behind other requests.
	slowToConnect := x.Stage == http1.Connecting && x.headerWait >= initialSkip
	if slowToConnect && x.Service.settings.Transport.MaxConnsPerHost == 0 {
		result.healthEvidence = x.suspectUnlessOthersServed(true /* tookLong */)
	}
	return result
}

// suspectUnlessOthersServed returns the evidence of a failure that the request may have caused. If the attempt took
// long, and the upstream has served other requests meanwhile, the failure is attributed to this request, and is
// inconclusive.
func (x *Exchange) suspectUnlessOthersServed(tookLong bool) evidence {
	// x.servedBefore is the tracker's count at the start of the attempt.
	if tookLong && x.tracker != nil && x.tracker.completedResponses.Load() != x.servedBefore {
		return inconclusive
	}
	return suspect
}

// classifyStatus returns the result of an attempt, going only by the status of its response and the wait for it.
func (x *Exchange) classifyStatus(status int) attemptResult {
	result := attemptResult{outcome: tail.Success, status: status, healthEvidence: healthy}
	if status >= http.StatusBadRequest {
		result.outcome = tail.Client
	}
	if status >= http.StatusInternalServerError {
		result.outcome = tail.Upstream
	}

	if x.retriesOn(status) {
		result.healthEvidence = inconclusive
		if result.outcome == tail.Upstream { // a 4xx, such as 429, may concern only this client
			result.healthEvidence = troubled
		}
	}

	if result.outcome == tail.Upstream || result.healthEvidence != healthy {
		result.fault = &Fault{URL: x.target.label(), Status: status}
	}

	if checks := x.passiveCheck(); checks.countsFailures() {
		upload := x.timeouts.upload.progress()
		clientAtFault := upload.err != nil || upload.isWaitingForClient
		result.markedUnhealthy = !clientAtFault && (checks.isUnhealthyStatus(status) || checks.isTooSlow(x.headerWait))
	}
	return result
}

// classifyBody returns the result of an attempt whose response header was acceptable, by how the response body has
// ended.
func (x *Exchange) classifyBody(ctx context.Context, body bodyProgress) attemptResult {
	result := x.classifyStatus(body.status)
	upload := x.timeouts.upload.progressAfterPendingRead(ctx)
	switch {
	case body.grpcFailure != nil: // a gRPC call has failed
		result = x.classifyGRPC(body.grpcFailure)
	case body.complete, errors.Is(context.Cause(ctx), httpmsg.ErrDiscarded):
		// The result of the status stands.
	case upload.err != nil:
		result, _ = classifyUpload(ctx, upload)
	case ctx.Err() == nil && body.err != nil: // the upstream has broken off
		result = attemptResult{outcome: tail.Upstream, status: http.StatusBadGateway, overridesStatus: true}
		result.fault = &Fault{
			URL: x.target.label(),
			Err: x.withAddress(fmt.Errorf("the response with status %d broke off: %w", body.status, body.err)),
		}
		// Upstreams close connections to slow clients, but a slow client does not make them pause.
		readerIsToBlame := body.readerPaused && !errors.Is(body.err, errBodyReadTimeout)
		if !readerIsToBlame && !upload.slow {
			result.healthEvidence = x.suspectUnlessOthersServed(time.Since(x.began) >= longWait)
		}
	case body.stalled && !upload.isWaitingForClient && result.outcome != tail.Upstream:
		// The client or a module has given up. The body may be a quiet watch, so this is no evidence.
		result = attemptResult{outcome: tail.Upstream, status: httpmsg.StatusClientClosed, overridesStatus: true}
		result.fault = &Fault{
			URL: x.target.label(),
			Err: x.withAddress(fmt.Errorf("the response with status %d stalled until the client left", body.status)),
		}
	case ctx.Err() != nil && body.hasLength && result.outcome == tail.Success:
		// The client has abandoned a download. A body without a length may be a stream, which normally ends that way.
		result.outcome = tail.Client
		result.status = httpmsg.StatusClientClosed
		result.overridesStatus = true
	}
	return result
}

// classifyGRPC returns the result of a gRPC call that has failed.
func (x *Exchange) classifyGRPC(code *grpcCode) attemptResult {
	result := attemptResult{outcome: tail.Client, status: code.status, overridesStatus: true, healthEvidence: healthy}
	if code.status >= http.StatusInternalServerError {
		result.outcome = tail.Upstream
		result.fault = &Fault{URL: x.target.label(), Err: errors.New("gRPC status " + code.name)}
	}
	result.markedUnhealthy = !code.clientCanCause && x.passiveCheck().isUnhealthyStatus(code.status)
	return result
}

// recordResult applies the result of the current attempt to the statistics, the request's outcome and the upstream's
// health.
func (x *Exchange) recordResult(result attemptResult) {
	x.awaitsResult = false

	svc := x.Service.Resource
	key := traffic.Key{Kind: traffic.Service, Namespace: svc.Namespace, Name: svc.Name}
	meter := &x.Service.Stats.meter
	if x.tracker != nil { // count for the upstream instead of the whole service
		key.Address = x.tracker.key.address
		meter = &x.tracker.meter
	}
	x.pools.Traffic.Count(key, meter, result.status, x.took)

	x.setOutcome(result)
	// The address may be outdated, so discovery looks again.
	if result.healthEvidence == unreachable {
		for _, l := range x.pool.lookups {
			l.refreshSoon()
		}
	}
	if x.tracker != nil {
		x.recordHealth(result)
	}
}

// setOutcome makes a result the outcome of the request, until another replaces it.
func (x *Exchange) setOutcome(result attemptResult) {
	x.Attempts.Outcome = result.outcome
	x.Attempts.Status = 0
	if result.overridesStatus {
		x.Attempts.Status = uint16(result.status) //nolint:gosec // a status has three digits
	}
	if result.fault != nil {
		x.Attempts.LastFault = result.fault
	}
}

// failedToServe reports whether an attempt got no usable response: none, a broken one, or one with a status of retryOn.
// That adds to the upstream's total of failures even if the evidence is inconclusive.
func (x *Exchange) failedToServe(result attemptResult) bool {
	if result.fault == nil {
		return false
	}
	isBroken := result.status == http.StatusBadGateway && result.fault.Err != nil
	outlastedClient := result.status == httpmsg.StatusClientClosed && result.outcome == tail.Upstream
	return x.retriesOn(result.fault.Status) || isBroken || outlastedClient
}

// recordHealth applies a result to the upstream's tracker. However often a request is retried, it counts at most once
// against the health of each upstream.
func (x *Exchange) recordHealth(result attemptResult) {
	tr := x.tracker
	countsAsFailure := result.healthEvidence >= troubled // troubled, suspect or unreachable
	if countsAsFailure || x.failedToServe(result) {
		tr.failures.Add(1)
	}

	// An upstream that keeps failing is skipped until one request, the probe, finds that it works again. If this
	// attempt was that probe, report how it went.
	isBadSign := countsAsFailure || result.markedUnhealthy
	x.endProbe(isBadSign)
	if result.healthEvidence == healthy {
		tr.recordSuccess()
	}

	if !isBadSign || slices.Contains(x.blamed, tr) {
		return
	}
	x.blamed = append(x.blamed, tr)

	if countsAsFailure {
		cause := result.fault.Err
		if cause == nil {
			cause = fmt.Errorf("%s responded with %d", x.target.Dial, result.fault.Status)
		}
		tr.recordFailure(x.began, cause, result.healthEvidence == unreachable)
	}
	x.recordPassiveFailure(result)
}

// recordPassiveFailure gives passive checks a failure of the current upstream, and says whether that upstream is
// certainly to blame. Suspect failures wait for chargeFailuresToUpstreams, which runs when all attempts are over.
func (x *Exchange) recordPassiveFailure(result attemptResult) {
	tr := x.tracker
	switch {
	case result.healthEvidence == unreachable:
		tr.addPassiveFailure(x.passiveCheck(), connectionError)
	case result.markedUnhealthy:
		// The request may be the cause if it was only slow, or if it has already failed on another upstream.
		cause := doubtful
		if len(x.blamed) == 1 && x.passiveCheck().isUnhealthyStatus(result.status) {
			cause = unhealthyStatus
		}
		tr.addPassiveFailure(x.passiveCheck(), cause)
	case result.healthEvidence == suspect:
		x.suspects = append(x.suspects, tr)
	}
}

// chargeFailuresToUpstreams gives passive checks the failures on working connections. If several upstreams have failed
// in that way and none has responded, the request is the likely cause, and passive checks count none of them.
func (x *Exchange) chargeFailuresToUpstreams(responded bool) {
	if responded || len(x.suspects) == 1 {
		for _, tr := range x.suspects {
			tr.addPassiveFailure(x.passiveCheck(), doubtful)
		}
	}
	x.suspects = nil
}
