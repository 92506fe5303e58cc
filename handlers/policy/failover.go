package policy

import (
	"maps"
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
)

// TryService runs next with a service of the namespace in place of the route's, or with the route's if the name is "".
// The policies of that service do not run.
//
// If more is true, and the service gives no response or one with a status of its retryOn, nothing is written to w and
// failed is true. The caller can then try again, with a new copy of the request.
func TryService(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, service string, more bool) (failed bool, err error) {
	state := request.StateOf(r)
	extra := state.Extra()
	extra.Service, extra.RetryOn = service, nil
	if !more {
		return false, next.ServeHTTP(w, r)
	}
	held, header, answered := &heldResponse{ResponseWriter: w, request: r, earlier: state.Fault}, w.Header().Clone(), state.Answered
	state.Answered = func(res *http.Response, err error) {
		held.final = err == nil && !slices.Contains(extra.RetryOn, res.StatusCode)
		if answered != nil {
			answered(res, err)
		}
	}
	defer func() {
		if held.discards { // a discarded body may break off
			if x := recover(); x != nil && x != http.ErrAbortHandler { //nolint:errorlint // it is compared as it is thrown
				panic(x)
			}
			failed, err, extra.FailedOver = true, nil, true
			clear(w.Header())
			maps.Copy(w.Header(), header)
		}
		state.Answered = answered
	}()
	if err = next.ServeHTTP(held, r); err != nil && !held.decided {
		held.decide(request.StatusOf(err))
	}
	return false, err
}

// heldResponse discards a response if the request is to be tried elsewhere.
type heldResponse struct {
	http.ResponseWriter
	request           *http.Request
	earlier           *gateway.Fault // that of another service
	final             bool           // whether the last attempt got a response that is not to be retried
	decided, discards bool
}

// decide discards an error response that follows from a failure of the service, also if a hook has written it.
func (h *heldResponse) decide(status int) {
	failed := !h.final && request.StateOf(h.request).Fault != h.earlier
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
