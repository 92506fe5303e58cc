package requests

import (
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// Routes do not share responses, and an edit also applies to what is already cached.
func TestCacheFollowsRoutes(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testCacheFollowsRoutes)
}

func testCacheFollowsRoutes(t *testing.T) {
	t.Parallel()
	for _, place := range []string{"service", "site"} {
		config, steps := fixture.Caddyfile, fixture.Use(fixture.With("cache", fields{"ttl": "1h"}))
		if place == "site" {
			config, steps = harness.Replace(
				fixture.Caddyfile,
				"\tdgate\n",
				"\tdgate_cache {\nttl 1h\n}\ndgate\n",
			), nil
		}

		g := fixture.Start(t, config)
		want := func(path string, status int, cacheStatus string) {
			t.Helper()
			if got := g.Do(harness.Request{URL: path}); got.Status != status ||
				!strings.Contains(got.Header.Get("Cache-Status"), cacheStatus) {
				t.Errorf("cache on the %s, %s: want %d and %q, got %s", place, path, status, cacheStatus, got)
			}
		}

		g.Service("up", steps, harness.NewUpstream(t, "up", harness.HTTP).URL)
		for _, name := range []string{"a", "b"} {
			g.Route(name, "up", "", fixture.Use(fixture.With("caddy", "rewrite * /page")))
			want("/"+name, 200, "stored")
			want("/"+name, 200, "hit")
		}

		g.Put("secret", "unrelated", fields{"data": "x"})
		want("/b", 200, "hit")
		g.Route(
			"b", "up", `export const requestModifier = () => new Response("", { status: 403 });`,
			fixture.Use(fixture.With("caddy", "rewrite * /page")),
		)

		want("/b", 403, "")
	}
}

// A cache in front of the gateway does not replay a global header that was computed for another request.
func TestCacheKeepsGlobalHeadersPerRequest(t *testing.T) {
	t.Parallel()
	config := harness.Replace(fixture.Caddyfile, "\tdgate\n", "\tdgate_cache {\nttl 1h\n}\ndgate\n")
	g := fixture.Start(t, harness.Replace(
		config, "\tdgate {\n", "\tdgate {\nglobal_headers {\nX-Tenant {http.request.header.X-Tenant}\n}\n",
	))

	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
	g.Route("a", "up", "", nil)
	for _, tenant := range []string{"one", "two"} {
		if got := g.Do(harness.Request{
			URL: "/a", Header: http.Header{"X-Tenant": {tenant}},
		}); got.Header.Get("X-Tenant") != tenant {
			t.Errorf("tenant %s got %s", tenant, got)
		}
	}
}
