package overlap

import (
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// TestIndexAndSearchAgreeWithMatcher compares index and search with the router's matcher, on all short paths.
func TestIndexAndSearchAgreeWithMatcher(t *testing.T) {
	mark.Bulky(t)
	patterns := strings.Fields(
		`/ /* /a /a/ /a* /a/* /a/1 /{x} /{x}/ /{x}/* /{x}/a /a/{x} /a{x} /a{x}/1 /{x}.a /{x}.{y} /{x}.*
		/{x:[0-9]+} /{x:[0-9]{2}}/a /{x:[^a]+} /{x:(?i)A} /{x:a|1} /{x:(a|1)} /{x:.+}.a /{x:.+} /%7B /%7B/{x} /é* /{x:\pL}`,
	)

	paths := []string{"/"}
	for i := 0; len(paths[i]) < 6; i++ {
		for _, r := range "a1./{é" {
			if path := paths[i] + string(r); !strings.Contains(path, "//") {
				paths = append(paths, path)
			}
		}
	}

	var index Index[string]
	matchers := map[string]*pathtree.Pattern{}
	for _, p := range patterns {
		index.Add(RouteKey(nil, "", true, resource.ParsePattern(p)), p)
		matchers[p] = pathtree.Compile(p)
	}

	matches := func(pattern, path string) bool {
		_, ok := matchers[pattern].Match(path, nil)
		return ok
	}
	budget := Budget(1 << 30)

	for _, a := range patterns {
		members := slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return !matches(a, path) })
		candidates := index.Overlapping(nil, RouteKey(nil, "", true, resource.ParsePattern(a)), &budget)
		for _, b := range patterns {
			x, y := PathsOf(resource.ParsePattern(a)), PathsOf(resource.ParsePattern(b))
			example, found := search([]*Set{x, y}, &budget)
			switch {
			case found && !(matches(a, example) && matches(b, example)):
				t.Errorf("%s and %s: %q does not match both", a, b, example)
			case found && !slices.Contains(candidates, b):
				t.Errorf("%s and %s: the index misses %q", a, b, example)
			case !found && slices.ContainsFunc(members, func(path string) bool { return matches(b, path) }):
				t.Errorf("%s and %s overlap", a, b)
			case x.Within(y, &budget) &&
				slices.ContainsFunc(members, func(path string) bool { return !matches(b, path) }):
				t.Errorf("%s is not within %s", a, b)
			}
		}
	}
}
