package cache

import (
	"context"
	"net/http"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
)

const (
	// longWait is how long requests wait for a flight before an event names its URL.
	longWait = 10 * time.Second

	// maxSilence is how long a body without a client may be silent while requests wait for it.
	maxSilence = time.Minute

	// maxUnattended is how long a fetch goes on once it has no client, and new requests no longer wait for it.
	maxUnattended = 15 * time.Minute
)

// runCollapsed is like [fetch.run], but collapses concurrent requests into a flight: the leader is forwarded, and the
// others wait for its response. stored is what the cache had for the key at the time now, and earlierHeader has the
// response headers of earlier steps.
func (f *fetch) runCollapsed(
	w http.ResponseWriter, r *http.Request, next caddyhttp.Handler,
	stored *variants, earlierHeader http.Header, now time.Time,
) error {
	store := f.cache.store

	var maxWaitPassed <-chan time.Time // for both rounds together
	if f.cache.MaxWait > 0 {
		maxWaitPassed = time.After(time.Duration(f.cache.MaxWait))
	}

	// The leader's response may turn out not to fit this request, because it is personal or by its Vary header. The
	// second round then joins the requests that have the same credentials, and the same values of the varying headers.
	for range 2 {
		flight, isLeader := store.joinOrStartFlight(f.key, stored, r.Header, f.credentialsHash)
		if isLeader {
			// Another flight may have stored the entry since the caller's lookup.
			if e, personal := f.findFresh(r.Header, earlierHeader, now); e != nil {
				if personal {
					flight.turnPersonal()
				}
				flight.complete(e, cacheHit)
				return serveEntry(f.state, e, w, r, now, cacheHit)
			}
			f.flight = flight
			return f.run(w, r, next)
		}

		flight.reportOnce.Do(func() { f.reportIfSlow(r, flight) })
		select {
		case <-flight.done:
		case <-flight.excludes(f.credentialsHash):
		case <-maxWaitPassed:
			return f.runAfterMaxWait(w, r, next, flight)
		case <-r.Context().Done():
			return caddyhttp.Error(statusClientLeft, context.Cause(r.Context()))
		}

		if flight.hasExcluded(f.credentialsHash) {
			stored = store.find(f.key)
			continue
		}
		if flight.entry == nil { // nothing to share, so each request is forwarded
			break
		}
		if flight.entry.matches(r.Header, earlierHeader) {
			return serveEntry(f.state, flight.entry, w, r, clock.Now(), flight.result)
		}
		stored = store.find(f.key)
	}
	return f.run(w, r, next)
}

// findFresh returns a fresh stored response for the request with the header h, or nil. personal reports that it is only
// for the request's credentials.
func (f *fetch) findFresh(h, earlierHeader http.Header, now time.Time) (_ *entry, personal bool) {
	for _, hash := range [...]uint64{0, f.credentialsHash} {
		if e := f.cache.store.find(f.key.withCredentials(hash)).match(h, earlierHeader); e != nil && e.isFresh(now) {
			return e, hash != 0
		}
	}
	return nil, false
}

// runAfterMaxWait serves a request that has waited in vain for a flight, and spares later requests the same wait.
func (f *fetch) runAfterMaxWait(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, overdue *flight) error {
	store := f.cache.store
	now := clock.Now()
	overdue.close()

	// Another request may have given up earlier, and fetched the response.
	if e, _ := f.findFresh(r.Header, w.Header(), now); e != nil {
		return serveEntry(f.state, e, w, r, now, cacheHit)
	}

	// The response may be an endless feed. A new flight would then be in vain too, and each client that left would
	// leave a fetch behind.
	if overdue.hasHeader() {
		store.pauseCollapsing(f.key, now)
	}
	f.endsWithClient = true
	return f.run(w, r, next)
}

// reportIfSlow records an event if the flight that r has just joined takes too long, whether or not r is still waiting
// by then. Clients may give up sooner, and be followed by others.
func (f *fetch) reportIfSlow(r *http.Request, joined *flight) {
	ctx := r.Context()
	events := f.cache.events
	subject := request.SubjectOf(ctx, "cache", f.state.Route)
	url := f.key.host + f.key.clientPath // without the query, which may hold a key

	limit := longWait
	message := "requests have waited long for another's response (limit that with max_wait)"
	if f.cache.MaxWait > 0 {
		limit = min(limit, time.Duration(f.cache.MaxWait))
		message = "requests have waited long for another's response, and go to the upstream after max_wait"
	}

	go func() {
		select {
		case <-joined.done:
		case <-time.After(limit):
			events.Warn(ctx, subject, message, url)
		}
	}()
}

// onClientGone is called on its own goroutine when the client is gone. It cancels the upstream request, unless the
// response is being stored or other requests wait for it. It then keeps that request from running forever.
func (f *fetch) onClientGone() {
	if !f.outlivesClient.Load() && (f.flight == nil || f.flight.waiting.Load() == 0) {
		f.cancel()
		return
	}

	if f.flight != nil {
		f.flight.releaseWaitersAfterSilence()
	}

	select {
	case <-f.forwardedCtx.Done():
	case <-time.After(maxUnattended):
		f.cancel()
	}
}

// releaseWaitersAfterSilence releases the waiting requests once the body has been silent for maxSilence. It returns
// when the flight is closed, for this or any other reason.
func (f *flight) releaseWaitersAfterSilence() {
	for f.silence() < maxSilence {
		select {
		case <-f.closed:
			return
		case <-time.After(maxSilence - f.silence()):
		}
	}
	f.releaseWaiters()
}
