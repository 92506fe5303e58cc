package idempotency

import (
	"context"
	"net/http"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/store/outcomes"
	"github.com/dgate-io/caddy-dgate/internal/web/effects"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// maxTimeWithoutClient bounds an exchange whose client has left, for a service without timeouts or a quiet stream.
const maxTimeWithoutClient = 5 * time.Minute

// serveFirst forwards the request that has claimed its key, and then completes or releases the claim.
func serveFirst(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, claim *outcomes.Claim) error {
	clientCtx := r.Context()
	ctx, cancel := context.WithCancel(context.WithoutCancel(clientCtx))
	defer cancel()
	ctx, log := effects.WithLog(ctx)

	rec := newRecorder(clientCtx, w)
	stopWatching := context.AfterFunc(clientCtx, func() {
		select {
		case <-ctx.Done():
		case <-rec.overflowed: // nothing more can be stored
		case <-time.After(maxTimeWithoutClient):
		}
		cancel()
	})
	defer stopWatching()

	// Any client can read a response that is not compressed. The site's encode directive still compresses it.
	defer replaceHeader(r.Header, "Accept-Encoding", "identity")()

	err := func() (err error) {
		hasReturned := false // a response that breaks off panics
		defer func() { settle(claim, log, rec, hasReturned && err == nil) }()

		err = next.ServeHTTP(rec, r.WithContext(ctx))
		hasReturned = true
		return err
	}()

	rec.sendRest()
	switch {
	case err != nil || !rec.hasDropped:
		return err
	case rec.hasSentHeader:
		panic(http.ErrAbortHandler) // or a client that is still there would take a part for the whole response
	}
	return &httpmsg.StatusError{Status: httpmsg.StatusClientClosed, Err: context.Cause(clientCtx)}
}

// settle ends the claim of a request. isComplete says whether it has ended with a whole response.
func settle(claim *outcomes.Claim, log *effects.Log, rec *recorder, isComplete bool) {
	// A module can succeed without calling anything, and must not give the repetition another result. A redirect
	// is no success: the client follows it with the same key.
	isServedLocally := !log.IsProxied() && isComplete && rec.finalStatus() < http.StatusMultipleChoices

	switch {
	case !log.MayBeExecuted() && !isServedLocally:
		claim.Release()
	case log.HasLostResponse():
		claim.Complete(nil) // whatever an errorHandler has made of it
	case isComplete || rec.isTooLarge:
		claim.Complete(rec.response())
	default:
		claim.Complete(nil)
	}
}

// replaceHeader sets a header, and returns a function that undoes that.
func replaceHeader(header http.Header, name, value string) (restore func()) {
	before, existed := header[name]
	header[name] = []string{value}
	return func() {
		if existed {
			header[name] = before
		} else {
			delete(header, name)
		}
	}
}
