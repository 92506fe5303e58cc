package cache

import (
	"bytes"
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// entry is a stored response. It is immutable.
type entry struct {
	status int
	headerEdits
	body       []byte
	vary       []string // the request headers that select this response, from Vary
	varyValues []string // their values in the request that fetched it

	generatedAt          time.Time     // when the upstream generated the response
	requestedAt          time.Time     // when its request was forwarded
	timeToHeader         time.Duration // how long its header took to arrive
	lifetime             time.Duration // the age at which it becomes stale
	staleWhileRevalidate time.Duration // how long it may be served stale during a background refresh
	staleIfError         time.Duration // how long it may be served stale if the upstream fails
	explicitLifetime     bool          // whether lifetime comes from the upstream, and not from the option ttl
	allowsAuthorization  bool          // whether it may also serve requests with Authorization
	sharedBetweenUsers   bool          // whether it may be shared between authenticated users
	ignoresCredentials   bool          // whether it is taken to be the same with any cookies and credentials
	fetchedAnonymously   bool          // whether its request had neither

	// routesChanged is set when the routes of a gateway behind the cache change. It is nil if no gateway is behind the
	// cache.
	routesChanged *atomic.Bool
}

func (e *entry) isFresh(now time.Time) bool { return now.Sub(e.generatedAt) < e.lifetime }

// usableWithin reports whether the entry is fresh, or has been stale for less than window. It is always false if window
// is zero.
func (e *entry) usableWithin(now time.Time, window time.Duration) bool {
	return window > 0 && now.Sub(e.generatedAt) < e.lifetime+window
}

// matches reports whether the entry may serve a request with the headers h. earlierResponseHeader has the response
// headers that the steps before the cache have already set for that request.
func (e *entry) matches(h, earlierResponseHeader http.Header) bool {
	barredByLogin := !e.allowsAuthorization && len(h["Authorization"]) > 0
	barredByCookie := !e.explicitLifetime && len(h["Cookie"]) > 0
	routesChanged := e.routesChanged != nil && e.routesChanged.Load()
	if barredByLogin || barredByCookie || routesChanged {
		return false
	}

	for i, name := range e.vary {
		if normalizeValues(h[name]) != e.varyValues[i] {
			return false
		}
	}
	return e.appliesAfter(earlierResponseHeader)
}

// hasAnyTag reports whether the upstream has given the entry one of the tags.
func (e *entry) hasAnyTag(tags []string) bool {
	return slices.ContainsFunc(tagsOf(e.header), func(tag string) bool { return slices.Contains(tags, tag) })
}

// tagsOf returns the tags in the Cache-Tag and Surrogate-Key headers of a request or response.
func tagsOf(h http.Header) []string {
	return slices.Concat(
		strings.FieldsFunc(strings.Join(h["Cache-Tag"], ","), func(c rune) bool { return c == ',' || c == ' ' }),
		strings.Fields(strings.Join(h["Surrogate-Key"], " ")),
	)
}

// sameVariant reports whether two entries are for the same requests: they agree in the request headers that Vary names,
// and in the response headers that steps before the cache had set.
func (e *entry) sameVariant(other *entry) bool {
	return slices.Equal(e.vary, other.vary) && slices.Equal(e.varyValues, other.varyValues) &&
		slices.EqualFunc(e.earlier, other.earlier, earlierField.equal)
}

// weight estimates the memory of an entry, in bytes.
func (e *entry) weight() int {
	const overhead = 32
	weight := entryWeight + len(e.body) + 2*overhead*len(e.earlier)
	for name, values := range e.header {
		weight += len(name) + len(strings.Join(values, "")) + overhead
	}
	for _, value := range e.varyValues {
		weight += len(value) + overhead
	}
	return weight
}

// serve responds to r with the entry, and adds cacheStatus to the header Cache-Status. It also answers conditional and
// range requests.
func (e *entry) serve(w http.ResponseWriter, r *http.Request, now time.Time, cacheStatus string) error {
	header := w.Header()
	// applyTo adds the stored headers. It also returns three spare strings from the same allocation, for the values of
	// Age, Cache-Status and Content-Length. Each header gets a slice of capacity 1, so an append cannot overwrite the
	// next.
	const numComputed = 3
	computedValues := e.applyTo(header, numComputed)
	age := max(0, now.Sub(e.generatedAt))
	computedValues[0] = strconv.FormatInt(int64(age/time.Second), 10)
	header["Age"] = computedValues[0:1:1]
	computedValues[1] = cacheStatus
	appendValues(header, "Cache-Status", computedValues[1:2:2])

	if len(e.body) > 0 {
		httpwriter.PreventSniffingByEncode(w, e.status, header)
	}

	if e.status == http.StatusOK && (r.Header["Range"] != nil || isConditional(r.Header)) {
		e.serveContent(w, r, header)
		return nil
	}

	if e.status != http.StatusNoContent {
		computedValues[2] = strconv.Itoa(len(e.body))
		header["Content-Length"] = computedValues[2:3:3]
	}
	w.WriteHeader(e.status)
	if r.Method == http.MethodHead {
		return nil
	}
	_, err := w.Write(e.body) //nolint:gosec // it is what the upstream has returned
	return err
}

// serveContent answers a conditional or range request. header is that of w, and already has the entry's headers.
func (e *entry) serveContent(w http.ResponseWriter, r *http.Request, header http.Header) {
	if _, ok := header["Content-Type"]; !ok {
		header["Content-Type"] = nil // a nil value keeps ServeContent from guessing the type
	}
	modified, _ := http.ParseTime(e.header.Get("Last-Modified")) // ServeContent ignores a zero time
	http.ServeContent(w, r, "", modified, bytes.NewReader(e.body))
}

// validatorHeaders are the request headers that ask whether the client's copy is current.
var validatorHeaders = [...]string{"If-None-Match", "If-Modified-Since"}

func isConditional(h http.Header) bool {
	return h[validatorHeaders[0]] != nil || h[validatorHeaders[1]] != nil
}

// hasValidator reports whether the upstream can confirm the entry with a 304 response.
func (e *entry) hasValidator() bool {
	return e.header["Etag"] != nil || e.header["Last-Modified"] != nil
}

// satisfiesRange reports whether the entry can serve a request whose Range header has the given values. It can if there
// is no such header, or if it asks for one range that begins in the body. Other ranges are left to the upstream.
func (e *entry) satisfiesRange(ranges []string) bool {
	if ranges == nil || e.status != http.StatusOK {
		return true
	}

	spec, inBytes := strings.CutPrefix(ranges[0], "bytes=")
	from, to, isRange := strings.Cut(spec, "-")
	// A suffix range such as -500 is parsed as 0-500, and an open range such as 500- as 500-500.
	first, firstErr := strconv.ParseUint(cmp.Or(from, "0"), 10, 63)
	last, lastErr := strconv.ParseUint(cmp.Or(to, from), 10, 63)

	oneByteRange := inBytes && isRange && len(ranges) == 1
	wellFormed := firstErr == nil && lastErr == nil && first <= last
	emptySuffix := from == "" && last == 0 // bytes=-0
	beginsInBody := first < uint64(len(e.body)) && !emptySuffix
	return oneByteRange && wellFormed && beginsInBody
}
