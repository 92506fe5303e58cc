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

	// maxSilence is how long a fetch without a client may be silent while new requests still wait for it.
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
	// The leader's response may turn out not to fit this request, because it is personal or by its Vary header. The
	// second round then joins the requests that have the same credentials, and the same values of the varying headers.
	for range 2 {
		patience := f.cache.firstPatience()
		flight, isLeader := f.cache.store.joinOrStartFlight(f.key, stored, r.Header, f.credentialsHash, patience)
		if isLeader {
			return f.lead(w, r, next, flight, earlierHeader, now)
		}

		switch f.await(r, flight) {
		case clientLeft:
			return caddyhttp.Error(statusClientLeft, context.Cause(r.Context()))
		case endless:
			return f.runBesideFeed(w, r, next, flight)
		case overdue:
			return f.lead(w, r, next, flight, earlierHeader, clock.Now())
		case ended:
		}

		e, result := flight.outcomeFor(f)
		if e == nil && !flight.excludes(f) { // nothing to share, so each request is forwarded
			break
		}
		if e != nil && e.matches(r.Header, earlierHeader) {
			return serveEntry(f.state, e, w, r, clock.Now(), result)
		}
		stored = f.cache.store.find(f.key)
	}
	return f.run(w, r, next)
}

// lead forwards the request as a fetch of the flight.
func (f *fetch) lead(
	w http.ResponseWriter, r *http.Request, next caddyhttp.Handler,
	flight *flight, earlierHeader http.Header, now time.Time,
) error {
	// Another flight may have stored the entry since the caller's lookup.
	if e, personal := f.findFresh(r.Header, earlierHeader, now); e != nil {
		if personal {
			flight.turnPersonal(f)
		}
		flight.complete(f, e, cacheHit)
		return serveEntry(f.state, e, w, r, now, cacheHit)
	}

	f.flight = flight
	return f.run(w, r, next)
}

// waitResult says why a request has stopped waiting for a flight.
type waitResult int

const (
	ended   waitResult = iota // the flight has completed, or is not for the request's credentials
	overdue                   // it has made no progress for as long as its patience, and this request must fetch
	endless                   // its body has outlasted max_wait, and looks like a feed
	clientLeft
)

// await waits for a flight that the request has joined.
func (f *fetch) await(r *http.Request, joined *flight) waitResult {
	joined.reportOnce.Do(func() { f.reportIfSlow(r, joined) })
	maxWait := time.Duration(f.cache.MaxWait)
	joinedAt := time.Now()

	for {
		pace := joined.currentPace()
		pause := pace.patienceLeft()
		if maxWait > 0 {
			// A body that goes on is a feed. So is one that falls silent although it was fetched again.
			isFeed := pace.hasProgress && (pause > 0 || pace.patience > maxWait)
			waited := min(time.Since(joinedAt), time.Since(pace.lastFetch))
			if waited < maxWait {
				pause = min(pause, maxWait-waited)
			} else if isFeed {
				return endless
			}
		}

		if pause <= 0 {
			mustFetch := joined.claimNextFetch()
			if mustFetch {
				return overdue
			}
		}

		if f.sleepUntilEnd(r, joined, pause) {
			return ended
		}
		if r.Context().Err() != nil {
			return clientLeft
		}
	}
}

// sleepUntilEnd waits until the flight has completed or excludes the request, and reports whether it has. It waits at
// most for limit, and only while the client is there.
func (f *fetch) sleepUntilEnd(r *http.Request, joined *flight, limit time.Duration) bool {
	timeout := time.After(limit)
	turnedPersonal := joined.personal

	for !hasFired(joined.done) && !joined.excludes(f) {
		select {
		case <-joined.done:
		case <-turnedPersonal:
			turnedPersonal = nil // the response may be for this request, which then waits on
		case <-r.Context().Done():
			return false
		case <-timeout:
			return false
		}
	}
	return true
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

// runBesideFeed serves a request that has waited in vain for the end of a body, and spares later requests the same
// wait. A new flight would be in vain too, and each client that left would leave a fetch behind.
func (f *fetch) runBesideFeed(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, feed *flight) error {
	now := clock.Now()
	feed.close()

	// Another request may have given up earlier, and fetched the response.
	if e, _ := f.findFresh(r.Header, w.Header(), now); e != nil {
		return serveEntry(f.state, e, w, r, now, cacheHit)
	}

	f.cache.store.pauseCollapsing(f.key, now)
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
	if f.cache.MaxWait > 0 {
		limit = min(limit, time.Duration(f.cache.MaxWait))
	}

	go func() {
		select {
		case <-joined.done:
		case <-time.After(limit):
			events.Warn(ctx, subject, "requests have waited long for another's response", url)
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

	var isServed <-chan struct{}
	if f.flight != nil {
		f.flight.closeAfterSilence()
		isServed = f.flight.shared
	}

	select {
	case <-f.forwardedCtx.Done():
	case <-isServed: // by this fetch, which has then ended, or by another one
		f.cancel()
	case <-time.After(maxUnattended):
		f.cancel()
	}
}

// closeAfterSilence closes the flight once its response has been silent for maxSilence. It returns
// when the flight is closed, for this or any other reason.
func (f *flight) closeAfterSilence() {
	for f.currentPace().silence() < maxSilence {
		select {
		case <-f.closed:
			return
		case <-time.After(maxSilence - f.currentPace().silence()):
		}
	}
	f.close()
}
