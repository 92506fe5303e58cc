package condition

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// Reading is a request as an upstream may understand it.
type Reading struct {
	Method string   // replaces the request's, unless it is ""
	URL    *url.URL // may be the request's
	// Combination selects a combination of repeated values, counting from 1; 0 keeps all values.
	Combination int
	Param       func(name string) string // returns the parameters of the route for URL
}

// MatchAs evaluates the condition for a reading of r. The request is not changed.
func (c *Condition) MatchAs(r *http.Request, reading Reading) (bool, error) {
	overlay := caddy.NewEmptyReplacer() // also takes the captures of regular expressions
	asRead := r.WithContext(context.WithValue(r.Context(), caddy.ReplacerCtxKey, overlay))
	asRead.URL = reading.URL
	asRead.Method = cmp.Or(reading.Method, r.Method)

	// picks says which value of each repeated parameter, header or cookie this reading uses, counting from 1.
	var picks map[field]int
	if reading.Combination > 0 {
		picks = c.reads.nthCombination(r, reading.Combination)
		asRead.URL, asRead.Header = c.reads.selectValues(reading.URL, r.Header, picks, reading.Combination)
	}

	if len(c.reads.Placeholders) > 0 {
		overlay.Map(placeholdersAsRead(r, asRead, reading.Param, picks))
	}
	return c.Match(asRead)
}

// placeholdersAsRead returns the placeholders of asRead, a reading of r. Those of the URL, the route's parameters, the
// headers and the cookies in picks describe the reading. The others keep their actual values.
func placeholdersAsRead(r, asRead *http.Request, param func(string) string, picks map[field]int) caddy.ReplacerFunc {
	actualReplacer := r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer)
	readingReplacer := actualReplacer
	originalPath := ""
	if asRead.URL != r.URL {
		readingReplacer = caddy.NewEmptyReplacer()
		source := &http.Request{URL: asRead.URL, Host: r.Host, Header: asRead.Header}
		// PrepareRequest is called only to fill the replacer, so it needs no response writer or server.
		caddyhttp.PrepareRequest(source, readingReplacer, nil, nil)
		originalPath, _ = actualReplacer.GetString("http.request.orig_uri.path")
	}

	return func(key string) (any, bool) {
		if name, ok := policyinfo.ParamName(key); ok {
			return request.ParamValue(param(name)), true
		}
		if name, ok := strings.CutPrefix(key, policyinfo.CookiePrefix); ok {
			if pick := picks[field{policyinfo.CookiePrefix, name}]; pick > 0 {
				return cookieReadings(r, name)[pick-1], true
			}
		}

		// The placeholders of the original URI must describe the reading too, unless the path has been rewritten.
		readsURL := strings.HasPrefix(key, uriKey) ||
			(strings.HasPrefix(key, "http.request.orig_uri") && originalPath == r.URL.Path)
		if readsURL || strings.HasPrefix(key, policyinfo.HeaderPrefix) {
			return readingReplacer.Get(key)
		}
		return actualReplacer.Get(key)
	}
}

// HasOtherReadings reports whether an upstream may see another method than that of r, or another value of a repeated
// field, in a way that the condition could notice.
func (c *Condition) HasOtherReadings(r *http.Request) bool {
	methodVaries := c.reads.IsKnownToRead(policyinfo.Method) &&
		(r.Method == http.MethodHead || r.Method != strings.ToUpper(r.Method))
	return methodVaries || c.CountValueCombinations(r) > 0
}

// MatchAnyReading reports whether the condition holds, or cannot be evaluated, for r at the URL u with any reading of
// its method and its repeated fields. Some upstreams accept "get", most run their GET handler for HEAD, and they
// disagree about which value counts.
func (c *Condition) MatchAnyReading(r *http.Request, u *url.URL, param func(name string) string) bool {
	upperMethod := strings.ToUpper(r.Method)
	methods := []string{r.Method, upperMethod, http.MethodGet}
	if upperMethod != http.MethodHead { // only HEAD is also read as GET
		methods = methods[:2]
	}

	combinations := c.CountValueCombinations(r)
	if combinations > router.MaxRepeats { // too many to try, so assume that it holds
		return true
	}

	for _, method := range slices.Compact(methods) {
		for nth := range combinations + 1 {
			reading := Reading{Method: method, URL: u, Combination: nth, Param: param}
			if holds, err := c.MatchAs(r, reading); holds || err != nil {
				return true
			}
		}
	}
	return false
}

// MatchEveryValue reports whether a condition that has selected r also holds for each value of its repeated fields.
func (c *Condition) MatchEveryValue(r *http.Request, param func(name string) string) bool {
	combinations := c.CountValueCombinations(r)
	method := strings.ToUpper(r.Method)
	if combinations > router.MaxRepeats { // too many to try, so assume that it fails for one
		return false
	}

	if method == http.MethodHead {
		method = http.MethodGet
	}

	for nth := 1; nth <= combinations; nth++ {
		reading := Reading{Method: method, URL: r.URL, Combination: nth, Param: param}
		if holds, err := c.MatchAs(r, reading); !holds || err != nil {
			return false
		}
	}
	return true
}
