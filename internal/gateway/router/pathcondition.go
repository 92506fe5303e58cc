package router

import (
	"cmp"
	"net/url"
	"path"
	"slices"
	"strings"
	"unicode"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// CheckSkippedStep is called when the condition of a step is false for a request. It returns a 400 error if the step
// can reject requests, and the condition is true for another reading: a path that an upstream may take this one for.
// Otherwise //admin/x would avoid a guard with {path}.startsWith('/admin/'). step is the step's index, u is the
// request's current URL, and holds evaluates the condition for another URL.
func (m Match) CheckSkippedStep(step int, u *url.URL, holds func(*url.URL) bool) error {
	if m.Route == nil || m.Route.pathConditions[step] == nil || m.Route.LiteralPaths {
		return nil
	}

	cond := m.Route.pathConditions[step]
	if escaped := u.EscapedPath(); escaped != m.Path { // an earlier step has rewritten it
		m.Path = urlpath.Clean("/" + strings.TrimPrefix(escaped, "/"))
		m.strippedLength = 0
	}

	paths := []string{u.Path}
	if m.mayHaveOtherReadings() {
		readings, err := m.readings()
		if err != nil {
			return err
		}
		for _, reading := range readings {
			paths = append(paths, urlpath.Normalize(reading))
		}
	}

	for _, readPath := range slices.Compact(paths) {
		spellings := cond.spellings(readPath) // another letter case or a trailing slash counts too
		for _, spelling := range slices.Compact(spellings[:]) {
			if spelling != u.Path && holds(&url.URL{Path: spelling, RawQuery: u.RawQuery}) {
				return ambiguousPath(
					"an upstream may read %q as %q, for which route %s requires %s", m.Path, spelling,
					m.Route.Resource.Name, cond.guard,
				)
			}
		}
	}
	return nil
}

// pathCondition describes the condition of a guard that depends on the path. A path is respelled only toward the
// strings in the condition. Trying every spelling would reject /health for !path('/health').
type pathCondition struct {
	guard        Guard
	withSlash    []string // lower-case paths that the condition names with a trailing slash, which is removed here
	withoutSlash []string // the other paths that it names
	words        []string // runs of letters in the strings that it compares with regard to case
}

func (route *Route) setPathCondition(step int, g Guard) {
	if route.pathConditions == nil {
		route.pathConditions = map[int]*pathCondition{}
	}
	route.pathConditions[step] = newPathCondition(g)
}

// newPathCondition collects the strings with which the condition of a guard compares the path.
func newPathCondition(g Guard) *pathCondition {
	c := &pathCondition{guard: g}
	for _, compared := range when.Reads(g.When).Comparisons {
		if compared.Parts&(policyinfo.Path|policyinfo.Captures) == 0 {
			continue
		}

		lowerValue := strings.ToLower(compared.Value)
		// A wildcard at the end is ignored, so /admin/* and /admin/.* both name /admin/.
		if dir, ok := strings.CutSuffix(strings.TrimRight(lowerValue, ".*"), "/"); ok {
			c.withSlash = append(c.withSlash, dir)
		} else {
			c.withoutSlash = append(c.withoutSlash, lowerValue)
		}
		if compared.Input != "path" { // the matcher path() ignores case
			c.words = append(c.words, strings.FieldsFunc(compared.Value, notLetter)...)
		}
	}

	// A short word comes first, so that it cannot undo the letter case of a longer one that contains it.
	slices.SortFunc(c.words, func(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) })
	c.words = slices.Compact(c.words)
	return c
}

func notLetter(r rune) bool { return !unicode.IsLetter(r) }

// spellings returns a path with and without the letter case and the trailing slash that the condition names.
func (c *pathCondition) spellings(p string) [4]string {
	recased := c.recase(p)
	return [...]string{p, recased, c.toggleSlash(p), c.toggleSlash(recased)}
}

// recase gives the words of a path the letter case that they have in the condition.
func (c *pathCondition) recase(p string) string {
	var recased []byte
	for _, word := range c.words {
		for i := 0; i+len(word) <= len(p); i++ {
			// A word that the condition names in this case stays.
			if found := p[i : i+len(word)]; strings.EqualFold(found, word) && !slices.Contains(c.words, found) {
				if recased == nil {
					recased = []byte(p)
				}
				copy(recased[i:], word)
			}
		}
	}
	if recased == nil {
		return p
	}
	return string(recased)
}

// toggleSlash removes a trailing slash unless the condition names the path with it, and adds one if the
// condition names the path only with it.
func (c *pathCondition) toggleSlash(p string) string {
	bare, hasSlash := strings.CutSuffix(p, "/")
	matchesPath := func(glob string) bool {
		if !strings.Contains(glob, "*") {
			return strings.EqualFold(glob, bare)
		}
		ok, _ := path.Match(glob, strings.ToLower(bare)) // a string may be no valid glob
		return ok
	}

	namedWithSlash := slices.ContainsFunc(c.withSlash, matchesPath)
	switch {
	case hasSlash && !namedWithSlash && bare != "":
		return bare
	case !hasSlash && namedWithSlash && !slices.ContainsFunc(c.withoutSlash, matchesPath):
		return p + "/"
	}
	return p
}
