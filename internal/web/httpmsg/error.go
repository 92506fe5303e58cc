// Package httpmsg has helpers for HTTP requests and responses, and the error that carries a status.
package httpmsg

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"
)

// StatusClientClosed is the status in the access log if the client left before the response.
const StatusClientClosed = 499

// ErrStalled is the cause of a request whose upload was cut off. That also cancels the context of an HTTP/1.1 request,
// although its client still gets the response.
var ErrStalled = errors.New("the client's upload has stalled")

// ErrDiscarded is the cause of a request that the gateway has canceled, because it no longer needs the response.
// Neither the client nor the upstream has failed.
var ErrDiscarded = errors.New("the response is no longer needed")

// ErrBodyTimeout is the [ErrStalled] of a body that Caddy's server has cut off.
var ErrBodyTimeout = fmt.Errorf(
	"%w for longer than Caddy allows: raise read_body_idle, and any read_body, in the timeouts of the option servers",
	ErrStalled,
)

// AsBodyTimeout returns a 408 error if a read of the client's body has failed at the server's deadline, or else nil.
func AsBodyTimeout(err error) *StatusError {
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return nil
	}
	return &StatusError{Status: http.StatusRequestTimeout, Err: ErrBodyTimeout}
}

// ClientLeft reports whether a request has failed with err because its client has left.
func ClientLeft(ctx context.Context, err error) bool {
	return ctx.Err() != nil && !errors.Is(err, ErrStalled)
}

// StatusError is why a request failed, with the status that its client gets.
type StatusError struct {
	// Status is the HTTP status.
	Status int
	// Allow lists the methods of the path, for 405.
	Allow []string
	// RetryAfter is the value of Retry-After for a 503. Zero omits the header.
	RetryAfter time.Duration
	// Err is for logs, never for the client.
	Err error
	// AlreadyLogged reports that the error has been logged at level ERROR already.
	AlreadyLogged bool
}

func (e *StatusError) Error() string {
	text := http.StatusText(e.Status)
	if e.Status == StatusClientClosed {
		text = "Client Closed Request"
	}
	return fmt.Sprintf("%d %s: %v", e.Status, text, e.Err)
}

// Unwrap returns the cause.
func (e *StatusError) Unwrap() error { return e.Err }

// Errorf returns a StatusError with a message for the log.
func Errorf(status int, format string, args ...any) *StatusError {
	return &StatusError{Status: status, Err: fmt.Errorf(format, args...)}
}

// UpstreamError adds the status to the error of an upstream that was unreachable or did not respond.
func UpstreamError(ctx context.Context, err error) *StatusError {
	if ClientLeft(ctx, err) {
		return &StatusError{Status: StatusClientClosed, Err: err}
	}
	if statusErr, ok := errors.AsType[*StatusError](err); ok {
		return statusErr
	}
	if netErr, ok := errors.AsType[net.Error](err); ok && netErr.Timeout() {
		return &StatusError{Status: http.StatusGatewayTimeout, Err: err}
	}
	return &StatusError{Status: http.StatusBadGateway, Err: err}
}
