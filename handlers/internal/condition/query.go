package condition

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

// maxQueryPairs is the number of pairs at which package url refuses to parse a query.
const maxQueryPairs = 10_000

// malformedQueryError is the error of a condition that reads a parameter which upstreams may parse differently.
type malformedQueryError struct{ name string }

func (e malformedQueryError) Error() string {
	return fmt.Sprintf("the query parameter %s is malformed", e.name)
}

// Is makes steps and routes treat the parameter like any other value that the request lacks.
func (malformedQueryError) Is(target error) bool { return target == ErrPlaceholderUnset }

// dropMalformedPairs returns a raw query without its malformed pairs, which have a semicolon or an invalid escape. It
// fails if an upstream may read such a pair as one of the named parameters, for example because that upstream also
// splits at semicolons. names must not be empty.
func dropMalformedPairs(raw string, names []string) (string, error) {
	// With too many pairs, package url parses none of them. That affects all parameters, so the error names the first.
	if strings.Count(raw, "&") >= maxQueryPairs-1 {
		return "", malformedQueryError{names[0]}
	}
	if !strings.ContainsAny(raw, ";%") { // no pair can be malformed
		return raw, nil
	}

	var valid []string
	for pair := range strings.SplitSeq(raw, "&") {
		if _, err := url.QueryUnescape(pair); err == nil && !strings.Contains(pair, ";") {
			valid = append(valid, pair)
			continue
		}

		for piece := range strings.SplitSeq(pair, ";") {
			if i := slices.IndexFunc(names, func(name string) bool { return maySetParam(piece, name) }); i >= 0 {
				return "", malformedQueryError{names[i]}
			}
		}
	}
	return strings.Join(valid, "&"), nil
}

// queryMatcher wraps Caddy's query matcher, which does not match if any pair of the query is malformed. A client could
// otherwise add such a pair to skip a guard.
type queryMatcher struct {
	caddyhttp.MatchQuery
	names []string
}

func newQueryMatcher(fields map[string][]string) matcher {
	if len(fields) == 0 {
		return caddyhttp.MatchQuery(fields)
	}
	return queryMatcher{fields, slices.Sorted(maps.Keys(fields))}
}

// MatchWithError implements [caddyhttp.RequestMatcherWithError].
func (m queryMatcher) MatchWithError(r *http.Request) (bool, error) {
	query, err := dropMalformedPairs(r.URL.RawQuery, m.names)
	if err != nil {
		return false, err
	}

	if query != r.URL.RawQuery {
		r = r.WithContext(r.Context()) // a shallow copy
		r.URL = &url.URL{RawQuery: query}
	}
	return m.MatchQuery.MatchWithError(r)
}
