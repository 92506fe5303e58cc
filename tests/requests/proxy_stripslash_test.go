package requests

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// With stripPath, a trailing slash that the wildcard matches reaches the upstream.
func TestStripPathKeepsMatchedSlash(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, fixture.Caddyfile)
	g.Put("service", "s", fields{"urls": []string{up.URL + "/v1"}})
	g.Put("route", "r", fields{"paths": []string{"/a*", "/b/*"}, "service": "s", "stripPath": true})
	for path, want := range map[string]string{"/a": "/v1", "/a/": "/v1/", "/a/x": "/v1/x", "/b/": "/v1"} {
		if got := g.Echo(harness.Request{URL: path}).Path; got != want {
			t.Errorf("%s: the upstream got %s, want %s", path, got, want)
		}
	}
}
