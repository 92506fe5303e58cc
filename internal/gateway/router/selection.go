package router

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
)

// A guard with a condition such as path('/admin/*') protects those paths of the application as a route with that
// pattern would, even if its own route has /*.

// selectedPath is a pattern for client paths that the condition of a barrier singles out.
type selectedPath struct {
	condition     string
	text          string
	exact, folded *pathtree.Pattern
}

// addSelectedPaths adds the paths that a barrier's condition singles out to route.selected, and reports whether there
// are any.
func (route *Route) addSelectedPaths(condition string) bool {
	known := len(route.selected)
	for _, glob := range when.SelectionOf(condition).Globs {
		for _, text := range patternsOfGlob(glob) {
			exact := pathtree.Compile(text)
			selected := selectedPath{condition: condition, text: text, exact: exact, folded: exact.Folded()}
			route.selected = append(route.selected, selected)
		}
	}
	return len(route.selected) > known
}

var (
	wildcards     = regexp.MustCompile(`\*+`)
	escapesBraces = strings.NewReplacer("{", "%7B", "}", "%7D") // so that they begin no parameter
)

// patternsOfGlob converts a glob of a [when.Selection] to route patterns.
func patternsOfGlob(glob string) (patterns []string) {
	literals := wildcards.Split(escapesBraces.Replace(glob), -1)
	if literals[0] != "" {
		return []string{joinWithParams(literals)}
	}

	rest, beginsSegment := strings.CutPrefix(joinWithParams(literals[1:]), "/")
	if beginsSegment {
		return []string{"/" + rest, "/{start:.*/}" + rest}
	}
	return []string{"/{start:.*}" + rest}
}

// joinWithParams returns a pattern in which any text may come between the literals.
func joinWithParams(literals []string) string {
	var b strings.Builder
	b.WriteString(literals[0])
	for i, literal := range literals[1:] {
		if literal == "" { // only the last can be empty
			b.WriteString("*")
		} else {
			fmt.Fprintf(&b, "{part%d:.*}%s", i, literal)
		}
	}
	return b.String()
}

// selections returns the parts of p that the conditions of its route's barriers single out, as the application gets
// them.
func (p *guardedPath) selections() (parts []*guardedPath) {
	for _, selected := range p.route.selected {
		text, ok := p.forwardSelected(selected)
		if !ok {
			continue
		}

		exact := pathtree.Compile(text)
		pattern := &forwardedPattern{exact: exact, folded: exact.Folded(), source: selected.exact, text: text}
		parts = append(parts, &guardedPath{
			forwardedPattern: pattern, route: p.route, index: p.index,
			partOf: p, foldedSource: p.source.Folded(), condition: selected.condition,
		})
	}
	return parts
}

// forwardSelected returns a pattern for what the application gets through p of the selected paths. ok is false unless
// those are more specific than p, and its route replaces at most their beginning.
func (p *guardedPath) forwardSelected(selected selectedPath) (text string, ok bool) {
	if pathtree.Compare(selected.exact, p.source) >= 0 {
		return "", false
	}

	own := p.route.Resource.Paths[p.index]
	if !p.route.Resource.StripPath && p.route.rewriteTemplate == nil {
		ownStart, _, _ := strings.Cut(strings.TrimSuffix(own, "*"), "{")
		mayOverlap := strings.HasPrefix(strings.ToLower(selected.text), strings.ToLower(ownStart))
		basePath := strings.TrimSuffix(p.text, own)
		return basePath + selected.text, mayOverlap
	}

	rest, isBelow := strings.CutPrefix(selected.text, strings.TrimSuffix(own, "*"))
	replacement, keepsRest := strings.CutSuffix(p.text, "*")
	return replacement + rest, isBelow && keepsRest && rest != ""
}

// selects reports whether the condition of g, a barrier of the route, singles out a normal client path.
func (s *search) selects(route *Route, g Guard, path string) bool {
	return slices.ContainsFunc(route.selected, func(selected selectedPath) bool {
		return selected.condition == g.When && s.matchesLoosely(selected.folded, path)
	})
}

// matchesLoosely is matchesFolded for another normal path than that in s.folded.
func (s *search) matchesLoosely(folded *pathtree.Pattern, path string) bool {
	defer func(previous []byte) { s.folded = previous }(s.folded)
	s.folded = pathtree.AppendFolded(nil, strings.TrimSuffix(path, "/")+"/")
	return s.matchesFolded(folded)
}
