package router

import (
	"path"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// routeThatMaps returns a route with a rewrite, or with stripPath if that is empty.
func routeThatMaps(t *testing.T, patterns, rewrite string) *Route {
	t.Helper()
	source := &resource.Route{Paths: strings.Fields(patterns), Rewrite: rewrite, StripPath: rewrite == ""}
	route, err := NewRoute(source, nil, false)
	if err != nil {
		t.Fatal(err)
	}
	return route
}

func TestMapEditedPath(t *testing.T) {
	const refused = "refused"
	tests := []struct{ name, patterns, rewrite, client, edited, want string }{
		{"stripped", "/docs/*", "", "/docs/a/", "/docs/a/index.html", "/a/index.html"},
		{"the most specific pattern", "/a/* /a/b/*", "", "/a/x", "/a/b/x", "/x"},
		{"a trimmed slash", "/docs/*", "", "/docs/", "/docs", "/"},
		{"another destination", "/docs/*", "", "/docs/a", "/v2/a", "/v2/a"},
		{"dots stay below the service", "/docs/*", "", "/docs/a", "/docs/../../a", "/a"},
		{"hidden dots", "/docs/*", "", "/docs/a", "/x/..%2F..%2Fa", refused},
		{"dots that stripping uncovers", "/docs*", "", "/docs/a", "/docs..%2Fa", refused},

		{"rewritten", "/*", "/public/{*}", "/private/", "/private/index.html", "/public/private/index.html"},
		{"escapes stay", "/u/{id}/*", "/v2/{id}/{*}", "/u/7/a", "/u/%37/a%2Fb", "/v2/%37/a%2Fb"},
		{"the hook's own destination", "/u/{id}", "/v2/users/{id}", "/u/7", "/legacy/7", "/legacy/7"},
		{"a destination beside the pattern", "/api/u/{id}", "/v2/{id}", "/api/u/7", "/api/old/7", "/api/old/7"},
		{"a destination below the prefix", "/{name}", "/public/{name}", "/public", "/public/a/b", "/public/a/b"},
		{"a literal pattern", "/a", "/public/a", "/a", "/a/b", "/a/b"},
		{"a further segment", "/{name}", "/public/{name}", "/private", "/private/a", "/public/private/a"},
		{"a further segment after text", "/u/{id}", "/v2/{id}", "/u/7", "/u/7/cart", "/v2/7/cart"},
		{"a removed extension", "/{name}.html", "/public/{name}.html", "/a.html", "/a", "/public/a"},
		{"a removed prefix", "/docs/*", "/public/{*}", "/docs/private/a", "/private/a", "/public/private/a"},
		{"another case", "/Docs/*", "/public/{*}", "/Docs/A", "/docs/a", "/public/a"},
		{"a constant rewrite", "/{name}", "/app.html", "/private", "/private/a", "/app.html"},
		{"dots within the pattern", "/docs/*", "/public/{*}", "/docs/a", "/docs/b/../c", "/public/c"},
		{"dots out of the pattern", "/docs/*", "/public/{*}", "/docs/a", "/docs/../private", refused},
		{"dots that the rewrite uncovers", "/f/{name}.pdf", "/public/{name}", "/f/a.pdf", "/f/...pdf", refused},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got, err := routeThatMaps(t, tt.patterns, tt.rewrite).MapEditedPath(tt.client, tt.edited)
			if err != nil {
				got.Path = refused
			}
			if got.Path != tt.want {
				t.Errorf("%s, edited to %s, becomes %s (%v), want %s", tt.client, tt.edited, got.Path, err, tt.want)
			}
		})
	}
}

// A client cannot use the usual edits of hooks to leave the prefix of a rewrite.
func TestEditedPathsStayBelowRewritePrefix(t *testing.T) {
	routes := []*Route{
		routeThatMaps(t, "/*", "/public/{*}"),
		routeThatMaps(t, "/docs/*", "/public/{*}"),
		routeThatMaps(t, "/{name}", "/public/{name}"),
		routeThatMaps(t, "/docs/{name}", "/public/{name}"),
		routeThatMaps(t, "/{language}/*", "/public/{language}/{*}"),
		routeThatMaps(t, "/{name}.html", "/public/{name}.html"),
	}
	edits := []func(string) string{
		func(p string) string { return strings.TrimSuffix(p, "/") + "/index.html" },
		func(p string) string { return p + ".json" },
		func(p string) string { return strings.TrimSuffix(p, ".html") },
		func(p string) string { return strings.TrimSuffix(p, "/") },
		func(p string) string { return strings.TrimPrefix(p, "/docs") },
		func(p string) string { return strings.ReplaceAll(p, "%2F", "/") },
		strings.ToLower,
		path.Clean,
	}
	parts := strings.Fields("/ / /docs/ private Private .html . .. %2F %2e ; %41")

	rnd := seedtest.Rand(1, 2)
	mapped := 0
	for range 50000 {
		client := "/"
		for range rnd.IntN(5) {
			client += parts[rnd.IntN(len(parts))]
		}
		route := routes[rnd.IntN(len(routes))]
		pattern, _ := route.bestMatcher(urlpath.Normalize(client))
		if pattern == nil || urlpath.HasHiddenDots(client) { // the router refuses such a request
			continue
		}

		edited := edits[rnd.IntN(len(edits))](client)
		got, err := route.MapEditedPath(client, edited)
		if err != nil {
			continue
		}
		mapped++
		if !strings.HasPrefix(got.Path, "/public/") || urlpath.HasHiddenDots(got.Path) {
			t.Fatalf("on %s, %s, edited to %s, becomes %s, want a path below /public/",
				route.Resource.Paths, client, edited, got.Path)
		}
	}
	if mapped < 5000 {
		t.Errorf("%d paths were mapped, want at least 5000", mapped)
	}
}
