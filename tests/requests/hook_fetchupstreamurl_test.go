package requests

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// The proxy appends the request's path and query to the URL from fetchUpstream. It does not repeat them.
func TestFetchUpstreamAppendsOnce(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, testFetchUpstreamAppendsOnce)
}

func testFetchUpstreamAppendsOnce(t *testing.T) {
	t.Parallel()
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.RequestURI)
	}))
	t.Cleanup(up.Close)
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
		want                   string
	}{
		{"whole", `url`, "/whole/7?full=1", false, "/whole/7?full=1"},
		{"encoded", `url.href`, "/encoded/a%20b?q=a%20b", false, "/encoded/a%20b?q=a%20b"},
		{"prefixed", `url.origin + "/v2" + url.pathname`, "/prefixed/7?a=1", false, "/v2/prefixed/7?a=1"},
		{"query", `url.origin + url.search`, "/query/7?full=1", false, "/query/7?full=1"},
		{"added", `(url.searchParams.set("k", "1"), url)`, "/added?q=a%20b&x", false, "/added?q=a+b&x=&k=1"},
		{"stripped", `url`, "/stripped/7", true, "/stripped/7"},
		{"wildcard", `url.origin + "/" + ctx.pathParam("*")`, "/wildcard/7", true, "/7"},
		{
			"bucket", `url.origin + "/buckets/" + url.pathname.split("/")[1]`, "/bucket/bucket", true,
			"/buckets/bucket/bucket",
		},
		{"origin", `url.origin`, "/origin/7?full=1", false, "/origin/7?full=1"},
		{"base", `url.origin + "/v2?key=1"`, "/base/7?key=2&key=1", false, "/v2/base/7?key=1&key=2"},
		{"restored", `url.origin + "/restored"`, "/restored", true, "/restored"},
		{"cleared", `url`, "/cleared/7", false, "/cleared/7"},
	} {
		code := fmt.Sprintf(module, strings.TrimPrefix(up.URL, "http://"), tt.result)
		g.Route(tt.route, "up", code, fields{"stripPath": tt.stripPath})
		if got := g.Do(harness.Request{URL: tt.request}); got.Body != tt.want {
			t.Errorf("returning %s for %s: got %s, want %s", tt.result, tt.request, got, tt.want)
		}
	}

	// A hook that has not read the path cannot have copied it.
	byQuery := fmt.Sprintf(`export const fetchUpstream = (ctx) => "%s/" + ctx.queryParam("site")`, up.URL)
	g.Route("docs", "up", byQuery, fields{"stripPath": false})
	g.WantText("a URL from the query", g.Do(harness.Request{URL: "/docs?site=docs"}).Body, "/docs/docs?site=docs")
}
