package idempotency

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/store/outcomes"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// maxResponse is the size of the largest response that is stored, with its header and trailers.
const maxResponse = 256 << 10

// recorder copies a response on its way to the client, and goes on if the client leaves.
//
// It holds back the end of the response until sendRest. The client then cannot repeat the request before the outcome is
// stored.
type recorder struct {
	http.ResponseWriter
	clientCtx    context.Context //nolint:containedctx // of the request
	headerBefore http.Header     // what earlier steps have set, which they do again for a repetition

	status     int
	header     http.Header
	body       []byte
	isTooLarge bool
	overflowed chan struct{} // closed when isTooLarge is set

	remaining int64  // the bytes of the body that are still to come, or -1 if that is unknown
	heldBack  []byte // the last byte

	hasSentHeader bool
	hasDropped    bool // the client has missed a part of the response
}

func newRecorder(clientCtx context.Context, w http.ResponseWriter) *recorder {
	return &recorder{
		ResponseWriter: w,
		clientCtx:      clientCtx,
		headerBefore:   w.Header().Clone(),
		overflowed:     make(chan struct{}),
	}
}

// shouldDrop reports whether the client gets nothing more, because it has left or its credential has been revoked.
func (w *recorder) shouldDrop() bool {
	w.hasDropped = w.hasDropped || w.clientCtx.Err() != nil
	return w.hasDropped
}

// WriteHeader implements [http.ResponseWriter].
func (w *recorder) WriteHeader(status int) {
	if w.status != 0 {
		return
	}
	if httpwriter.IsFinalStatus(status) {
		w.recordHeader(status)
	}

	if !w.shouldDrop() {
		w.hasSentHeader = w.status != 0
		w.ResponseWriter.WriteHeader(status)
	}
}

func (w *recorder) recordHeader(status int) {
	w.status = status
	w.remaining = httpmsg.ContentLength(w.Header())
	if status == http.StatusNoContent {
		w.remaining = 0
	}

	w.header = request.EndToEndHeader(w.Header())
	maps.DeleteFunc(w.header, func(name string, values []string) bool {
		before, wasSet := w.headerBefore[name]
		return !isStored(name) || (wasSet && slices.Equal(values, before))
	})
}

// isStored reports whether a header may be repeated. A cookie is a login, and the others would be out of date.
func isStored(name string) bool {
	switch http.CanonicalHeaderKey(name) {
	case "Set-Cookie", "Date", "Ratelimit", "Ratelimit-Policy":
		return false
	}
	return !strings.HasPrefix(name, http.TrailerPrefix)
}

// Write implements [http.ResponseWriter]. It fails only if the data is of no use to the client or the store.
func (w *recorder) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	w.recordBody(p)

	toSend := p
	if w.remaining > 0 {
		w.remaining = max(w.remaining-int64(len(p)), 0)
		if w.remaining == 0 {
			last := len(p) - 1
			toSend, w.heldBack = p[:last], []byte{p[last]}
		}
	}

	w.send(toSend)
	if w.hasDropped && w.isTooLarge {
		return 0, http.ErrAbortHandler
	}
	return len(p), nil
}

func (w *recorder) recordBody(p []byte) {
	switch {
	case w.isTooLarge:
	case len(w.body)+len(p) > maxResponse:
		w.isTooLarge = true
		w.body = nil
		close(w.overflowed)
	default:
		w.body = append(w.body, p...)
	}
}

func (w *recorder) send(p []byte) {
	if len(p) > 0 && !w.shouldDrop() {
		_, err := w.ResponseWriter.Write(p)
		w.hasDropped = err != nil
	}
}

// sendRest sends what has been held back.
func (w *recorder) sendRest() { w.send(w.heldBack) }

// FlushError supports [http.ResponseController]. It does not flush a complete response.
func (w *recorder) FlushError() error {
	w.WriteHeader(http.StatusOK)
	if w.remaining != 0 && !w.shouldDrop() {
		_ = http.NewResponseController(w.ResponseWriter).Flush() // the next write notices a client that has left
	}
	return nil
}

// Unwrap supports [http.ResponseController].
func (w *recorder) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// finalStatus returns the status of a response whose handler has returned.
func (w *recorder) finalStatus() int { return cmp.Or(w.status, http.StatusOK) }

// response returns what is to be stored, after the handler has returned.
func (w *recorder) response() *outcomes.Response {
	if w.status == 0 {
		w.recordHeader(http.StatusOK)
	}

	trailer := trailersIn(w.Header())
	if w.isTooLarge || sizeOf(w.header)+len(w.body)+sizeOf(trailer) > maxResponse {
		return &outcomes.Response{Status: w.status, IsTooLarge: true}
	}
	return &outcomes.Response{Status: w.status, Header: w.header, Body: w.body, Trailer: trailer}
}

func sizeOf(header http.Header) (size int) {
	for name, values := range header {
		for _, value := range values {
			size += len(name) + len(value)
		}
	}
	return size
}

// trailersIn returns those trailers of a handler that may be repeated.
func trailersIn(header http.Header) http.Header {
	trailers := httpmsg.TrailersIn(header)
	maps.DeleteFunc(trailers, func(name string, _ []string) bool { return !isStored(name) })
	return trailers.Clone() // it is stored on another goroutine
}
