package policy

import (
	"maps"
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
)

// Attempt is one call of [TryService].
type Attempt struct {
	// Service replaces that of the route, unless it is "". Its policies do not run.
	Service string
	// Last is true if the client gets the outcome, whatever it is.
	Last bool
	// Observe sees the upstream's response before any hook, unless the attempt has failed. It may change the header and
	// wrap the body, and may be nil.
	Observe func(*http.Response)
}

// TryService runs next with a service of the namespace. Unless the attempt is the last, it fails if the service gives
// no response or one with a status of its retryOn. Nothing is written to w then, and the caller can try again with a new
// copy of the request.
func TryService(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, a Attempt) (failed bool, err error) {
	state := request.StateOf(r)
	extra, outer, held := state.Extra(), state.Answered, &heldResponse{ResponseWriter: w, request: r, earlier: state.Fault}
	extra.Service, extra.RetryOn = a.Service, nil
	defer func() { state.Answered = outer }()
	state.Answered = func(res *http.Response, err error) {
		if outer != nil {
			outer(res, err)
		}
		switch {
		case err != nil:
		case !a.Last && slices.Contains(extra.RetryOn, res.StatusCode):
			_ = res.Body.Close() // the next attempt must not wait for it
			res.Body, res.ContentLength, held.decided, held.discards = http.NoBody, 0, true, true
		default:
			if held.decided = true; a.Observe != nil {
				a.Observe(res)
			}
		}
	}
	if a.Last {
		return false, next.ServeHTTP(w, r)
	}
	header := w.Header().Clone()
	if err = next.ServeHTTP(held, r); err != nil && !held.decided {
		held.decide(request.StatusOf(err))
	}
	if !held.discards {
		return false, err
	}
	extra.FailedOver = true
	clear(w.Header())
	maps.Copy(w.Header(), header)
	return true, nil
}

// heldResponse discards a response if the request is to be tried elsewhere.
type heldResponse struct {
	http.ResponseWriter
	request           *http.Request
	earlier           *gateway.Fault // that of another service
	decided, discards bool
}

// decide discards an error response that follows from a failure of the service, also if a hook has written it.
func (h *heldResponse) decide(status int) {
	failed := request.StateOf(h.request).Fault != h.earlier
	h.decided, h.discards = true, failed && status >= http.StatusBadRequest && h.request.Context().Err() == nil
}

// WriteHeader implements [http.ResponseWriter].
func (h *heldResponse) WriteHeader(status int) {
	if !h.decided && status >= http.StatusOK {
		h.decide(status)
	}
	if !h.discards {
		h.ResponseWriter.WriteHeader(status)
	}
}

// passes writes the implicit header, and reports whether the response goes to the client.
func (h *heldResponse) passes() bool {
	if !h.decided {
		h.WriteHeader(http.StatusOK)
	}
	return !h.discards
}

// Write implements [http.ResponseWriter].
func (h *heldResponse) Write(p []byte) (int, error) {
	if !h.passes() {
		return len(p), nil
	}
	return h.ResponseWriter.Write(p)
}

// FlushError supports [http.ResponseController].
func (h *heldResponse) FlushError() error {
	if !h.passes() {
		return nil
	}
	return http.NewResponseController(h.ResponseWriter).Flush()
}

// Unwrap supports [http.ResponseController].
func (h *heldResponse) Unwrap() http.ResponseWriter { return h.ResponseWriter }

// Proxied reports whether an upstream has been tried for a request.
func Proxied(r *http.Request) bool { return request.StateOf(r).Upstream() != "" }
