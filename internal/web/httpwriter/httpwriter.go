// Package httpwriter has response writers that intercept, record or discard a response, and keeps others from
// guessing its type.
package httpwriter

import (
	"io"
	"net/http"
)

// IsFinalStatus reports whether a status ends the headers of a response.
func IsFinalStatus(status int) bool {
	return status >= http.StatusOK || status == http.StatusSwitchingProtocols
}

// Interceptor calls a hook before a header is written, whichever method causes that. The hook's type can embed the
// Interceptor, to save an allocation.
type Interceptor struct {
	http.ResponseWriter
	// HeaderHook sees the informational headers and the final one. It may set Body and DropResponse.
	HeaderHook interface{ BeforeHeader(status int) }
	// Body receives the body in place of the ResponseWriter, unless it is nil.
	Body io.Writer
	// DropResponse discards the response.
	DropResponse bool

	final bool // the final header has been written
}

// WriteHeader implements [http.ResponseWriter].
func (w *Interceptor) WriteHeader(status int) {
	if !w.final {
		w.final = IsFinalStatus(status)
		w.HeaderHook.BeforeHeader(status)
	}
	if !w.DropResponse {
		w.ResponseWriter.WriteHeader(status)
	}
}

// beginBody writes the implicit header, and returns the destination of the body.
func (w *Interceptor) beginBody() io.Writer {
	if !w.final {
		w.WriteHeader(http.StatusOK)
	}
	switch {
	case w.DropResponse:
		return io.Discard
	case w.Body != nil:
		return w.Body
	}
	return w.ResponseWriter
}

// Write implements [http.ResponseWriter].
func (w *Interceptor) Write(p []byte) (int, error) { return w.beginBody().Write(p) }

// ReadFrom implements [io.ReaderFrom].
func (w *Interceptor) ReadFrom(r io.Reader) (int64, error) { return io.Copy(w.beginBody(), r) }

// FlushError supports [http.ResponseController].
func (w *Interceptor) FlushError() error {
	w.beginBody()
	if w.DropResponse {
		return nil
	}
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Push implements [http.Pusher], which Caddy's push directive needs.
func (w *Interceptor) Push(target string, options *http.PushOptions) error {
	if pusher, ok := w.ResponseWriter.(http.Pusher); ok {
		return pusher.Push(target, options)
	}
	return http.ErrNotSupported
}

// Unwrap supports [http.ResponseController].
func (w *Interceptor) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Discard discards a response. Its value is the header.
type Discard http.Header

// Header implements [http.ResponseWriter].
func (w Discard) Header() http.Header { return http.Header(w) }

// WriteHeader implements [http.ResponseWriter].
func (Discard) WriteHeader(int) {}

// Write implements [http.ResponseWriter].
func (Discard) Write(p []byte) (int, error) { return len(p), nil }

// Recorder records a response as a client would get it.
type Recorder struct {
	Discard
	Body       io.Writer   // receives the body
	Status     int         // 0 until the final header is written
	SentHeader http.Header // the final header
	Size       int         // of the body
}

// WriteHeader implements [http.ResponseWriter].
func (w *Recorder) WriteHeader(status int) {
	if w.Status == 0 && IsFinalStatus(status) {
		w.Status = status
		w.SentHeader = w.Header().Clone()
	}
}

// Write implements [http.ResponseWriter].
func (w *Recorder) Write(p []byte) (int, error) {
	w.Flush()
	w.Size += len(p)
	return w.Body.Write(p)
}

// Flush implements [http.Flusher].
func (w *Recorder) Flush() { w.WriteHeader(http.StatusOK) }

// ServerController returns a controller for the server's own writer, below all wrappers of w. Other goroutines than the
// handler's must set write deadlines through it, because Caddy's wrapper is not safe for concurrent use. That wrapper
// renews the deadline for each write, so such a deadline affects only the one in progress.
func ServerController(w http.ResponseWriter) *http.ResponseController {
	if wrapper, ok := w.(interface{ Unwrap() http.ResponseWriter }); ok {
		return ServerController(wrapper.Unwrap())
	}
	return http.NewResponseController(w)
}
