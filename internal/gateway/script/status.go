package script

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// statusErrorOf adds the status to the error of a hook: 499 if the client has left, 4xx for a fault of the request's
// body, 503 if the gateway is too busy, and otherwise 500. An error that has a status keeps it, unless the client has
// left.
func statusErrorOf(ctx context.Context, err error) *httpmsg.StatusError {
	if timeout := httpmsg.AsBodyTimeout(err); timeout != nil && errors.Is(err, hook.ErrRequestBody) {
		return timeout
	}

	statusErr, hasStatus := errors.AsType[*httpmsg.StatusError](err)
	if httpmsg.ClientLeft(ctx, err) && (!hasStatus || statusErr.Status != httpmsg.StatusClientClosed) {
		return &httpmsg.StatusError{Status: httpmsg.StatusClientClosed, Err: err}
	}
	if hasStatus {
		return statusErr
	}

	code := resource.CodeOf(err)
	switch {
	case js.KindOf(err) == js.Busy, code == resource.NoLeader, code == resource.Overloaded: // nothing was done
		return &httpmsg.StatusError{Status: http.StatusServiceUnavailable, RetryAfter: time.Second, Err: err}
	case errors.Is(err, httpmsg.ErrStalled) && ctx.Err() != nil: // the script has passed the upload on to a service
		return &httpmsg.StatusError{Status: http.StatusRequestTimeout, Err: err}
	case errors.Is(err, hook.ErrRequestBody):
		return &httpmsg.StatusError{Status: requestBodyStatus(err), Err: err}
	case errors.Is(err, hook.ErrBodyTooLarge):
		return &httpmsg.StatusError{Status: http.StatusRequestEntityTooLarge, Err: err}
	}
	return &httpmsg.StatusError{Status: http.StatusInternalServerError, Err: err}
}

// requestStatusError is [statusErrorOf] for a hook that may have read the body of r. If that needs more memory than the
// node has, the status is 413.
func requestStatusError(r *http.Request, err error) *httpmsg.StatusError {
	_, hasStatus := errors.AsType[*httpmsg.StatusError](err) // as the failure of a responseModifier has
	if !hasStatus && errors.Is(err, js.ErrBodyOutgrowsNode) && mayHaveLargeBody(r) {
		return &httpmsg.StatusError{Status: http.StatusRequestEntityTooLarge, Err: err}
	}
	return statusErrorOf(r.Context(), err)
}

// mayHaveLargeBody reports whether the body of r can be larger than [memory.SmallBody] once it is decoded.
func mayHaveLargeBody(r *http.Request) bool {
	return r.ContentLength < 0 || r.ContentLength > memory.SmallBody || r.Header.Get("Content-Encoding") != ""
}

// requestBodyStatus returns the status for an error in reading the request's body.
func requestBodyStatus(err error) int {
	if _, limited := errors.AsType[*http.MaxBytesError](err); limited {
		return http.StatusRequestEntityTooLarge
	}
	if errors.Is(err, hook.ErrCoding) {
		return http.StatusUnsupportedMediaType
	}
	return http.StatusBadRequest
}

// causeError is the error that errorHandler receives.
type causeError struct {
	error
	status int
}

// HTTPStatus returns the status that errorHandler sees.
func (c causeError) HTTPStatus() int { return c.status }

// Unwrap returns the cause.
func (c causeError) Unwrap() error { return c.error }

var _ hook.StatusCause = causeError{}
