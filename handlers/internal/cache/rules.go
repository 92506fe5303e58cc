package cache

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
)

// freshnessLifetime returns the freshness lifetime of a response (RFC 9111, section 4.2.1), and whether it is explicit.
// A response with several Expires headers has already expired.
func freshnessLifetime(cc cacheControl, expires []string, date time.Time) (span time.Duration, explicit bool) {
	for _, name := range [...]string{"s-maxage", "max-age"} {
		if span, ok := cc.duration(name); ok {
			return span, true
		}
	}

	switch len(expires) {
	case 0:
		return 0, false
	case 1:
		return max(0, parseHTTPDate(expires[0]).Sub(date)), true
	}
	return 0, true
}

// parseHTTPDate parses an HTTP date strictly. An invalid one is the zero time.
func parseHTTPDate(text string) time.Time {
	for _, layout := range [...]string{http.TimeFormat, time.RFC850, time.ANSIC} {
		date, err := time.Parse(layout, strings.ToUpper(text))
		if err == nil && strings.EqualFold(date.Format(layout), text) {
			return date
		}
	}
	return time.Time{}
}

// initialAge returns the corrected initial age of a response (RFC 9111, section 4.2.3).
func initialAge(h http.Header, date, requestTime, now time.Time) time.Duration {
	first, _, _ := strings.Cut(h.Get("Age"), ",")
	age, _ := parseSeconds(strings.TrimSpace(first))
	return max(now.Sub(date), age+now.Sub(requestTime), 0)
}

// ttlAppliesTo reports whether the option ttl applies to responses with a status.
func ttlAppliesTo(status int) bool {
	switch status {
	case http.StatusOK, http.StatusNonAuthoritativeInfo, http.StatusNoContent, http.StatusMultipleChoices,
		http.StatusMovedPermanently, http.StatusPermanentRedirect:
		return true
	}
	return false
}

// isRequestSpecificStatus reports whether a status is a response to headers that are not in the key, such as Range, or
// to the client's behavior. It says nothing about the resource.
func isRequestSpecificStatus(status int) bool {
	switch status {
	case http.StatusPartialContent, http.StatusIMUsed, http.StatusNotModified, http.StatusNotAcceptable,
		http.StatusProxyAuthRequired,
		http.StatusRequestTimeout, http.StatusLengthRequired, http.StatusPreconditionFailed,
		http.StatusRequestEntityTooLarge,
		http.StatusUnsupportedMediaType, http.StatusRequestedRangeNotSatisfiable, http.StatusExpectationFailed,
		http.StatusMisdirectedRequest,
		http.StatusTooEarly, http.StatusUpgradeRequired, http.StatusPreconditionRequired, http.StatusTooManyRequests,
		http.StatusRequestHeaderFieldsTooLarge, http.StatusNetworkAuthenticationRequired:
		return true
	}
	return false
}

// newEntry returns an entry without a body, or nil if the rules of HTTP do not allow storing the response. It works out
// how long the entry is fresh, and how long it may then be served stale. response has the headers that the upstream and
// the steps after the cache have added.
func (c *Cache) newEntry(
	requestHeader http.Header, status int, response headerEdits, requestTime, now time.Time,
) *entry {
	h := response.header

	// CDN-Cache-Control takes the place of Cache-Control and Expires.
	plainCacheControl := parseCacheControl(h["Cache-Control"])
	expires := h["Expires"]
	cc := plainCacheControl
	if cdnCacheControl := parseCDNCacheControl(h["Cdn-Cache-Control"]); cdnCacheControl != nil {
		cc = cdnCacheControl
		expires = nil
	}
	if cc.hasAny("must-understand") && http.StatusText(status) != "" {
		delete(cc, "no-store") // with must-understand, no-store is only for caches that do not know the status
	}

	if !isStorable(status, h, cc) {
		return nil
	}

	vary := parseHeaderNames(h["Vary"])
	if slices.Contains(vary, "*") {
		return nil
	}
	if len(h["Content-Encoding"]) > 0 && !slices.Contains(vary, acceptEncoding) {
		vary = append(vary, acceptEncoding) // many upstreams compress without saying so in Vary
	}

	e := &entry{
		status:              status,
		requestedAt:         requestTime,
		vary:                vary,
		varyValues:          headerValues(requestHeader, vary),
		allowsAuthorization: cc.hasAny("public", "must-revalidate", "s-maxage"),
		sharedBetweenUsers:  cc.hasAny("public", "s-maxage"),
	}
	e.ignoresCredentials = e.sharedBetweenUsers || plainCacheControl.hasAny("public", "s-maxage") || isStaticAsset(h)
	if len(requestHeader["Authorization"]) > 0 && !e.allowsAuthorization {
		return nil
	}

	date := parseHTTPDate(h.Get("Date"))
	if date.IsZero() {
		date = now
	}
	e.generatedAt = now.Add(-initialAge(h, date, requestTime, now))
	e.lifetime, e.explicitLifetime = freshnessLifetime(cc, expires, date)
	if cc.hasAny("no-cache") {
		e.lifetime = 0
		e.explicitLifetime = true
	}

	// Without an explicit lifetime, only the option ttl can provide one.
	if !e.explicitLifetime {
		ttlApplies := c.TTL != 0 && ttlAppliesTo(status) && len(requestHeader["Cookie"]) == 0
		if !ttlApplies || plainCacheControl.hasAny("no-store", "no-cache", "private") {
			return nil
		}
		e.generatedAt = now
		e.lifetime = time.Duration(c.TTL)
	}

	c.setStaleWindows(e, cc)
	e.headerEdits = response.withHeader(headerToStore(h, now))

	servesStale := e.staleWhileRevalidate != 0 || e.staleIfError != 0
	if !e.isFresh(now) && !e.hasValidator() && !servesStale {
		return nil // it would never be used
	}
	return e
}

// isStorable reports whether a response's status, header and cache directives allow storing it.
func isStorable(status int, h http.Header, cc cacheControl) bool {
	describesResource := status >= 200 && !isRequestSpecificStatus(status) && status != http.StatusUnauthorized
	if !describesResource || cc.hasAny("no-store", "private") || len(h["Set-Cookie"]) > 0 {
		return false
	}
	return len(h["Trailer"]) == 0 && !request.IsStream(h) // an entry can replay neither
}

// headerToStore returns a response's header without the fields that describe one connection or request, and with a
// Date.
func headerToStore(h http.Header, now time.Time) http.Header {
	stored := request.EndToEndHeader(h)
	maps.DeleteFunc(stored, func(name string, _ []string) bool { return isRequestSpecificHeader(name) })
	if stored["Date"] == nil {
		stored.Set("Date", now.UTC().Format(http.TimeFormat))
	}
	return stored
}

// setStaleWindows sets how long e may be served stale, which needs e.lifetime. The option stale is the default, and the
// response's directives in cc override it.
func (c *Cache) setStaleWindows(e *entry, cc cacheControl) {
	if cc.hasAny("no-cache", "must-revalidate", "proxy-revalidate") {
		return
	}

	if e.lifetime > 0 && !cc.hasAny("s-maxage") {
		e.staleWhileRevalidate = time.Duration(c.Stale)
		e.staleIfError = time.Duration(c.Stale)
	}
	if window, ok := cc.duration("stale-while-revalidate"); ok {
		e.staleWhileRevalidate = window
	}
	if window, ok := cc.duration("stale-if-error"); ok {
		e.staleIfError = window
	}
}

const acceptEncoding = "Accept-Encoding"

// isRequestSpecificHeader reports whether a response header describes one request, and would be wrong for any other.
func isRequestSpecificHeader(name string) bool {
	switch name {
	case "X-Request-Id", "Request-Id", "X-Correlation-Id", "Traceparent", "Tracestate", "Traceresponse",
		"Server-Timing", "Authentication-Info":
		return true
	}
	name = strings.TrimPrefix(name, "X-")
	return strings.HasPrefix(name, "Ratelimit") || strings.HasPrefix(name, "Rate-Limit")
}

// freshenFrom304 updates an entry with the headers of a 304 response. It returns the response for the client that sent
// the request, and the entry to store for others, which is nil if the headers forbid storing it.
func (c *Cache) freshenFrom304(
	e *entry, requestHeader, notModifiedHeader http.Header, requestTime, now time.Time,
) (response, stored *entry) {
	header := maps.Clone(e.header)
	delete(header, "Date")
	for name, values := range notModifiedHeader {
		switch name {
		case "Content-Encoding", "Content-Type", "Content-Range", "Content-Length", "Vary":
			// These describe the stored body, so they keep their values.
		default:
			header[name] = values
		}
	}

	response = &entry{
		status: e.status, headerEdits: e.withHeader(request.EndToEndHeader(header)), body: e.body, generatedAt: now,
	}
	stored = c.newEntry(requestHeader, e.status, e.withHeader(header), requestTime, now)
	if stored != nil {
		stored.body = e.body
		stored.routesChanged = e.routesChanged
		response.generatedAt = stored.generatedAt
	}
	return response, stored
}

// parseHeaderNames parses a list of header names, such as Vary.
func parseHeaderNames(lines []string) (names []string) {
	for _, line := range lines {
		for name := range strings.SplitSeq(line, ",") {
			name = http.CanonicalHeaderKey(strings.TrimSpace(name))
			if name != "" && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}

// headerValues returns the normalized values of the named headers.
func headerValues(h http.Header, names []string) []string {
	values := make([]string, len(names))
	for i, name := range names {
		values[i] = normalizeValues(h[name])
	}
	return values
}

// normalizeValues joins header lines, without whitespace around commas.
func normalizeValues(lines []string) string {
	if len(lines) == 1 && !strings.ContainsAny(lines[0], " \t") {
		return lines[0]
	}

	var parts []string
	for _, line := range lines {
		for part := range strings.SplitSeq(line, ",") {
			parts = append(parts, strings.TrimSpace(part))
		}
	}
	return strings.Join(parts, ",")
}
