package cache

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
)

// insideFetchKey is the context key that marks a request which a cache has forwarded, so that the request does not wait
// for itself if it reaches that cache again. The key with a nil Cache marks a background revalidation, which skips all
// later caches because their copies may be just as stale.
type insideFetchKey struct{ *Cache }

// ServeHTTP implements [caddyhttp.MiddlewareHandler]. GET and HEAD may be served from the cache, PURGE removes
// responses, and unsafe methods invalidate their URL. Other requests pass through.
func (c *Cache) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	ctx := r.Context()
	// The request comes from this cache's own fetch, or from a revalidation.
	if ctx.Value(insideFetchKey{c}) != nil || ctx.Value(insideFetchKey{}) != nil {
		return next.ServeHTTP(w, r)
	}

	state := request.StateOf(r)
	if state.Field(logField) == "" { // a request counts once, however many caches it passes
		defer func() { state.Stats.Count(requestsCounter, state.Field(logField)) }()
	}
	state.SetField(logField, cacheBypass) // overwritten if the cache handles the request

	// If earlier directives of the site have looked at who the client is, the response may be personal.
	if c.placeInSite != nil && c.placeInSite().MayHaveExaminedClient(r) {
		state.Script.ClientExamined = true
	}

	// A request with a canary's token neither gets the live version's response, nor leaves its own for other clients.
	if c.routingTable != nil {
		request.TakeCanaryToken(r, c.routingTable())
	}

	key := keyOf(r, state)
	switch r.Method {
	case http.MethodGet, http.MethodHead:
		if c.bypassed || state.HasCanaryToken() || needsUpstream(r) || c.hitWouldSkipSiteRule(r) {
			return next.ServeHTTP(w, r)
		}
		return c.serveSafe(w, r, next, state, key)
	case http.MethodOptions, http.MethodTrace, http.MethodConnect:
		return next.ServeHTTP(w, r)
	case methodPurge:
		if c.purgeRanges != nil {
			return c.servePurge(w, r, key)
		}
		return next.ServeHTTP(w, r)
	default:
		return c.serveUnsafe(w, r, next, key)
	}
}

// needsUpstream reports whether a GET or HEAD request has something that only the upstream can evaluate: an upgrade, a
// precondition for the origin server (RFC 9111, section 4.3.2) or a body. An unknown length indicates a body only
// before HTTP/3, where any request may have an unknown length.
func needsUpstream(r *http.Request) bool {
	hasPrecondition := r.Header["If-Match"] != nil || r.Header["If-Unmodified-Since"] != nil
	hasBody := r.ContentLength > 0 || (r.ContentLength < 0 && r.ProtoMajor < 3)
	return r.Header["Upgrade"] != nil || hasPrecondition || hasBody
}

// serveSafe responds to a GET or HEAD request: from the cache, with the response of a concurrent request, or by
// forwarding it.
func (c *Cache) serveSafe(
	w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, state *request.State, key cacheKey,
) error {
	now := clock.Now()
	earlierHeader := w.Header() // the response headers that earlier steps have set
	// Prefer a response that all authenticated users share, if there is one.
	if sharedKey, ok := c.allUsersKey(key); ok && c.store.find(sharedKey).match(r.Header, earlierHeader) != nil {
		key = sharedKey
	}
	stored := c.store.find(key)
	cached := stored.match(r.Header, earlierHeader) // the stored response that fits this request, or nil

	// Unless a fresh response is there for everyone, prefer one that was fetched with the request's own credentials.
	var credentialsHash uint64
	if cached == nil || !cached.isFresh(now) {
		credentialsHash = request.CredentialsHash(r.Header)
	}
	if credentialsHash != 0 {
		personalKey := key.withCredentials(credentialsHash)
		personal := c.store.find(personalKey)
		if e := personal.match(r.Header, earlierHeader); e != nil {
			key = personalKey
			stored = personal
			cached = e
		}
	}

	if cached != nil && !cached.satisfiesRange(r.Header["Range"]) {
		return next.ServeHTTP(w, r)
	}
	if cached != nil && cached.isFresh(now) {
		state.SetTimeSaved(cached.timeToHeader)
		return serveEntry(state, cached, w, r, now, cacheHit)
	}
	if cached != nil && cached.usableWithin(now, cached.staleWhileRevalidate) {
		c.revalidateInBackground(r, earlierHeader, next, key, cached)
		state.SetTimeSaved(cached.timeToHeader)
		return serveEntry(state, cached, w, r, now, cacheStale)
	}

	miss := fetch{
		cache:      c,
		key:        key,
		staleEntry: cached,
		state:      state,
		fwdReason:  forwardReason(stored, cached),
		subject:    request.IdentityOf(r).Subject,

		credentialsHash: credentialsHash,
	}
	if stored != nil && now.Before(stored.noCollapseUntil) {
		miss.endsWithClient = c.MaxWait > 0 // the URL may be a feed; see fetch.runBesideFeed
		return miss.run(w, r, next)
	}
	if isUncollapsible(r, cached) {
		return miss.run(w, r, next)
	}
	return miss.runCollapsed(w, r, next, stored, earlierHeader, now)
}

// forwardReason returns the parameter fwd of Cache-Status (RFC 9211) for a request that the cache cannot serve. stored
// has the responses for its URL, and cached is the one that fits it. Both may be nil.
func forwardReason(stored *variants, cached *entry) string {
	switch {
	case cached != nil:
		return "stale"
	case stored != nil && len(stored.entries) > 0:
		return "vary-miss"
	}
	return "uri-miss"
}

// isUncollapsible reports whether the response to a request is unlikely to serve other clients, so that they should not
// wait for it.
func isUncollapsible(r *http.Request, staleEntry *entry) bool {
	if r.Method != http.MethodGet || hasAuthorization(r, request.StateOf(r)) || r.Header["Range"] != nil {
		return true
	}
	// Unless the cache replaces the client's validators with its own, the response may be a 304 for this client alone.
	return isConditional(r.Header) && (staleEntry == nil || !staleEntry.hasValidator())
}

// Results, for logs and metrics.
const (
	cacheHit   = "hit"
	cacheStale = "stale" // served after its expiry
	cacheMiss  = "miss"
	// cacheBypass is for requests that only the upstream can serve, for caches before a guard, and for responses that
	// may belong to a user whom the cache does not know.
	cacheBypass = "bypass"
)

// serveEntry responds from the cache, and records the result for logs and metrics.
func serveEntry(
	state *request.State, e *entry, w http.ResponseWriter, r *http.Request, now time.Time, result string,
) error {
	state.SetField(logField, result)
	ttl := (e.lifetime - now.Sub(e.generatedAt)) / time.Second
	return e.serve(w, r, now, "dgate; hit; ttl="+strconv.FormatInt(int64(ttl), 10))
}

// revalidateInBackground refreshes a stale entry in the background, unless another request is already fetching it.
func (c *Cache) revalidateInBackground(
	r *http.Request, earlierHeader http.Header, next caddyhttp.Handler, key cacheKey, staleEntry *entry,
) {
	// What an anonymous client has fetched is refreshed without credentials. With them, the response could not take its
	// place.
	var credentialsHash uint64
	if !staleEntry.fetchedAnonymously {
		credentialsHash = request.CredentialsHash(r.Header)
	}

	patience := c.firstPatience()
	flight, isLeader := c.store.joinOrStartFlight(key, c.store.find(key), r.Header, credentialsHash, patience)
	if !isLeader {
		return
	}

	// Make an unconditional GET for the whole body that is independent of the client.
	w := request.DiscardWriter()
	maps.Copy(w.Header(), earlierHeader.Clone())
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), revalidateTimeout)
	revalidation := request.Detach(context.WithValue(ctx, insideFetchKey{}, true), r, w)
	for _, name := range [...]string{"Range", "If-Range", validatorHeaders[0], validatorHeaders[1]} {
		delete(revalidation.Header, name)
	}
	if staleEntry.fetchedAnonymously {
		maps.DeleteFunc(revalidation.Header, func(name string, _ []string) bool {
			return request.MayCarryCredential(name)
		})
	}
	revalidation.Method = http.MethodGet
	revalidation.Body = http.NoBody
	revalidation.ContentLength = 0
	request.StateOf(revalidation).MarkAsRefresh()

	refresh := fetch{
		cache:      c,
		key:        key,
		staleEntry: staleEntry,
		flight:     flight,
		state:      request.StateOf(revalidation),
		fwdReason:  "stale",
		subject:    request.IdentityOf(r).Subject,

		credentialsHash: credentialsHash,
	}
	eventSubject := request.SubjectOf(r.Context(), "cache revalidation", request.StateOf(r).Route)

	go func() {
		defer cancel()
		defer func() {
			//nolint:errorlint // as net/http compares it
			if problem := recover(); problem != nil && problem != http.ErrAbortHandler {
				c.logger.Error("background revalidation panicked", zap.Any("panic", problem), zap.Stack("stack"))
			}
		}()

		// Clients get an error only once the entry is too old. Until then, the event that is recorded here is the only
		// sign of a failure.
		nextWithEvent := caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
			err := next.ServeHTTP(w, r)
			c.events.RecordAttempt(ctx, eventSubject, revalidationProblem(refresh.status, err))
			return err
		})
		_ = refresh.run(w, revalidation, nextWithEvent)
	}()
}

// revalidationProblem describes a failed revalidation, or returns nil. status is 0 if there was no response. It omits
// the message of err, which may be an exception with data of the request.
func revalidationProblem(status int, err error) error {
	if status == 0 && err != nil {
		status = request.StatusOf(err)
	}
	if status < http.StatusInternalServerError {
		return nil
	}
	return fmt.Errorf("the request ended with %d", status)
}
