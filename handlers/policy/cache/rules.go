package cache

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
)

// lifetime returns the freshness lifetime of a response, and whether it is explicit.
func lifetime(d cacheControl, expires []string, made time.Time) (span time.Duration, explicit bool) {
	for _, name := range [...]string{"s-maxage", "max-age"} {
		if span, there := d.duration(name); there {
			return span, true
		}
	}
	switch len(expires) {
	case 0:
		return 0, false
	case 1:
		return max(0, dateOf(expires[0]).Sub(made)), true
	}
	return 0, true
}

// dateOf parses an HTTP date strictly. An invalid one is the zero time.
func dateOf(text string) time.Time {
	for _, layout := range [...]string{http.TimeFormat, time.RFC850, time.ANSIC} {
		if date, err := time.Parse(layout, strings.ToUpper(text)); err == nil &&
			strings.EqualFold(date.Format(layout), text) {
			return date
		}
	}
	return time.Time{}
}

// ageOf returns the corrected initial age of a response (RFC 9111, section 4.2.3).
func ageOf(h http.Header, made, asked, now time.Time) time.Duration {
	first, _, _ := strings.Cut(h.Get("Age"), ",")
	age, _ := parseSeconds(strings.TrimSpace(first))
	return max(now.Sub(made), age+now.Sub(asked), 0)
}

// hasTTL reports whether the option ttl is for responses with a status.
func hasTTL(status int) bool {
	switch status {
	case http.StatusOK, http.StatusNonAuthoritativeInfo, http.StatusNoContent, http.StatusMultipleChoices,
		http.StatusMovedPermanently, http.StatusPermanentRedirect:
		return true
	}
	return false
}

// forOneRequest reports whether a status is a response to headers that are not in the key, such as Range, or to the
// client's behavior. It says nothing about the resource.
func forOneRequest(status int) bool {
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

// newEntry returns an entry without a body, or nil if the response cannot be stored. sent has the request headers.
func (c *Cache) newEntry(sent http.Header, status int, response headerEdits, asked, now time.Time) *entry {
	h := response.header
	general := parseCacheControl(h["Cache-Control"])
	expires := h["Expires"]
	d := general
	if targeted := parseTargeted(h["Cdn-Cache-Control"]); targeted != nil {
		d = targeted
		expires = nil
	}
	if d.has("must-understand") && http.StatusText(status) != "" {
		delete(d, "no-store") // it is for caches that do not know the status
	}
	aboutResource := status >= 200 && !forOneRequest(status) && status != http.StatusUnauthorized
	if !aboutResource || d.has("no-store", "private") || len(h["Set-Cookie"]) > 0 {
		return nil
	}
	if len(h["Trailer"]) > 0 || request.IsStream(h) { // an entry can replay neither
		return nil
	}
	names := listed(h["Vary"])
	if slices.Contains(names, "*") {
		return nil
	}
	if len(h["Content-Encoding"]) > 0 && !slices.Contains(names, acceptEncoding) {
		names = append(names, acceptEncoding) // many upstreams do not say that they have compressed it for this client
	}
	e := &entry{
		status:              status,
		vary:                names,
		varyValues:          valuesOf(sent, names),
		allowsAuthorization: d.has("public", "must-revalidate", "s-maxage"),
	}
	e.public = d.has("public", "s-maxage")
	if len(sent["Authorization"]) > 0 && !e.allowsAuthorization {
		return nil
	}
	made := dateOf(h.Get("Date"))
	if made.IsZero() {
		made = now
	}
	e.generated = now.Add(-ageOf(h, made, asked, now))
	e.lifetime, e.explicitLifetime = lifetime(d, expires, made)
	if d.has("no-cache") {
		e.lifetime = 0
		e.explicitLifetime = true
	}
	if !e.explicitLifetime {
		ttlApplies := c.TTL != 0 && hasTTL(status) && len(sent["Cookie"]) == 0
		if !ttlApplies || general.has("no-store", "no-cache", "private") {
			return nil
		}
		e.generated = now
		e.lifetime = time.Duration(c.TTL)
	}
	if !d.has("no-cache", "must-revalidate", "proxy-revalidate") {
		if e.lifetime > 0 && !d.has("s-maxage") {
			e.staleWhileRevalidate = time.Duration(c.Stale)
			e.staleIfError = time.Duration(c.Stale)
		}
		if span, there := d.duration("stale-while-revalidate"); there {
			e.staleWhileRevalidate = span
		}
		if span, there := d.duration("stale-if-error"); there {
			e.staleIfError = span
		}
	}
	h = request.EndToEnd(h)
	maps.DeleteFunc(h, func(name string, _ []string) bool { return perRequest(name) })
	if h["Date"] == nil {
		h.Set("Date", now.UTC().Format(http.TimeFormat))
	}
	e.headerEdits = response.withHeader(h)
	servesStale := e.staleWhileRevalidate != 0 || e.staleIfError != 0
	if !e.isFresh(now) && !e.hasValidator() && !servesStale {
		return nil // it would never be used
	}
	return e
}

const acceptEncoding = "Accept-Encoding"

// perRequest reports whether a response header describes one request, and would be wrong for any other.
func perRequest(name string) bool {
	switch name {
	case "X-Request-Id", "Request-Id", "X-Correlation-Id", "Traceparent", "Tracestate", "Traceresponse",
		"Server-Timing", "Authentication-Info":
		return true
	}
	name = strings.TrimPrefix(name, "X-")
	return strings.HasPrefix(name, "Ratelimit") || strings.HasPrefix(name, "Rate-Limit")
}

// renewed updates an entry with the headers of a 304 response. It returns the response for the client that asked, and
// the entry for others, or nil if the headers forbid storing it.
func (c *Cache) renewed(e *entry, sent, h http.Header, asked, now time.Time) (response, stored *entry) {
	header := maps.Clone(e.header)
	delete(header, "Date")
	for name, values := range h {
		switch name {
		// these describe the stored body
		case "Content-Encoding", "Content-Type", "Content-Range", "Content-Length", "Vary":
		default:
			header[name] = values
		}
	}
	response = &entry{status: e.status, headerEdits: e.withHeader(request.EndToEnd(header)), body: e.body, generated: now}
	stored = c.newEntry(sent, e.status, e.withHeader(header), asked, now)
	if stored != nil {
		stored.body, stored.outdated, response.generated = e.body, e.outdated, stored.generated
	}
	return response, stored
}

// listed parses a list of header names, such as Vary.
func listed(lines []string) (names []string) {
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

// valuesOf returns the normalized values of the named headers.
func valuesOf(h http.Header, names []string) []string {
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
