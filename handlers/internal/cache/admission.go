package cache

import (
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
)

// isServerError reports whether stale-if-error applies to a status.
func isServerError(status int) bool {
	switch status {
	case http.StatusInternalServerError, http.StatusBadGateway, http.StatusServiceUnavailable,
		http.StatusGatewayTimeout:
		return true
	}
	return false
}

// mayServeStale reports whether the stale entry may replace a response with this status (stale-if-error).
func (f *fetch) mayServeStale(status int, now time.Time) bool {
	return f.staleEntry != nil && isServerError(status) && !f.isClientSpecific() &&
		f.staleEntry.usableWithin(now, f.staleEntry.staleIfError)
}

// isClientSpecific reports whether the response depends on a decision that was made behind the cache, and that a hit
// would skip: an access check or a hook has looked at the client, the request has been assigned to a canary (a change
// that only a share of the traffic gets), or a step has identified its user.
func (f *fetch) isClientSpecific() bool {
	// Code that examines the client raises this count.
	examinedClient := f.state.UncacheableCount() != f.uncacheableCountBefore
	enteredCanary := f.state.InCanary && f.key.canary == ""
	return examinedClient || enteredCanary || request.IdentityOf(f.r).Subject != f.subject
}

// newEntryIfStorable returns a cache entry for the response, or nil if the response must not be stored. It checks what
// has happened to this particular request, and leaves the caching rules of HTTP to [Cache.newEntry].
func (f *fetch) newEntryIfStorable(now time.Time) *entry {
	hadBody := f.requestBody != nil && f.requestBody.hasContent.Load()
	if f.r.Method != http.MethodGet || f.isClientSpecific() || hadBody {
		return nil
	}

	// An error response to a range or conditional request may not apply to other requests.
	if f.status >= http.StatusBadRequest && (f.requestHeader["Range"] != nil || isConditional(f.requestHeader)) {
		return nil
	}
	length, err := strconv.ParseInt(f.header.Get("Content-Length"), 10, 64)
	if err == nil && length > int64(f.cache.MaxBody) {
		return nil
	}

	e := f.cache.newEntry(f.requestHeader, f.status, f.header.editsSinceCache(), f.requestTime, now)
	if e == nil || f.variesByLaterHeader(e) {
		return nil
	}
	if !f.isSafeForKeyUsers(e) {
		f.state.SetField(logField, cacheBypass)
		return nil
	}

	e.timeToHeader = now.Sub(f.requestTime)
	// A key without a route means that the cache is a directive of a site, and may be in front of the gateway. The
	// entry then gets the flag that is set when the gateway's routes change.
	if f.key.route == "" {
		e.routesChanged = f.state.TableOutdated
	}
	return e
}

// isSafeForKeyUsers reports whether a response is right for all users whose requests have this cache key: it is public,
// or the key names one user. RFC 9111 would also share a response with must-revalidate, which applications send on
// personal pages.
func (f *fetch) isSafeForKeyUsers(e *entry) bool {
	if f.key.user.allUsers {
		return e.suitsAllUsers()
	}
	return e.sharedBetweenUsers || !f.key.user.mayBeSeveralUsers
}

// suitsAllUsers reports whether a response is public, and varies at most by content negotiation and CORS. Any other
// header in Vary may stand for the user without the cache seeing its value: guards remove credentials, and later steps
// set headers from claims.
func (e *entry) suitsAllUsers() bool {
	return e.sharedBetweenUsers && !slices.ContainsFunc(e.vary, func(name string) bool {
		forCORS := name == "Origin" || strings.HasPrefix(name, "Access-Control-Request-")
		return !forCORS && !strings.HasPrefix(name, "Accept")
	})
}

// variesByLaterHeader reports whether Vary names a request header that a later step has set. If a step sets X-Country
// and the upstream varies by it, a lookup cannot choose among the stored responses, because it runs before that step.
// Accept-Encoding is exempt, because steps derive it only from the client's value.
func (f *fetch) variesByLaterHeader(e *entry) bool {
	return slices.ContainsFunc(e.vary, func(name string) bool {
		return name != acceptEncoding && f.r.Header[name] != nil &&
			!slices.Equal(f.r.Header[name], f.requestHeader[name])
	})
}

// removeSuperseded removes the entries that a new response with this status shows to be outdated, so that they are no
// longer served stale. A 404 or 410 in place of a success removes the URL for all routes and users. A 5xx, or a status
// such as 429, says nothing about the resource and removes nothing.
func (f *fetch) removeSuperseded(status int) {
	switch {
	case f.staleEntry == nil || status >= 500 || isRequestSpecificStatus(status):
		// Nothing is known to be outdated.
	case (status == http.StatusNotFound || status == http.StatusGone) && f.staleEntry.status < 400:
		f.cache.store.removeURL(f.key.target)
	case f.r.Method == http.MethodHead && status == f.staleEntry.status && !f.validating:
		// The body may still be the same: the upstream was not asked whether it has changed.
	case f.entry == nil: // no new entry is being stored; if one is, the stale entry serves until that is complete
		f.discardStale()
	}
}

// discardStale removes the stale entry, and older ones that would take its place.
func (f *fetch) discardStale() {
	f.cache.store.removeEntries(f.key, func(e *entry) bool {
		return e == f.staleEntry ||
			(!e.generatedAt.After(f.staleEntry.generatedAt) && e.matches(f.requestHeader, f.header.earlier))
	})
}

// bodyProbe records whether a request body has content, on which the response may depend.
type bodyProbe struct {
	io.ReadCloser
	hasContent atomic.Bool
}

// Read implements [io.Reader].
func (p *bodyProbe) Read(data []byte) (int, error) {
	n, err := p.ReadCloser.Read(data)
	if n > 0 {
		p.hasContent.Store(true)
	}
	return n, err
}
