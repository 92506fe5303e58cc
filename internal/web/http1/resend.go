package http1

import (
	"net/http"
	"time"
)

// lostConnError is the error of a connection that was lost before the first byte of a response.
type lostConnError struct {
	error
	unsent bool // no byte of the request was written
}

// resendable reports whether a request may be sent again after it was lost on a reused connection, which the upstream
// has probably closed as idle.
//
// This is stricter than [http.Transport], which also resends requests with a GetBody or an Idempotency-Key. A proxy
// cannot know whether the upstream honors that header, and must not retry a non-idempotent request (RFC 9110, 9.2.2).
func (l lostConnError) resendable(req *http.Request) bool {
	return !hasBody(req) && (l.unsent || isSafe(req.Method))
}

// trustedIdleTime is how long an upstream is trusted to keep an idle connection open if it announces no limit. Short
// defaults, such as gunicorn's, are two seconds.
var trustedIdleTime = time.Second //nolint:gochecknoglobals // a test shortens it

// needsRecentConn reports whether a request gets a new connection in place of one that has been idle for longer than
// trustedIdleTime. If the upstream closed that connection just as the request was sent, the request could not be sent
// again, because a crash looks the same. With TLS this applies only to PUT and DELETE, or most calls to a remote API
// would wait for a handshake.
func needsRecentConn(req *http.Request) bool {
	if req.URL.Scheme == "https" {
		return req.Method == http.MethodPut || req.Method == http.MethodDelete
	}
	return !isSafe(req.Method)
}

// isSafe reports whether a method is safe, as RFC 9110, 9.2.1 defines it.
func isSafe(method string) bool {
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace:
		return true
	}
	return false
}

// withoutReplay keeps [http.Transport] from resending a body that the upstream may have received: it removes the
// GetBody of a request with a safe method or an idempotency key. Other requests keep their GetBody, which net/http then
// uses only if the upstream has not processed them, as after a GOAWAY frame.
func withoutReplay(req *http.Request) *http.Request {
	if req.GetBody == nil {
		return req
	}
	if !hasIdempotencyKey(req) && !isSafe(req.Method) {
		return req
	}
	out := *req
	out.GetBody = nil
	return &out
}

func hasIdempotencyKey(req *http.Request) bool {
	_, key := req.Header["Idempotency-Key"]
	_, xKey := req.Header["X-Idempotency-Key"]
	return key || xKey
}
