package site

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

// match says whether matchers accept a sample, which is a made-up request. It is maybe for matchers that read more than
// the sample's host and path.
type match int

const (
	never match = iota
	maybe
	always
)

func (m match) negated() match {
	switch m {
	case never:
		return always
	case always:
		return never
	default:
		return maybe
	}
}

// matchAny evaluates matcher sets, of which one must match.
func (w *walk) matchAny(sets caddyhttp.MatcherSets) match {
	if len(sets) == 0 {
		return always
	}

	best := never
	for _, set := range sets {
		all := always // the matchers of one set must all match; never < maybe < always
		for _, matcher := range set {
			all = min(all, w.matchOne(matcher))
		}
		best = max(best, all)
	}
	return best
}

// matchOne evaluates a matcher for the sample, unless the routes that the sample has passed already imply the result.
func (w *walk) matchOne(matcher any) match {
	if len(w.impliedMatches) > 0 {
		if result, ok := w.impliedMatches[matcherKey(matcher)]; ok {
			return result
		}
	}

	switch m := matcher.(type) {
	case *caddyhttp.MatchNot:
		return w.matchAny(m.MatcherSets).negated()

	case *caddyhttp.MatchHost, *caddyhttp.MatchPath:
		if w.accepts(m) {
			return always
		}
		return never

	case *caddyhttp.MatchPathRE:
		if w.accepts(m) {
			return always
		}
		// A sample such as /api/* stands for many paths, and the expression may match some of them.
		if w.sample.isRequest || !strings.ContainsAny(w.request.URL.Path, "*{") {
			return never
		}
	}
	return maybe
}

// accepts asks one of Caddy's matchers on the host or path, which do not fail.
func (w *walk) accepts(matcher any) bool {
	matches, _ := caddyhttp.MatcherSet{matcher}.MatchWithError(w.request)
	return matches
}

// assumeRejected notes that matchers have not accepted the request. A request that gets past `abort @outside` is not
// from outside, so a later rule with the same matcher does not concern it.
func (w *walk) assumeRejected(sets caddyhttp.MatcherSets) {
	for _, set := range sets {
		// If several matchers are undecided, any of them may be the one that failed.
		if undecided := w.undecidedMatchers(set); len(undecided) == 1 {
			w.assume(undecided[0], never)
		}
	}
}

// assume notes the result of a matcher, and that of the matchers within a "not".
func (w *walk) assume(matcher any, result match) {
	w.impliedMatches[matcherKey(matcher)] = result

	not, ok := matcher.(*caddyhttp.MatchNot)
	switch {
	case !ok:
	case result == always:
		w.assumeRejected(not.MatcherSets)
	case len(not.MatcherSets) == 1: // the "not" has failed, so all matchers of its only set hold
		for _, inner := range w.undecidedMatchers(not.MatcherSets[0]) {
			w.assume(inner, always)
		}
	}
}

// undecidedMatchers returns the matchers on which the result of a set depends.
func (w *walk) undecidedMatchers(set caddyhttp.MatcherSet) []any {
	var undecided []any
	for _, matcher := range set {
		switch w.matchOne(matcher) {
		case never:
			return nil
		case maybe:
			undecided = append(undecided, matcher)
		case always:
		}
	}
	return undecided
}

// matcherKey returns the same text for matchers that are configured alike.
func matcherKey(matcher any) string {
	not, ok := matcher.(*caddyhttp.MatchNot)
	if !ok {
		config, _ := json.Marshal(matcher) // it was made from JSON
		return caddy.GetModuleName(matcher) + string(config)
	}

	// Provisioning has replaced the JSON of the inner matchers, and has put them in a random order.
	var sets []string
	for _, set := range not.MatcherSets {
		var inner []string
		for _, m := range set {
			inner = append(inner, matcherKey(m))
		}
		slices.Sort(inner)
		sets = append(sets, strings.Join(inner, " and "))
	}
	return "not(" + strings.Join(sets, " or ") + ")"
}
