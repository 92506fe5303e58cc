package condition

import (
	"cmp"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// uriKey is the placeholder for the whole URI, and the prefix of the placeholders for its parts.
const uriKey = "http.request.uri"

// requestFields lists the query parameters, headers and cookies that a condition reads. Its methods find the ways in
// which upstreams may understand them.
type requestFields struct{ policyinfo.Reads }

// readsEncodedURI reports whether the condition reads the URI or the query in percent-encoded form, without itself
// looking for percent-encoding.
func (f *requestFields) readsEncodedURI() bool {
	return !f.MentionsEscapes &&
		(slices.Contains(f.Placeholders, uriKey) || slices.Contains(f.Placeholders, uriKey+".query"))
}

// field identifies a query parameter, header or cookie by the prefix and the name of its placeholder. With the prefix
// uriKey, it is the whole URI.
type field struct{ prefix, name string }

// countReadings calls report for each field that the condition reads, with the number of its readings: the different
// values that upstreams may see in it. For example, the parameter a has two readings in the query a=1&a=2.
func (f *requestFields) countReadings(r *http.Request, report func(field, int)) {
	for _, name := range f.QueryParams {
		count, respelled := countParam(r.URL.RawQuery, name)
		if respelled {
			count++ // an upstream may also not see the parameter at all
		}
		report(field{policyinfo.QueryPrefix, name}, max(count, 1))
	}

	for _, name := range f.Headers {
		report(field{policyinfo.HeaderPrefix, name}, max(len(r.Header[name]), 1))
	}
	for _, name := range f.Cookies {
		report(field{policyinfo.CookiePrefix, name}, len(cookieReadings(r, name)))
	}

	if f.readsEncodedURI() &&
		(needlessEscape.MatchString(r.URL.RawPath) || needlessEscape.MatchString(r.URL.RawQuery)) {
		report(field{prefix: uriKey}, 2) // as sent, and decoded
	}
}

// CountValueCombinations returns the number of ways to combine the values of the fields that the condition reads, or 0
// if there is only one. An upstream may take the last value of one field and the first of another.
func (c *Condition) CountValueCombinations(r *http.Request) int {
	ways := 1
	c.reads.countReadings(r, func(_ field, count int) { ways = min(ways*count, router.MaxRepeats+1) })

	// The condition computes the names of fields, so use an upper bound for the number of values that any field can
	// have.
	if c.reads.ComputedNames {
		ways = max(ways, strings.Count(r.URL.RawQuery, "&")+1)
		for _, values := range r.Header {
			ways = max(ways, len(values))
		}
	}

	if ways < 2 {
		return 0
	}
	return ways
}

// nthCombination returns which value of each field, counting from 1, the nth combination uses. If nth is beyond the
// last combination, it returns the last.
func (f *requestFields) nthCombination(r *http.Request, nth int) map[field]int {
	picks := map[field]int{}

	// nth-1 is a mixed-radix number with one digit for each field.
	rest := nth - 1
	f.countReadings(r, func(read field, count int) {
		picks[read] = rest%count + 1
		rest /= count
	})
	if rest > 0 { // nth is beyond the last combination
		f.countReadings(r, func(read field, count int) { picks[read] = count })
	}
	return picks
}

// needlessEscape matches a percent-encoded unreserved character, which equals the plain one (RFC 3986, 2.3).
var needlessEscape = regexp.MustCompile(`(?i)%(2[de]|3\d|[46][1-9a-f]|[57][\da]|5f|7e)`)

func decodeUnreserved(text string) string {
	return needlessEscape.ReplaceAllStringFunc(text, func(escape string) string {
		plain, _ := url.PathUnescape(escape) // it is well-formed
		return plain
	})
}

// cookieReadings returns the values that upstreams may read for a cookie, at least one. Express and PHP decode values.
// Go ignores malformed cookies, and names in another letter case.
func cookieReadings(r *http.Request, name string) (values []string) {
	for pair := range strings.SplitSeq(strings.Join(r.Header["Cookie"], ";"), ";") {
		if !strings.EqualFold(cookieName(pair), name) {
			continue
		}

		_, value, _ := strings.Cut(pair, "=")
		value = strings.Trim(strings.TrimSpace(value), `"`)
		values = append(values, value)
		if decoded, err := url.PathUnescape(value); err == nil && decoded != value {
			values = append(values, decoded)
		}
	}

	// The value that Go reads, which may be none, is a reading too.
	goValue := ""
	if cookie, err := r.Cookie(name); err == nil {
		goValue = cookie.Value
	}
	if !slices.Contains(values, goValue) {
		values = slices.Insert(values, 0, goValue)
	}
	return values
}

// countParam counts the values of a query parameter, and reports whether one has its name in another spelling. That
// includes needless escapes, because nginx does not decode names.
func countParam(query, name string) (count int, respelled bool) {
	for pair := range strings.SplitSeq(query, "&") {
		if maySetParam(pair, name) {
			written, _, _ := strings.Cut(pair, "=")
			count++
			respelled = respelled || (written != name && written != url.QueryEscape(name))
		}
	}
	return count, respelled
}

// selectParam returns a query in which a parameter has only its nth value, under exactly that name. If nth is beyond
// the last value, the query has the last one, or none if the client has spelled the name differently.
func selectParam(query, name string, nth int) string {
	var pairs []string
	selected := ""
	count, respelled := countParam(query, name)

	remaining := nth // the values still to pass, including the wanted one
	for pair := range strings.SplitSeq(query, "&") {
		if !strings.EqualFold(queryName(pair), name) {
			pairs = append(pairs, pair)
		}
		if _, value, _ := strings.Cut(pair, "="); remaining > 0 && maySetParam(pair, name) {
			selected = url.QueryEscape(name) + "=" + value
			remaining--
		}
	}

	hasNthValue := remaining == 0
	if count > 0 && (hasNthValue || !respelled) {
		pairs = append(pairs, selected)
	}
	return strings.Join(pairs, "&")
}

// maySetParam reports whether an upstream may take a pair for a value of a parameter. nginx and ASP.NET ignore the case
// of names. Express 4, PHP and Rails read a[]=1 as a value of a.
func maySetParam(pair, name string) bool {
	written := queryName(pair)
	rest, ok := strings.CutPrefix(request.NormalizeBrackets(written), name)
	itselfOrMember := ok && (rest == "" || rest[0] == '[')
	return itselfOrMember || strings.EqualFold(written, name)
}

func queryName(pair string) string {
	name, _, _ := strings.Cut(pair, "=")
	if decoded, err := url.QueryUnescape(name); err == nil {
		return decoded
	}
	return name
}

func cookieName(pair string) string {
	name, _, _ := strings.Cut(pair, "=")
	return strings.TrimSpace(name)
}

// selectValues returns copies of a URL and a header in which each field has one value. picks has the position of that
// value, counting from 1, as nthCombination returns it. A field that is not in picks keeps its nth value, or its last
// if it has fewer.
func (f *requestFields) selectValues(u *url.URL, h http.Header, picks map[field]int, nth int) (*url.URL, http.Header) {
	selected := *u

	// If the condition computes the names of fields from the request, it may read any parameter.
	if f.ComputedNames {
		selected.RawQuery = selectPairs(u.RawQuery, "&", queryName, nth)
	}
	for _, name := range f.QueryParams {
		selected.RawQuery = selectParam(selected.RawQuery, name, picks[field{policyinfo.QueryPrefix, name}])
	}
	if picks[field{prefix: uriKey}] > 1 { // the second reading of the URI is the decoded one
		selected.RawPath = decodeUnreserved(selected.RawPath)
		selected.RawQuery = decodeUnreserved(selected.RawQuery)
	}
	return &selected, selectHeaderValues(h, picks, nth)
}

// selectHeaderValues is the part of [requestFields.selectValues] for headers and cookies.
func selectHeaderValues(h http.Header, picks map[field]int, nth int) http.Header {
	header := make(http.Header, len(h))
	for name, values := range h {
		wanted := cmp.Or(picks[field{policyinfo.HeaderPrefix, name}], nth)
		position := min(wanted, len(values))
		if position > 0 {
			header[name] = values[position-1 : position] // shares memory with h
		}
	}

	if cookies := h["Cookie"]; cookies != nil { // Caddy compares their names without regard to case
		lowerName := func(pair string) string { return strings.ToLower(cookieName(pair)) }
		header["Cookie"] = []string{selectPairs(strings.Join(cookies, "; "), ";", lowerName, nth)}
	}
	return header
}

// selectPairs keeps one pair for each name in a list: the nth, or the last if there are fewer.
func selectPairs(list, separator string, nameOf func(pair string) string, nth int) string {
	var pairs []string
	seen := map[string]struct{ index, count int }{}
	for pair := range strings.SplitSeq(list, separator) {
		name := nameOf(pair)
		slot, ok := seen[name]
		if !ok {
			slot.index = len(pairs)
			pairs = append(pairs, "")
		}

		slot.count++
		if slot.count <= nth {
			pairs[slot.index] = pair
		}
		seen[name] = slot
	}
	return strings.Join(pairs, separator)
}
