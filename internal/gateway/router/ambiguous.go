package router

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"unsafe"

	"github.com/dgate-io/caddy-dgate/internal/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/urlpath"
)

// checkAmbiguity returns a 400 error if an upstream may take the request for one of another route, which has a
// guard that the matched route lacks. path is the normal form of the path that c has matched.
func (s *search) checkAmbiguity(m *Match, c *Entry, method, path string) error {
	if upper := strings.ToUpper(method); upper != method { // some frameworks accept "get"
		method, c = upper, s.lookup(upper, path)
	}
	if err := s.checkReading(m, c, method, path); err != nil || !m.ambiguous() {
		return err
	}
	if !s.hasOtherGuards(m.Route) {
		return nil
	}
	readings, err := m.readings()
	if err != nil {
		return err
	}
	for _, reading := range readings {
		reading = urlpath.Normalize(reading)
		s.reading = keepDots(reading)
		if err := s.checkReading(m, s.lookup(method, reading), method, reading); err != nil {
			return err
		}
	}
	return nil
}

// keepDots hides the dot segments of a path from Caddy's matchers, which resolve them. An upstream may take them literally.
func keepDots(path string) string { return strings.ReplaceAll(path, "/..", "/%2E%2E") }

// checkReading checks one reading of the request's path. owner is the entry that would serve it, or nil.
func (s *search) checkReading(m *Match, owner *Entry, method, path string) error {
	if err := m.checkOwner(owner, method, path); err != nil || !s.strict {
		return err
	}
	if c := s.looseMatch(m.Route, owner, method, path); c != nil {
		return httpmsg.Errorf(http.StatusBadRequest, "ambiguous path (strictPaths): an upstream may match %q with %s, for which route %s requires %s",
			m.Path, c.Route.Resource.Paths[c.Index], c.Route.Resource.Name, missingGuard(m.Route, c.Route))
	}
	if len(s.pathConditions) == 0 {
		return nil
	}
	return s.checkSpellings(m, method, path)
}

// checkOwner returns a 400 error if the entry, which may be nil, has a guard that the matched route lacks.
func (m *Match) checkOwner(owner *Entry, method, path string) error {
	if owner != nil {
		if g := missingGuard(m.Route, owner.Route); g != nil {
			return httpmsg.Errorf(http.StatusBadRequest, "ambiguous path: an upstream may read %q as %s %q, for which route %s requires %s",
				m.Path, method, path, owner.Route.Resource.Name, g)
		}
	}
	return nil
}

// maxSpellings bounds the lookups for one reading of a path.
const maxSpellings = 16

// checkSpellings repeats a lookup with the letter case and the trailing slash that the conditions of its routes name.
// Only the conditions see these spellings; looseMatch covers the patterns.
func (s *search) checkSpellings(m *Match, method, path string) error {
	defer func(reading string) { s.reading = reading }(s.reading)
	spellings := []string{cmp.Or(s.reading, s.request.URL.Path)}
	for _, c := range s.pathConditions {
		for _, spelling := range c.spellings(spellings[0]) {
			if len(spellings) <= maxSpellings && !slices.Contains(spellings, spelling) {
				spellings = append(spellings, spelling)
			}
		}
	}
	if len(spellings) > maxSpellings && s.hasOtherGuards(m.Route) {
		return httpmsg.Errorf(http.StatusBadRequest, "ambiguous path: upstreams may read %q in too many ways", m.Path)
	}
	for _, s.reading = range spellings[1:] {
		if err := m.checkOwner(s.lookup(method, path), method, s.reading); err != nil {
			return err
		}
	}
	return nil
}

// looseMatch returns an entry with a guard that p lacks, which would compete with owner for the path if letter
// case and a trailing slash were ignored. Wider patterns do not compete: /health stays public beside a guarded /*.
// It follows a lookup of the same path, whose folded form it takes from s.
func (s *search) looseMatch(p *Route, owner *Entry, method, path string) (found *Entry) {
	visit := func(c *Entry) {
		if found != nil || missingGuard(p, c.Route) == nil || owner != nil && compareReach(c, owner) > 0 {
			return
		}
		if route := c.Route.Resource; !route.Answers(method) && (method != http.MethodHead || !route.Answers(http.MethodGet)) {
			return
		}
		folded := unsafe.String(unsafe.SliceData(s.folded), len(s.folded)) // nothing reads the values of this match
		if s.matches(c.folded(), folded) && !s.matches(c.matcher, path) && s.mayHold(c, method, path) {
			found = c
		}
	}
	for tree := range s.trees(s.host) {
		tree.Visit(s.folded, visit)
	}
	if strings.HasSuffix(path, "/") {
		s.folded = s.folded[:len(s.folded)-1]
	} else {
		s.folded = append(s.folded, '/')
	}
	for tree := range s.trees(s.host) {
		tree.Visit(s.folded, visit)
	}
	return found
}

// mayHold reports whether the condition of an entry can hold for some spelling of a path that its pattern does not match.
func (s *search) mayHold(c *Entry, method, path string) bool {
	when := c.Route.condition
	if when == nil || when.path != nil {
		return true
	}
	holds, err := s.holds(c, method, path)
	return holds || err != nil || method == http.MethodHead && s.mayHold(c, http.MethodGet, path)
}

// missingGuard returns the first guard of other that p lacks, or nil.
func missingGuard(p, other *Route) *Guard {
	if p == other {
		return nil
	}
	for i, g := range other.Protections {
		if !p.Enforces(g) {
			return &other.Protections[i]
		}
	}
	return nil
}

// hasOtherGuards reports whether any route has a guard that p lacks.
func (rt *Router) hasOtherGuards(p *Route) bool {
	for g := range rt.guards {
		if !p.Enforces(g) {
			return true
		}
	}
	return false
}

// ambiguous reports whether the path may have other readings. With stripPath, the pattern /a* turns /ab into
// the segment /b.
func (m *Match) ambiguous() bool {
	return urlpath.Ambiguous(m.Path) ||
		m.stripped > 0 && m.stripped < len(m.Path) && m.Path[m.stripped-1] != '/' && m.Path[m.stripped] != '/'
}

// readings returns the escaped request paths that an upstream may not tell from this one. The error is a 400
// for a path whose readings cannot be listed.
func (m *Match) readings() ([]string, error) {
	readings, complete := urlpath.Readings(m.Path, m.strict)
	forwarded := readings
	if complete && m.stripped > 0 { // the upstream sees only the rest, and resolves it against its own root
		forwarded, complete = urlpath.Readings(m.rest, m.strict)
		for _, rest := range forwarded {
			readings = append(readings, strings.TrimSuffix(m.Path[:m.stripped], "/")+rest)
		}
	}
	if !complete {
		return nil, httpmsg.Errorf(http.StatusBadRequest, "ambiguous path: upstreams may read %q in too many ways", m.Path)
	}
	if m.Route.BasePath && slices.ContainsFunc(forwarded, urlpath.LeavesRoot) {
		return nil, httpmsg.Errorf(http.StatusBadRequest, "ambiguous path: %q may lead out of the path of service %s", m.Path, m.Route.Resource.Service)
	}
	return readings, nil
}
