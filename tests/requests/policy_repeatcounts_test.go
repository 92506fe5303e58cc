package requests

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// In a caddy step, a count such as {2} belongs to its regular expression. Anywhere else it would be a placeholder.
func TestRepeatCountsInDirectives(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
	route := func(directive string) fields {
		return fields{"paths": []string{"/*"}, "service": "up", "use": []fields{{"caddy": directive}}}
	}

	for _, count := range []string{"{2}", "{2,}", "{1,2}"} {
		g.Put("route", "r", route("uri path_regexp ^/[a-z]"+count+"/ /\nrequest_header X-Id \\d"+count+" n"))
		got := g.Echo(harness.Request{URL: g.Site + "/de/shop", Header: map[string][]string{"X-Id": {"a-42"}}})
		if got.Path != "/shop" || got.Headers["X-Id"] != "a-n" {
			t.Errorf("%s: the upstream got %+v", count, got)
		}
	}

	for _, directive := range []string{"rewrite * /new/{1}", "uri path_regexp ^/[a-z]{2}/ /{env.HOME}"} {
		err := g.TryPut(
			"route",
			"r",
			route(directive),
		)
		if err == nil ||
			!strings.Contains(err.Error(), "placeholder") {
			t.Errorf("%s: got %v, want an error about the placeholder", directive, err)
		}
	}
}
