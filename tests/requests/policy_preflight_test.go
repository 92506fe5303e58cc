package requests

import (
	"net/http"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// A preflight goes to the route that will serve the request, also beside a wider route for all methods.
func TestPreflightBesideCatchAll(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
	route := func(name, path, method string, steps ...fields) {
		g.Put("route", name, fields{
			"paths": []string{path}, "methods": []string{method}, "service": "up", "use": append([]fields{}, steps...),
		})
	}

	route("site", "/*", "*")
	route(
		"orders", "/orders", "POST", fields{"cors": fields{"origins": "https://a.test"}}, fields{"key-auth": fields{}},
	)
	route("keys", "/keys", "POST", fields{"key-auth": fields{}})

	for _, tt := range []struct {
		path, method string
		status       int // 200 is from the upstream
		allowed      string
	}{{"/orders", "POST", 204, "https://a.test"}, {"/orders", "PUT", 200, ""}, {"/keys", "POST", 200, ""}} {
		got := g.Do(harness.Request{
			Method: http.MethodOptions,
			URL:    tt.path,
			Header: http.Header{"Origin": {"https://a.test"}, "Access-Control-Request-Method": {tt.method}},
		})
		if got.Status != tt.status || got.Header.Get("Access-Control-Allow-Origin") != tt.allowed {
			t.Errorf(
				"preflight of %s %s: want %d and the origin %q, got %s", tt.method, tt.path, tt.status, tt.allowed, got,
			)
		}
	}
}
