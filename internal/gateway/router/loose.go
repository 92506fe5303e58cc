package router

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"unsafe"

	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// A loose spelling of a path differs in letter case, a trailing slash or ;parameters. Express ignores the first two,
// and servlet containers the third. So they are readings, unless the service has literalPaths.

// checkLooseSpellings checks the spellings of one reading that differ in letter case or a trailing slash. servingEntry
// is what the last lookup has found for that reading.
func (s *search) checkLooseSpellings(m *Match, servingEntry *Entry, method, path string) *httpmsg.StatusError {
	s.isLooseReading = true
	err := s.checkLooseMatches(m, servingEntry, method, path)
	if err == nil && len(s.pathConditions) > 0 {
		err = s.checkSpellings(m, method, path)
	}
	s.isLooseReading = false
	return err
}

// checkSpellings repeats a lookup for each spelling of the path that a route's condition names: with another letter
// case or trailing slash. Only the conditions see these spellings; checkLooseMatches covers the patterns.
func (s *search) checkSpellings(m *Match, method, path string) *httpmsg.StatusError {
	defer func(reading string) { s.pathOverride = reading }(s.pathOverride)
	spellings := []string{cmp.Or(s.pathOverride, s.request.URL.Path)}
	for _, cond := range s.pathConditions {
		for _, spelling := range cond.spellings(spellings[0]) {
			if len(spellings) <= maxSpellings && !slices.Contains(spellings, spelling) {
				spellings = append(spellings, spelling)
			}
		}
	}

	if len(spellings) > maxSpellings && s.hasGuardMissingFrom(m.Route) {
		return ambiguousPath("upstreams may read %q in too many ways", m.Path)
	}

	for _, spelling := range spellings[1:] { // the first has been checked already
		s.pathOverride = spelling // what conditions see
		if err := s.requireMissingSteps(m, s.lookup(method, path), method, spelling); err != nil {
			return err
		}
	}
	return nil
}

// checkLooseMatches requires the steps of the entries that would compete with servingEntry for the path if letter case
// and a trailing slash were ignored. Wider patterns do not compete: /health stays public beside a guarded /*. It must
// follow a lookup of the same path, because it takes the candidates and the case-folded path from s.
func (s *search) checkLooseMatches(m *Match, servingEntry *Entry, method, path string) *httpmsg.StatusError {
	for _, entry := range s.rivals {
		if !lacksGuardOf(m.Route, entry.Route) {
			continue
		}
		if err := s.checkLooseMatch(m, entry, servingEntry, method, path); err != nil {
			return err
		}
	}
	return nil
}

// checkLooseMatch requires the steps of entry if it competes with servingEntry, which may be nil, for the case-folded
// path in s.folded.
func (s *search) checkLooseMatch(m *Match, entry, servingEntry *Entry, method, path string) *httpmsg.StatusError {
	isWider := servingEntry != nil && compareSpecificity(entry, servingEntry) > 0
	if isWider || !entry.servesOrImplies(method) || !s.matchesFolded(entry.foldedPattern()) {
		return nil
	}
	if s.matchAndCapture(entry.matcher, path) { // it matches exactly, so the lookup has considered it
		return nil
	}
	if !s.conditionMayHold(entry, method, path) {
		return nil
	}

	pattern := entry.Route.Resource.Paths[entry.Index]
	if servingEntry != nil && areTwins(entry, servingEntry) {
		return s.requireSteps(m, entry, entry.Route.accessChecks, method, pattern) // only the guards; see areTwins
	}
	return s.requireMissingSteps(m, entry, method, pattern)
}

// areTwins reports whether two patterns without a wildcard differ only in letter case or a trailing slash. A user who
// lists both /items and /items/ means them to differ, so they need each other's guards, but not each other's validation
// and limits. Otherwise one of them could never be reached.
func areTwins(a, b *Entry) bool {
	loose := func(entry *Entry) resource.Pattern {
		return resource.ParsePattern(strings.ToLower(strings.TrimSuffix(entry.Pattern().Text, "/")))
	}
	return !a.matcher.EndsWithWildcard() && !b.matcher.EndsWithWildcard() && loose(a).Equivalent(loose(b))
}

// conditionMayHold reports whether the condition of an entry can hold for some spelling of a path that its pattern does
// not match.
func (s *search) conditionMayHold(entry *Entry, method, path string) bool {
	when := entry.Route.condition
	if when == nil || when.pathCondition != nil {
		return true
	}
	holds, err := s.holds(entry, method, path)
	return holds || err != nil || (method == http.MethodHead && s.conditionMayHold(entry, http.MethodGet, path))
}

// matchesFolded reports whether a case-folded pattern matches s.folded, with or without its trailing slash. The values
// that it captures are valid only until s.folded changes, because they share its memory.
func (s *search) matchesFolded(pattern *pathtree.Pattern) bool {
	folded := unsafe.String(unsafe.SliceData(s.folded), len(s.folded))
	return s.matchAndCapture(pattern, folded[:len(folded)-1]) || s.matchAndCapture(pattern, folded)
}

// isExcused reports whether the reading that is being checked may avoid g, a step of other that matched lacks. Without
// denyByDefault, a loose spelling that goes to another application need not pass a step that is no guard, such as a
// limit on the body.
func (s *search) isExcused(matched, other *Route, g Guard) bool {
	if !s.isLooseReading || matched.denyByDefault || g.runsOnCopy || slices.Contains(other.accessChecks, g) {
		return false
	}
	// A module may choose another upstream.
	return matched.Destinations != nil && !matched.NeedsParams && !matched.sharesApplication(other)
}
