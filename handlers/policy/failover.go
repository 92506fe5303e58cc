package policy

import (
	"maps"
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/web/effects"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// Attempt is one call of [TryService].
type Attempt struct {
	// Service replaces that of the route, unless it is "". Its policies do not run.
	Service string
	// Last is true if the client gets the outcome, whatever it is.
	Last bool
	// FailsWhenUnavailable makes 402, 429 and every 5xx status a failure if the service has no retryOn.
	FailsWhenUnavailable bool
	// Observe sees the upstream's response before any hook, unless the attempt has failed. It may change the header and
	// wrap the body, and may be nil.
	Observe func(*http.Response)
}

// failsWith reports whether a status is a failure of the attempt. retryOn is that of its service.
func (a Attempt) failsWith(status int, retryOn []int) bool {
	if a.FailsWhenUnavailable && len(retryOn) == 0 {
		isOutOfQuota := status == http.StatusPaymentRequired || status == http.StatusTooManyRequests
		return isOutOfQuota || status >= http.StatusInternalServerError
	}
	return slices.Contains(retryOn, status)
}

// TryService runs next with a service of the namespace. Unless the attempt is the last, failed is true if the service
// gives no response, or one with a status of its retryOn or of [Attempt.FailsWhenUnavailable]. Nothing is written to w
// then, and the caller can try again with a new copy of the request.
func TryService(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, a Attempt) (failed bool, err error) {
	state := request.StateOf(r)
	extra := state.EnsureExtra()
	outerOnResult := state.OnResult
	heldWriter := &heldResponse{request: r, earlierFault: state.LastFault}
	heldWriter.ResponseWriter = w
	heldWriter.HeaderHook = heldWriter // the embedded Interceptor calls BeforeHeader
	extra.Service = a.Service
	extra.RetryOn = nil // filled in during the attempt, from the service's retryOn

	// Decide as soon as the upstream responds, before any hook sees the response.
	defer func() { state.OnResult = outerOnResult }()
	state.OnResult = func(res *http.Response, err error) {
		if outerOnResult != nil {
			outerOnResult(res, err)
		}
		if err == nil { // otherwise BeforeHeader decides, once the status is known
			heldWriter.decideByResponse(res, a, extra.RetryOn)
		}
	}

	if a.Last {
		return false, next.ServeHTTP(w, r)
	}

	headerBefore := w.Header().Clone()
	if err = next.ServeHTTP(heldWriter, r); err != nil {
		heldWriter.BeforeHeader(request.StatusOf(err))
	}
	if !heldWriter.DropResponse {
		return false, err
	}

	// Undo the headers that the failed attempt has set.
	extra.FailedOver = true
	clear(w.Header())
	maps.Copy(w.Header(), headerBefore)
	return true, nil
}

// heldResponse discards a response if the request is to be tried elsewhere.
type heldResponse struct {
	httpwriter.Interceptor
	request      *http.Request
	earlierFault *upstream.Fault // from an attempt at another service
	decided      bool            // it is settled whether the response is discarded
}

// decideByResponse discards the upstream's response if its status is a failure and another attempt follows. Otherwise
// it passes the response to a.Observe.
func (h *heldResponse) decideByResponse(res *http.Response, a Attempt, retryOn []int) {
	if !a.Last && a.failsWith(res.StatusCode, retryOn) && h.mayResend() {
		_ = res.Body.Close() // the next attempt must not wait for it
		res.Body = http.NoBody
		res.ContentLength = 0
		h.decided = true
		h.DropResponse = true
		return
	}

	h.decided = true
	if a.Observe != nil {
		a.Observe(res)
	}
}

// BeforeHeader discards an error response that follows from a failure of the service, also if a hook has written it.
func (h *heldResponse) BeforeHeader(status int) {
	if !h.decided && status >= http.StatusOK {
		failed := request.StateOf(h.request).LastFault != h.earlierFault // this attempt has recorded a new fault
		h.decided = true
		h.DropResponse = failed && status >= http.StatusBadRequest && h.request.Context().Err() == nil &&
			h.mayResend()
	}
}

// mayResend is false for a request that has to be executed at most once, and may have been.
func (h *heldResponse) mayResend() bool { return !effects.Of(h.request.Context()).MayBeExecuted() }

// Proxied reports whether an upstream has been tried for a request.
func Proxied(r *http.Request) bool { return request.StateOf(r).Upstream() != "" }
