package auth

import (
	"context"
	"io"
	"math"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/internal/streamwatch"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// recheckInterval is how often the key of an open request is looked up again.
const recheckInterval = 2 * time.Second

// keyWatch cancels a request when its key is no longer accepted: deleted, expired, or its consumer has lost the
// required plan or tag. Most requests end before the first check, and their watch is reused.
type keyWatch struct {
	timer  *time.Timer
	fired  atomic.Bool // whether the timer has run; such a watch is not reused
	ctx    context.Context
	cancel context.CancelCauseFunc
	body   io.Closer // see [streamwatch.BodyToInterrupt]
	writer *revocationWriter
	watchedKey
}

// watchedKey is the key with which a request was admitted.
type watchedKey struct {
	namespace, key, consumer string

	latest *request.LiveConsumer // for message hooks; nil unless the request may become a WebSocket
}

// serveUntilRevoked passes a request to next, and cancels it if its key stops being accepted. consumer is the name of
// the key's owner. For a copy that only stands for a request, it defers that to the request itself.
func (k *KeyAuth) serveUntilRevoked(
	w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, key, consumer string,
) error {
	state := request.StateOf(r)
	watched := watchedKey{namespace: k.keyNamespace(r), key: key, consumer: consumer}
	if deferred := state.DeferredWatches(); deferred != nil {
		deferred.Add(k.watchOf(watched))
		return next.ServeHTTP(w, r)
	}

	if r.Header["Upgrade"] != nil || httpmsg.IsWebSocketConnect(r) {
		watched.latest = state.TrackConsumer()
	}
	return k.serveWatched(w, r, next, watched)
}

// watchOf returns serveWatched for a key, to be called with another request.
func (k *KeyAuth) watchOf(watched watchedKey) request.Watch {
	return func(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
		return k.serveWatched(w, r, next, watched)
	}
}

// serveWatched passes a request to next, and cancels it once the key is no longer accepted.
func (k *KeyAuth) serveWatched(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, key watchedKey) error {
	watch := k.keyWatches.Get().(*keyWatch)
	watch.watchedKey = key
	watch.ctx, watch.cancel = context.WithCancelCause(r.Context())
	watch.body = streamwatch.BodyToInterrupt(r)
	watch.writer = &revocationWriter{
		ResponseWriter: w,
		policy:         k,
	}
	watch.timer.Reset(recheckInterval)

	defer func() {
		watch.cancel(nil)
		// The watch can be reused only if the timer's function has never started.
		if watch.timer.Stop() && !watch.fired.Load() {
			*watch = keyWatch{timer: watch.timer}
			k.keyWatches.Put(watch)
		}
	}()

	err := next.ServeHTTP(watch.writer, r.WithContext(watch.ctx))
	if revoked := watch.writer.revocation.Load(); revoked != nil {
		request.StateOf(r).Reason = (*revoked).Error()
		// The handlers have failed because of the cancellation, so report its cause instead.
		if err != nil {
			return k.reject(w, *revoked)
		}
	}
	return err
}

// revocationWriter replaces the status 499 with 401 or 403 if the key was revoked. Handlers write 499 for any canceled
// request, because they assume that its client has left.
type revocationWriter struct {
	caddyhttp.ResponseWriterWrapper
	policy     *KeyAuth
	revocation atomic.Pointer[error]
}

// WriteHeader implements [http.ResponseWriter].
func (w *revocationWriter) WriteHeader(status int) {
	if revoked := w.revocation.Load(); revoked != nil && status == httpmsg.StatusClientClosed {
		status = request.StatusOf(w.policy.reject(w, *revoked))
	}
	w.ResponseWriter.WriteHeader(status)
}

// newKeyWatch returns a *keyWatch for the pool. Its timer does not fire until serveUntilRevoked resets it.
func (k *KeyAuth) newKeyWatch() any {
	watch := new(keyWatch)
	watch.timer = time.AfterFunc(math.MaxInt64, func() { k.recheckKey(watch) })
	return watch
}

// recheckKey looks the watched key up again, and either cancels the request or schedules the next check.
func (k *KeyAuth) recheckKey(watch *keyWatch) {
	watch.fired.Store(true)
	consumer, err := k.lookupConsumer(watch.ctx, watch.namespace, watch.key)
	if err == nil && consumer.Name != watch.consumer {
		err = resource.Errorf(resource.Unauthorized, "the key now belongs to another consumer")
	}

	switch {
	case watch.ctx.Err() != nil: // the request has ended
	case err != nil:
		watch.writer.revocation.Store(&err)
		watch.cancel(request.ErrAccessEnded)
		_ = watch.body.Close() // the request has failed already
	default:
		if watch.latest != nil {
			watch.latest.Store(consumer)
		}
		watch.timer.Reset(recheckInterval)
	}
}
