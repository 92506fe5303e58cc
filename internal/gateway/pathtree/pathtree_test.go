package pathtree

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/go-chi/chi/v5"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func TestMatch(t *testing.T) {
	for _, tt := range []struct{ pattern, path, want string }{
		{"/reports/{name}.pdf", "/reports/q3.final.pdf", "q3.final"},
		{"/reports/{name}.pdf", "/reports/a.pdf.pdf", "a.pdf"},
		{"/reports/{name}.pdf", "/reports/a/b.pdf", "no match"},
		{"/{name}.pdf/*", "/a.pdf.pdf/b.pdf/c", "a.pdf b.pdf/c"},
		{"/{name}:cancel", "/urn:job:7:cancel", "urn:job:7"},
		{"/{a}-{b}", "/1-2-3", "1 2-3"},
		{"/{slug}-{id:[0-9]+}", "/my-2nd-post-42", "my-2nd-post 42"},
		{`/{v:(\d+)\.(\d+)}.{ext}`, "/1.20.tar.gz", "1.20 tar.gz"},
		{"/{path:.+}.pdf", "/a/b.c/d.pdf", "a/b.c/d"},
		{"/{a}-{b:.+}", "/1-2/3", "no match"},
		{"/{n:[0-9]+}{unit}", "/12px", "12 px"},
		{"/{a}*", "/x/y", "x /y"},
		{"/{id:[0-9]+}/x", "//x", "no match"},
		{"/v{n:[0-9]*}/x", "/v/x", ""},
		{"/%7B%2A/{a}", "/{*/b", "b"},
	} {
		got := "no match"
		if values, ok := Compile(tt.pattern).Match(tt.path, nil); ok {
			got = strings.Join(values, " ")
		}
		if got != tt.want {
			t.Errorf("%s on %s: %q, want %q", tt.pattern, tt.path, got, tt.want)
		}
	}
}

// token is one element of a generated pattern.
type token struct {
	text string
	expr *regexp.Regexp
}

func (t token) variable() bool { return t.text[0] == '{' || t.text == "*" }

// allSplits returns the values of every possible split of the path.
func allSplits(tokens []token, path string) (splits [][]string) {
	if len(tokens) == 0 {
		if path == "" {
			return [][]string{nil}
		}
		return nil
	}

	first, rest := tokens[0], tokens[1:]
	for end := range len(path) + 1 {
		value := path[:end]
		var ok bool
		switch slash := strings.Contains(value, "/"); {
		case !first.variable():
			ok = value == first.text
		case first.text == "*":
			ok = true
		case first.expr != nil:
			ok = first.expr.MatchString(value) && (!slash || (len(rest) > 0 && rest[0].text != "/"))
		default:
			ok = !slash && (value != "" || (len(rest) > 0 && !rest[0].variable()))
		}
		if !ok {
			continue
		}

		for _, split := range allSplits(rest, path[end:]) {
			if first.variable() {
				split = append([]string{value}, split...)
			}
			splits = append(splits, split)
		}
	}

	return splits
}

func pick(random *rand.Rand, from ...string) string { return from[random.IntN(len(from))] }

func randomPattern(random *rand.Rand) (pattern string, tokens []token) {
	tokens = []token{{text: "/"}}
	for i := range 1 + random.IntN(6) {
		switch random.IntN(5) {
		case 0:
			tokens = append(tokens, token{text: fmt.Sprintf("{p%d}", i)})
		case 1:
			expr := pick(random, `[0-9]+`, `.+`, `[a.]+`, `(a|a-1)`, `[^-]{1,2}`, `^1\.?$`, `(?i)é+`, `a/?`)
			tokens = append(tokens, token{fmt.Sprintf("{p%d:%s}", i, expr), regexp.MustCompile("^(?:" + expr + ")$")})
		default:
			tokens = append(tokens, token{text: pick(random, "/", "/", ".", "-", "a", "A", ".a")})
		}
	}
	if random.IntN(4) == 0 {
		tokens = append(tokens, token{text: "*"})
	}

	var b strings.Builder
	for _, t := range tokens {
		b.WriteString(t.text)
	}
	return b.String(), tokens
}

// randomPath mostly follows the pattern, so that many paths match.
func randomPath(random *rand.Rand, tokens []token) string {
	var b strings.Builder
	for i, t := range tokens {
		if i == 0 || (!t.variable() && random.IntN(12) > 0) {
			b.WriteString(t.text)
			continue
		}
		for range random.IntN(4) {
			b.WriteString(pick(random, "a", "a", "1", "1", ".", "-", "/", "A"))
		}
	}
	return b.String()
}

// A pattern matches exactly if some split exists, keeps the values that chi finds, and is found in a tree.
func TestMatchAgainstNaiveMatcher(t *testing.T) {
	mark.Thorough(t)
	mark.Bulky(t)
	random := seedtest.Rand(1, 2)
	var tree *Tree[*Pattern]
	kept, gained := 0, 0

	for i := range 3000 {
		if i%30 == 0 {
			tree = nil
		}
		text, tokens := randomPattern(random)
		p, mux := Compile(text), chi.NewRouter()
		folded := p.Folded()
		mux.Get(text, http.NotFound)

		tree = tree.Update(p, func(all []*Pattern) []*Pattern { return append(all, p) })
		for range 40 {
			path := randomPath(random, tokens)
			splits := allSplits(tokens, path)
			valid := func(values []string) bool {
				return slices.ContainsFunc(splits, func(split []string) bool { return slices.Equal(split, values) })
			}

			values, ok := p.Match(path, nil)
			if ok != (len(splits) > 0) {
				t.Fatalf("matching %s on %s = %t, want %t; possible values: %q", text, path, ok, !ok, splits)
			}
			if ok && !valid(values) {
				t.Fatalf("matching %s on %s gave the values %q, want one of %q", text, path, values, splits)
			}

			before := chi.NewRouteContext()

			// chi also lets a parameter be empty when its regular expression forbids that.
			if mux.Find(before, "GET", path) != "" &&
				(valid(before.URLParams.Values) || !slices.Contains(before.URLParams.Values, "")) {
				kept++
				if !ok || !slices.Equal(values, before.URLParams.Values) {
					t.Fatalf("%s on %s: %t %q, chi has %q", text, path, ok, values, before.URLParams.Values)
				}
			} else if ok {
				gained++
			}

			upper := fold(strings.ToUpper(path))
			if _, loosely := folded.Match(upper, nil); ok && !loosely {
				t.Fatalf("%s matches %s, but its folded form misses %s, want a match", text, path, upper)
			}
			if ok && !slices.Contains(visitedCandidates(tree, upper), p) {
				t.Fatalf("%s matches %s, but the tree skips it for %s, want it visited", text, path, upper)
			}
		}
	}
	if kept < 10_000 || gained < 1000 {
		t.Errorf("%d cases that chi matches and %d that it misses, want at least 10000 and 1000", kept, gained)
	}
}

func visitedCandidates[T any](tree *Tree[T], path string) (values []T) {
	tree.VisitCandidates([]byte(path), func(value T) { values = append(values, value) })
	return values
}

// A backtracking matcher would not finish.
func TestLongPathMatchesWithoutBacktracking(t *testing.T) {
	path := "/" + strings.Repeat("a-", 50_000)
	for _, pattern := range []string{"/{a}-{b}-{c}-{d}-{e}.pdf", "/{a:.+}-{b:.+}-{c}{d}-{e:[0-9]+}.pdf"} {
		for end, want := range map[string]bool{"1.pdf": true, "1.pdx": false} {
			if _, ok := Compile(pattern).Match(path+end, nil); ok != want {
				t.Errorf("%s on …%s: %t", pattern, end, ok)
			}
		}
	}
}

// An update leaves earlier trees intact, and removal frees all nodes.
func TestUpdate(t *testing.T) {
	patterns := []string{"/abc/d", "/abc/{x}", "/ab*", "/{x}/d", "/*"}
	trees := []*Tree[string]{nil}
	for i, text := range patterns {
		trees = append(trees, trees[i].Update(Compile(text), func(all []string) []string { return append(all, text) }))
	}

	last := trees[len(patterns)]
	for _, text := range patterns {
		last = last.Update(Compile(text), func(all []string) []string { return slices.Delete(all, 0, 1) })
	}
	if last != nil {
		t.Errorf("left after removal: %+v", last)
	}

	for i, tree := range trees {
		if got := visitedCandidates(tree, "/abc/d"); !slices.Equal(got, patterns[:i]) {
			t.Errorf("tree %d visits %q", i, got)
		}
	}
}
