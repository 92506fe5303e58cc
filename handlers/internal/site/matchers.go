package site

import (
	"maps"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
)

// nonURLMatchers returns the names of the matchers that read more than the method and the URL, with what else they
// read.
func nonURLMatchers(sets caddyhttp.MatcherSets) map[string]policyinfo.Parts {
	found := map[string]policyinfo.Parts{}
	for _, matcher := range slices.Concat(sets...) {
		if not, ok := matcher.(*caddyhttp.MatchNot); ok {
			maps.Copy(found, nonURLMatchers(not.MatcherSets))
		} else if reads := matcherReads(matcher) &^ policyinfo.URL; reads != 0 {
			found[caddy.GetModuleName(matcher)] |= reads
		}
	}
	return found
}

// matcherReads returns the parts of a request that a matcher reads, or policyinfo.Unknown if it may read anything.
// policyinfo.URL includes the method.
func matcherReads(matcher any) (reads policyinfo.Parts) {
	switch m := matcher.(type) {
	case *caddyhttp.MatchExpression:
		return when.Reads(m.Expr).Parts
	case *caddyhttp.VarsMatcher:
		for key := range *m {
			reads |= policyinfo.PartsOf(strings.Trim(key, "{}"))
		}
		return reads
	case *caddyhttp.MatchProtocol:
		if *m == "http" || *m == "https" { // other values, such as "grpc", depend on more than the scheme
			return policyinfo.URL
		}
	}

	switch caddy.GetModuleName(matcher) {
	case "method", "host", "path", "path_regexp", "query", "url_pattern", "file":
		return policyinfo.URL
	case "client_ip", "remote_ip":
		return policyinfo.Client
	}
	return policyinfo.Unknown
}

// urlMatchers keeps the matchers that can be evaluated in advance: they read only the method or the URL, and set no
// placeholders.
func urlMatchers(sets caddyhttp.MatcherSets) caddyhttp.MatcherSets {
	kept := make(caddyhttp.MatcherSets, len(sets))
	for i, set := range sets {
		for _, matcher := range set {
			switch matcher.(type) {
			case *caddyhttp.MatchMethod, *caddyhttp.MatchHost, *caddyhttp.MatchPath:
				kept[i] = append(kept[i], matcher)
			}
		}
	}
	return kept
}
