package httpmsg

import (
	"bytes"
	"errors"
	"io"
	"net/http"
)

// HasBody reports whether a request has a body, which may still turn out to be empty if its length is unknown. The
// field Body alone does not tell, because Caddy wraps even [http.NoBody].
func HasBody(r *http.Request) bool {
	return r.ContentLength != 0 && r.Body != nil && r.Body != http.NoBody
}

// DetectMissingBody gives a request over HTTP/3 the length 0 if it has no body. There, only a read shows that. A method
// that usually has a body is left alone, because its client may wait for the response before it sends any.
func DetectMissingBody(r *http.Request) {
	if r.ProtoMajor != 3 || r.ContentLength >= 0 || r.Body == nil {
		return
	}
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace, http.MethodDelete:
	default:
		return
	}

	first := make([]byte, 1)
	n, err := io.ReadFull(r.Body, first)
	if errors.Is(err, io.EOF) {
		r.Body = http.NoBody
		r.ContentLength = 0
		return
	}

	// After any other error, the next read fails too.
	r.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(first[:n]), r.Body), r.Body}
}

// ArrivalReporter is a response body that knows whether reading it would block. The bodies of package http1 implement
// it, and so do the proxy's wrappers around them. Any other body is assumed to block.
type ArrivalReporter interface {
	// Arrived reports whether the rest of the body can be read without waiting.
	Arrived() bool
}
