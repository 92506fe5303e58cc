package rollout

import (
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/handlers/internal/proxy"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

var errStopped = errors.New("the rehearsal stops here")

// replayProxy takes the place of the reverse proxy in a rehearsal, which replays a request against the live routing
// table and then against that of the candidate, the change under test. It sends nothing and returns the recorded
// response.
type replayProxy struct {
	outcome       *outcome // what this replay has observed, for the comparison
	recording     *recording
	run           *rehearsal.Run
	baseline      *outcome     // the outcome with the live table; nil while that is replayed
	upload        *replayBody  // the client's body, or nil
	clientGotBody *atomic.Bool // set when the client gets the first byte of a body
}

// Forward implements [upstream.Forwarder]. It records the upstream request in the outcome, and writes the recorded
// response. If the recording has none for this request, it stops the replay.
func (p *replayProxy) Forward(w http.ResponseWriter, r *http.Request) error {
	// If the route has already sent a request that may get a partial response, a hook is now fetching the whole
	// response. The recording does not have that one.
	if earlier := p.outcome.upstreamRequest; earlier != nil && httpmsg.MayGetPartialResponse(earlier) {
		p.run.MarkUndecided("a hook needs the whole response, but the client sent HEAD, a range or a condition")
		return errStopped
	}

	exchange := upstream.ExchangeFrom(r.Context())
	p.outcome.upstream = strings.Join(exchange.Upstreams(), ", ")
	attempt := r.WithContext(r.Context())
	attempt.Header = proxy.UpstreamHeader(r)

	//nolint:bodyclose // it is in memory
	res, err := exchange.Replay(attempt, func(out *http.Request) (*http.Response, error) {
		p.recordRequest(exchange, out)
		res, err := p.recordedResponse(out)
		if res == nil && err == nil {
			// No recorded response fits. Keep the response headers that the steps have set so far, for the comparison.
			p.outcome.lacksRecordedResponse = true
			p.outcome.response = newResponseRecorder(w.Header()).parts()
			return nil, errStopped
		}
		return res, err
	})
	if err != nil {
		return err
	}

	// The body is still the recorded one only if no hook of the route has replaced it. Omit it if it was not recorded
	// in full.
	if body, isRecordedBody := res.Body.(*replayBody); isRecordedBody && !body.fullyRecorded {
		res.Body = http.NoBody
		p.outcome.lacksResponseBody = true
	}
	return proxy.WriteResponse(w, res)
}

// recordRequest adds the upstream request, and the settings of the service that it is sent with, to the outcome.
func (p *replayProxy) recordRequest(exchange *upstream.Exchange, out *http.Request) {
	o := p.outcome
	var err error
	if o.sendingParts, o.deliveryParts, err = exchange.SettingsToCompare(); err != nil {
		p.run.MarkUndecided("the settings of the service cannot be compared")
	}

	// If a step has read a request body of unknown length before the proxy, it has buffered that body. This is compared
	// like a setting for sending the request, or for a stream like one for delivering the response.
	clientRequest := p.recording.request
	if clientRequest.ContentLength < 0 && p.upload != nil && p.upload.wasRead.Load() {
		affected := o.sendingParts
		if isStream(clientRequest.Header) { // the client may wait for a response before it sends the rest
			affected = o.deliveryParts
		}
		affected["request buffering"] = "on"
	}

	o.upstreamRequest = out.Clone(out.Context())
	o.timeout = exchange.HeaderTimeout()
	o.sendingParts["request body"] = bodyDigest(out)
	if o.sendingParts["request body"] != "" {
		delete(o.upstreamRequest.Header, "Content-Length") // it follows from the body
	}
}

// recordedResponse returns the upstream's recorded response or error. Both results are nil if there is none that suits
// the request. If the candidate shortens the timeout below the recorded response time, the result is a 504 error.
func (p *replayProxy) recordedResponse(out *http.Request) (*http.Response, error) {
	res, failure := p.recording.replayResponse(p.run, out)
	if res == nil {
		return nil, failure
	}

	headerTime, bodyTime := p.recording.timing()
	if live := p.baseline; live != nil { // this replay is the candidate's
		if live.upstreamRequest == nil { // the live replay has called no upstream
			return nil, nil
		}
		// The form of a response is what the request asks for with HEAD, ranges, conditions and Accept-Encoding.
		p.outcome.asksForOtherForm = !responseFormOf(live.upstreamRequest).satisfies(res, responseFormOf(out))
		if p.outcome.asksForOtherForm {
			return nil, nil
		}

		timeout := p.outcome.timeout
		tightened := timeout > 0 && (live.timeout == 0 || timeout < live.timeout)
		if tightened && headerTime > timeout {
			return nil, httpmsg.Errorf(
				http.StatusGatewayTimeout, "the response took longer than the timeout of %s", timeout,
			)
		}
	}

	// A stream counts as buffered if it ends before the client has got any of it. A body that arrived slowly counts as
	// a stream.
	arrivedSlowly := res.ContentLength < 0 && bodyTime >= minStreamDuration
	if body, ok := res.Body.(*replayBody); ok && body.Len() > 0 && (isStream(res.Header) || arrivedSlowly) {
		body.atEnd = func() { p.outcome.streamWasBuffered.CompareAndSwap(false, !p.clientGotBody.Load()) }
	}
	return res, nil
}

// minStreamDuration is how long a body of unknown length must take to count as a stream, whatever its type.
const minStreamDuration = 100 * time.Millisecond

// isStream reports whether the type of a message says that its parts are needed as they arrive.
func isStream(h http.Header) bool {
	return request.IsStream(h) || strings.HasPrefix(h.Get("Content-Type"), "application/grpc")
}

var _ upstream.Forwarder = (*replayProxy)(nil)
