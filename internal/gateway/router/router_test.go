package router

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/go-chi/chi/v5"

	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

// testPlans makes routes of patterns, with methods by turns. What cannot be stored is left out.
func testPlans(patterns []string) map[string]*Route {
	plans, claimed := map[string]*Route{}, map[string]bool{}
	for i, pattern := range patterns {
		r := &resource.Route{
			Name: fmt.Sprintf("r%d", i), Namespace: "default", Paths: []string{pattern},
			Methods: [][]string{{"GET"}, {"*"}, {"POST", "GET"}}[i%3],
		}

		claims := r.Claims()
		if r.Validate() != nil || slices.ContainsFunc(claims, func(c resource.Claim) bool { return claimed[c.Token] }) {
			continue
		}
		for _, c := range claims {
			claimed[c.Token] = true
		}

		plans[r.Name], _ = NewRoute(r, nil, false) // it has no rewrite
	}

	return plans
}

// pattern returns the route of a method and path on no particular host, with the pattern that matches.
func (rt *Router) pattern(method, path string) (*Route, string) {
	if c := rt.Find(Probe{}, method, path); c != nil {
		return c.Route, c.Pattern().Text
	}
	return nil, ""
}

// FuzzRouter compares the router, made at once and by changes, with a scan of all patterns.
func FuzzRouter(f *testing.F) {
	f.Add("/a/{x}\n/a/b\n/a/*\n/{y}/b\n/*", "/a/b")
	f.Add("/a/b{x}\n/a/bc/{y}\n/a/bc\n/a/{z:[a-c]+}/d", "/a/bc/d")
	f.Add("/v{n}/a\n/v1/{a}\n/v1/*\n/v*", "/v1/a")
	f.Add("/{a}-{b}/c\n/x-y/{c}\n/x-y/c/", "/x-y/c")
	f.Add("//\n//{a}\n/{a}//\n/a}b", "///")
	f.Add("/{a}", "/{a}")
	f.Add("/{a}.pdf\n/{a}\n/{a:.+}.pdf\n/A/*", "/a/b.c.pdf")

	f.Fuzz(func(t *testing.T, text, path string) {
		if len(text) > 200 || !strings.HasPrefix(path, "/") || !utf8.ValidString(urlpath.Normalize(text)) {
			t.Skip()
		}
		patterns := strings.Split(text, "\n")
		plans := testPlans(patterns)
		from := func(patterns []string) *Router {
			before := testPlans(patterns)
			return New(plans, before, New(before, nil, nil))
		}

		fresh := New(plans, nil, nil)
		changed := map[string]*Router{
			"from half of them":  from(patterns[:len(patterns)/2]),
			"from other methods": from(append([]string{"/x"}, patterns...)),
		}

		for _, method := range []string{"GET", "POST", "DELETE"} {
			won, pattern := fresh.pattern(method, path)
			for _, p := range plans {
				matcher := pathtree.Compile(p.Resource.Paths[0])
				_, ok := matcher.Match(path, nil)
				ok = ok && p.Resource.MatchesMethod(method)
				if p == won && !ok {
					t.Errorf("%s %s: found %q, want only a route that matches the request", method, path, pattern)
				}
				if !ok {
					continue
				}

				if won == nil || pathtree.Compare(matcher, pathtree.Compile(won.Resource.Paths[0])) < 0 {
					t.Errorf("%s %s: found %q, want %q or a better match", method, path, pattern, p.Resource.Paths[0])
				}
			}

			for name, rt := range changed {
				if plan, other := rt.pattern(method, path); plan != won {
					t.Errorf("changed %s: %s %s: found %q, want %q", name, method, path, other, pattern)
				}
			}
		}
	})
}

// Each list is in order of precedence, whatever the routes are called.
func TestPrecedence(t *testing.T) {
	for path, list := range map[string]string{
		"/r/q3.final.pdf": "/r/q3.final.pdf /r/q3* /r/{a:.+}.pdf /r/{a:.+} /r/{a}.final.pdf /r/{a}.pdf /r/{a}.{b} /r/{a} /r/* /{a}/{b} /*",
		"/7/secret":       `/{a:\w+}/secret /{a:[0-9]+}/{b} /{a:.+}/* /{a}/secret`,
		"/a/":             "/a/ /a/* /a* /{a}/ /{a}/* /*",
	} {
		for patterns := strings.Fields(list); len(patterns) > 0; patterns = patterns[1:] {
			order := slices.Clone(patterns)
			for range 2 {
				if _, got := New(testPlans(order), nil, nil).pattern("GET", path); got != patterns[0] {
					t.Errorf("%s among %s: found %s, want %s", path, order, got, patterns[0])
				}
				slices.Reverse(order)
			}
		}
	}
}

// Where parameters are whole segments, the router chooses the same pattern as chi.
func TestRouterAgreesWithChi(t *testing.T) {
	random := seedtest.Rand(1, 2)
	generate := func(segments, ends []string) string {
		var b strings.Builder
		for i := range 1 + random.IntN(3) {
			b.WriteString("/" + strings.ReplaceAll(segments[random.IntN(len(segments))], "#", fmt.Sprint(i)))
		}
		return b.String() + ends[random.IntN(len(ends))]
	}

	for range 300 {
		var patterns []string
		for range 20 {
			patterns = append(patterns, generate(
				[]string{"a", "A", "ab", "1", "{p#}", "{p#:[0-9]+}"}, []string{"", "", "/", "/*", "/a*"},
			))
		}

		plans, tree := testPlans(patterns), chi.NewRouter()
		for _, p := range plans {
			tree.Get(p.Resource.Paths[0], http.NotFound)
		}
		rt := New(plans, nil, nil)

		for range 50 {
			path := generate([]string{"a", "A", "ab", "1", "22", "x"}, []string{"", "", "/", "/ab"})
			want := tree.Find(chi.NewRouteContext(), "GET", path)
			if _, got := rt.pattern("GET", path); got != want {
				t.Fatalf("%s among %s: found %q, want %q", path, patterns, got, want)
			}
		}
	}
}

func BenchmarkRouter(b *testing.B) {
	var routes []*resource.Route
	for i := range 10_000 {
		routes = append(routes, &resource.Route{
			Paths: []string{fmt.Sprintf("/api/r%d", i), fmt.Sprintf("/api/r%d/{id}", i)}, Methods: []string{"GET"},
		})
	}

	for _, mode := range []string{"open", "guards"} {
		if mode != "open" {
			routes[0].Use = []byte(`[{"key-auth":{}}]`)
		}
		rt := testRouter(b, routes...)

		for name, path := range map[string]string{"fixed": "/api/r5000", "parameter": "/api/r5000/0A1b2C3d4E5f"} {
			b.Run(mode+"/"+name, func(b *testing.B) {
				r := gatewaytest.Request(b, "GET", path)
				b.ReportAllocs()
				for b.Loop() {
					if _, err := rt.Match(r, nil); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
