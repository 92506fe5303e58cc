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

// staleIfError reports whether the stale entry may replace a response with this status.
func (q *fetch) staleIfError(status int, now time.Time) bool {
	return q.old != nil && isServerError(status) && !q.guarded() && q.old.usable(now, q.old.ifError)
}

// guarded reports whether the response depends on a decision that was made behind the cache, and that a hit would skip:
// a guard or a hook has looked at the client, a canary has taken the request, or a step has identified its user.
func (q *fetch) guarded() bool {
	passedGuard := q.state.Personal() != q.personal
	enteredCanary := q.state.InCanary && q.key.canary == ""
	return passedGuard || enteredCanary || request.IdentityOf(q.r).Subject != q.subject
}

// newEntry returns an entry for the response, or nil if it cannot be stored. It checks what has happened to this
// request, and leaves the rules of HTTP to [Cache.newEntry].
func (q *fetch) newEntry(now time.Time) *entry {
	hadBody := q.content != nil && q.content.found.Load()
	if q.r.Method != http.MethodGet || q.guarded() || hadBody {
		return nil
	}
	if q.status >= 400 && (q.sent["Range"] != nil || conditional(q.sent)) { // the error may be about these headers
		return nil
	}
	if length, err := strconv.ParseInt(q.header.Get("Content-Length"), 10, 64); err == nil &&
		length > int64(q.cache.MaxBody) {
		return nil
	}
	e := q.cache.newEntry(q.sent, q.status, q.header.edits(), q.asked, now)
	if e == nil || q.variesUnseen(e) {
		return nil
	}
	if !q.mayStore(e) {
		q.state.SetField(logField, cacheBypass)
		return nil
	}
	e.fetchTime = now.Sub(q.asked)
	if q.key.route == "" {
		e.outdated = q.state.Outdated
	}
	return e
}

// mayStore reports whether a response is public or its key names its user. RFC 9111 would also share one with
// must-revalidate, which applications send on personal pages.
func (q *fetch) mayStore(e *entry) bool {
	if q.key.user.common {
		return e.suitsAllUsers()
	}
	return e.public || !q.key.user.shared
}

// suitsAllUsers reports whether a response is public, and varies at most by content negotiation and CORS. Any other
// header in Vary may stand for the user without the cache seeing its value: guards remove credentials, and later steps
// set headers from claims.
func (e *entry) suitsAllUsers() bool {
	return e.public && !slices.ContainsFunc(e.vary, func(name string) bool {
		forCORS := name == "Origin" || strings.HasPrefix(name, "Access-Control-Request-")
		return !forCORS && !strings.HasPrefix(name, "Accept")
	})
}

// variesUnseen reports whether Vary names a request header that a later step has set. If a step sets X-Country and the
// upstream varies by it, a lookup cannot choose the variant, because it runs before that step. Accept-Encoding is
// exempt, because steps derive it only from the client's value.
func (q *fetch) variesUnseen(e *entry) bool {
	return slices.ContainsFunc(e.vary, func(name string) bool {
		return name != acceptEncoding && q.r.Header[name] != nil && !slices.Equal(q.r.Header[name], q.sent[name])
	})
}

// supersede removes the entries that a new response with this status shows to be outdated, so that they are no longer
// served stale. A 404 or 410 in place of a success removes the URL for all routes and users. A 5xx, or a status such as
// 429, says nothing about the resource and removes nothing.
func (q *fetch) supersede(status int) {
	switch {
	case q.old == nil || status >= 500 || forOneRequest(status):
	case (status == http.StatusNotFound || status == http.StatusGone) && q.old.status < 400:
		q.cache.store.remove(q.key.target)
	case q.r.Method == http.MethodHead && status == q.old.status && !q.validating: // the body may be the same
	case q.entry == nil: // otherwise the stale entry serves until the new one is complete
		q.discardOld()
	}
}

// discardOld removes the stale entry, and older ones that would take its place.
func (q *fetch) discardOld() {
	q.cache.store.discard(q.key, func(e *entry) bool {
		return e == q.old || (!e.generated.After(q.old.generated) && e.fits(q.sent, q.header.earlier))
	})
}

// probe notes whether a request body has content, on which the response may depend.
type probe struct {
	io.ReadCloser
	found atomic.Bool
}

// Read implements [io.Reader].
func (p *probe) Read(data []byte) (int, error) {
	n, err := p.ReadCloser.Read(data)
	if n > 0 {
		p.found.Store(true)
	}
	return n, err
}
