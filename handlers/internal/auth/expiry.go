package auth

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// errExpired is the cause with which a stream is canceled.
var errExpired = fmt.Errorf("the credentials of the stream have expired: %w", request.ErrAccessEnded)

// serveUntilExpClaim is [serveUntilExpiry] for the time in the claim exp, plus leeway. Without that claim, nothing
// expires.
func serveUntilExpClaim(
	w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, claims identity.Claims, leeway time.Duration,
) error {
	if claims["exp"] == nil {
		return next.ServeHTTP(w, r)
	}

	expiry, ok := expiryOf(claims)
	if !ok {
		err := errors.New("close_on_expiry needs the claim exp as a number of seconds since 1970")
		return caddyhttp.Error(http.StatusInternalServerError, err)
	}
	return serveUntilExpiry(w, r, next, expiry.Add(leeway))
}

// expiryOf returns the time in the claim exp, and reports whether that is a number.
func expiryOf(claims identity.Claims) (time.Time, bool) {
	const maxSeconds = 1 << 40 // prevents an overflow
	seconds, err := strconv.ParseFloat(claims.Text("exp"), 64)
	return time.UnixMilli(int64(min(seconds, maxSeconds) * 1000)), err == nil
}

// serveUntilExpiry passes a request to next. If it turns out to be a WebSocket, an event stream or a gRPC call, it is
// canceled at expiry.
func serveUntilExpiry(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, expiry time.Time) (err error) {
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)

	writer := &expiryWriter{ctx: ctx, cancel: cancel, body: bodyToInterrupt(r), expiry: expiry}
	writer.ResponseWriter = w
	writer.HeaderHook = writer
	if opensStream(r) {
		writer.startTimer()
	}

	// This is deferred because a proxy aborts a response by panicking.
	defer func() {
		if writer.timer != nil {
			writer.timer.Stop()
		}
		if !writer.hasExpired() {
			return
		}

		request.StateOf(r).Reason = errExpired.Error()
		if err != nil { // the handlers have failed because of the cancellation
			err = caddyhttp.Error(http.StatusUnauthorized, errors.New("the credentials have expired"))
		}
	}()
	return next.ServeHTTP(writer, r.WithContext(ctx))
}

// opensStream reports whether a request is an upgrade or a gRPC call. Some clients offer h2c with every request.
func opensStream(r *http.Request) bool {
	upgrade := r.Header.Get("Upgrade")
	return (upgrade != "" && upgrade != "h2c") || httpmsg.IsWebSocketConnect(r) || hasType(r.Header, "application/grpc")
}

// bodyToInterrupt returns what to close after canceling a request. Go's HTTP/2 transport does not notice a cancellation
// while it waits for more of the request body, so the quiet client of a bidirectional stream would keep receiving.
func bodyToInterrupt(r *http.Request) io.Closer {
	// In HTTP/1, Close would wait for the pending read. A tunnel closes itself, perhaps after a close frame.
	if r.ProtoMajor < 2 || r.Method == http.MethodConnect || r.Body == nil {
		return http.NoBody
	}
	return r.Body
}

// hasType reports whether Content-Type begins with a lower-case prefix.
func hasType(header http.Header, prefix string) bool {
	return strings.HasPrefix(strings.ToLower(header.Get("Content-Type")), prefix)
}

// expiryWriter watches for a response that begins a stream.
type expiryWriter struct {
	httpwriter.Interceptor
	ctx    context.Context
	cancel context.CancelCauseFunc
	body   io.Closer // see bodyToInterrupt
	expiry time.Time
	timer  *time.Timer // nil until the request is known to be a stream
}

// BeforeHeader is the hook of the [httpwriter.Interceptor].
func (w *expiryWriter) BeforeHeader(status int) {
	if status == http.StatusSwitchingProtocols || hasType(w.Header(), "text/event-stream") {
		w.startTimer()
	}
}

// WriteHeader implements [http.ResponseWriter]. Handlers write 499 for any canceled request, although this client has
// not left.
func (w *expiryWriter) WriteHeader(status int) {
	if status == httpmsg.StatusClientClosed && w.hasExpired() {
		status = http.StatusUnauthorized
	}
	w.Interceptor.WriteHeader(status)
}

func (w *expiryWriter) startTimer() {
	if w.timer == nil {
		w.timer = time.AfterFunc(w.expiry.Sub(clock.Now()), w.expire)
	}
}

func (w *expiryWriter) expire() {
	w.cancel(errExpired)
	_ = w.body.Close() // the request has failed already
}

func (w *expiryWriter) hasExpired() bool { return errors.Is(context.Cause(w.ctx), errExpired) }
