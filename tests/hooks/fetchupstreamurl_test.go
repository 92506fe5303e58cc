package hooks

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// The proxy appends the request's path and query to the URL from fetchUpstream. A URL that has them gets one warning.
func TestFetchUpstreamWarnsOfRepeatedPath(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testFetchUpstreamWarnsOfRepeatedPath)
}

func testFetchUpstreamWarnsOfRepeatedPath(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, up.URL)

	const module = `export const fetchUpstream = (ctx) => {
		const url = new URL(ctx.request().url);
		url.host = %q;
		return %s;
	};
	export const requestModifier = (ctx) => {
		if (ctx.route().name === "cleared") ctx.request().path = "/";
	};`

	for _, tt := range []struct {
		route, result, request string
		stripPath              bool
		wantWarnings           int
	}{
		{"whole", `url`, "/whole/7?full=1", false, 1},
		{"encoded", `url.href`, "/encoded/a%20b", false, 1},
		{"prefixed", `url.origin + "/v2" + url.pathname`, "/prefixed/7", false, 1},
		{"query", `url.origin + url.search`, "/query/7?full=1", false, 1},
		{"stripped", `url`, "/stripped/7", true, 1},
		{"origin", `url.origin`, "/origin/7?full=1", false, 0},
		{"base", `url.origin + "/v2?key=1"`, "/base/7?full=1", false, 0},
		{"restored", `url.origin + "/restored"`, "/restored", true, 0},
		{"cleared", `url`, "/cleared/7", false, 0},
	} {
		code := fmt.Sprintf(module, strings.TrimPrefix(up.URL, "http://"), tt.result)
		g.Route(tt.route, "up", code, fields{"stripPath": tt.stripPath})
		for range 2 {
			g.Echo(harness.Request{URL: tt.request})
		}

		warning := fmt.Sprintf(`return only url.origin","hook":"fetchUpstream","route":%q`, tt.route)
		if got := strings.Count(g.Log(), warning); got != tt.wantWarnings {
			t.Errorf("returning %s for %s: got %d warnings, want %d", tt.result, tt.request, got, tt.wantWarnings)
		}
	}
}
