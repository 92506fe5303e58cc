// Package streamwatch ends a stream when the credential with which it began expires or is revoked. Streams are
// WebSockets and other tunnels, gRPC calls, and responses that never end by their type, such as event streams. Other
// responses, such as downloads, are never interrupted.
//
//   - watch.go: the [Watch] of one request
//   - stream.go: when and how a [Stream] ends
//   - kinds.go: which requests and responses are streams
package streamwatch

import (
	"context"
	"io"
	"net/http"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// Credential is what a guard has admitted a request with.
type Credential interface {
	// Follow is called once the request is known to be a stream. It tells s when to end.
	Follow(s *Stream)
}

// Watch is the response writer of a request that may turn out to be a stream. It costs other requests nothing but
// itself, so a [Credential] should embed it, to be allocated together. The zero value is ready for Begin or Serve.
type Watch struct {
	httpwriter.Interceptor
	request    *http.Request
	credential Credential
	stream     *Stream // nil as long as nothing suggests one
}

// Serve passes a request to next, and ends it with its credential if it is a stream. For a copy that only stands for
// a request, it defers that to the request itself.
func (w *Watch) Serve(rw http.ResponseWriter, r *http.Request, next caddyhttp.Handler, c Credential) error {
	deferred := request.StateOf(r).DeferredWatches()
	if deferred == nil {
		return w.serve(rw, r, next, c)
	}

	deferred.Add(func(rw http.ResponseWriter, original *http.Request, next caddyhttp.Handler) error {
		return w.serve(rw, original, next, c)
	})
	return next.ServeHTTP(rw, r)
}

func (w *Watch) serve(rw http.ResponseWriter, r *http.Request, next caddyhttp.Handler, c Credential) (err error) {
	r = w.Begin(rw, r, c)
	defer w.Finish(&err)
	return next.ServeHTTP(w, r)
}

// Begin starts to watch a request. The caller must serve the returned request with w as its writer, and defer Finish.
func (w *Watch) Begin(rw http.ResponseWriter, r *http.Request, c Credential) *http.Request {
	w.ResponseWriter = rw
	w.HeaderHook = w
	w.request = r
	w.credential = c

	isStream := opensStream(r)
	if !isStream && !mayOpenStream(r) {
		return r
	}

	ctx, cancel := context.WithCancelCause(r.Context())
	w.stream = &Stream{
		ctx:             ctx,
		cancel:          cancel,
		body:            BodyToInterrupt(r),
		hasHookDeadline: request.StateOf(r).HookDeadlineFlag(),
	}
	if isStream {
		w.follow()
	}
	return r.WithContext(ctx)
}

// Finish ends the watch. If the watch has ended the stream, it records why, and replaces the handlers' error in *err.
// It must be deferred, because a proxy aborts a response by panicking.
func (w *Watch) Finish(err *error) {
	if w.stream == nil {
		return
	}

	w.stream.finish()
	if reason := w.stream.reason.Load(); reason != nil {
		request.StateOf(w.request).Reason = (*reason).Error()
		if *err != nil { // the handlers have failed because of the cancellation
			*err = caddyhttp.Error(http.StatusUnauthorized, *reason)
		}
	}
}

// BeforeHeader is the hook of the [httpwriter.Interceptor].
func (w *Watch) BeforeHeader(status int) {
	isEndless := status == http.StatusOK && hasEndlessType(w.Header())
	if !isEndless && status != http.StatusSwitchingProtocols {
		return
	}

	if w.stream == nil {
		w.stream = &Stream{ctx: w.request.Context(), response: w.ResponseWriter}
	}
	if isEndless {
		w.Body = gate{stream: w.stream, next: w.ResponseWriter}
	}
	w.follow()
}

// WriteHeader implements [http.ResponseWriter]. Handlers write 499 for any canceled request, although this client has
// not left.
func (w *Watch) WriteHeader(status int) {
	if status == httpmsg.StatusClientClosed && w.stream != nil && w.stream.reason.Load() != nil {
		status = http.StatusUnauthorized
	}
	w.Interceptor.WriteHeader(status)
}

func (w *Watch) follow() {
	if c := w.credential; c != nil {
		w.credential = nil // both the request and its response may show a stream
		c.Follow(w.stream)
	}
}

// gate fails the writes to a stream that has ended, because not every handler heeds a cancellation.
type gate struct {
	stream *Stream
	next   io.Writer
}

func (g gate) Write(p []byte) (int, error) {
	if g.stream.reason.Load() != nil {
		return 0, request.ErrAccessEnded
	}
	return g.next.Write(p)
}
