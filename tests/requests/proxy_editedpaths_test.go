package requests

import (
	"encoding/json"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// Each of these modules replaces the path with the query parameter to.
const (
	editingHook = `export const requestModifier = (ctx) => { ctx.request().path = ctx.query().get("to") }`

	editingWorker = `export default {
		fetch(request) {
			const url = new URL(request.url);
			url.pathname = url.searchParams.get("to");
			return fetch(new Request(url, request));
		},
	}`

	resendingHook = `import { service } from "dgate";
		export const requestHandler = (ctx) => {
			ctx.request().path = ctx.query().get("to");
			return service("up").fetch(ctx.request());
		}`
)

// Whatever edits the path, the route's stripPath or rewrite applies to the result.
func TestEditedPathsAreStrippedOrRewritten(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL+"/base")
	g.Module("hook", editingHook)
	g.Module("worker", editingWorker)
	g.Module("resend", resendingHook)

	editors := map[string]fields{
		"a hook in use":     fixture.Use(fields{"module": "hook"}),
		"a hook in modules": {"modules": []string{"hook"}},
		"a caddy step":      fixture.Use(fields{"caddy": "uri path_regexp ^.*$ {query.to}"}),
		"a Worker":          fixture.Use(fields{"module": "worker", "origin": true}),
		"service().fetch":   fixture.Use(fields{"module": "resend"}),
	}
	tests := []struct{ url, want string }{
		{url: "/docs/a/?to=/docs/a/index.html", want: "/base/a/index.html"},
		{url: "/docs/a?to=/docs/a", want: "/base/a"},
		{url: "/docs/a?to=/elsewhere", want: "/base/elsewhere"},
		{url: "/site/private/?to=/site/private/index.html", want: "/base/public/private/index.html"},
		{url: "/site/private?to=/site/private", want: "/base/public/private"},
		{url: "/site/private/a?to=/private/a", want: "/base/public/private/a"},
		{url: "/site/a?to=/maintenance.html", want: "/base/maintenance.html"},
	}

	for name, editor := range editors {
		hosts := []string{"127.0.0.1"} // without it, a Worker's changed URL does not lead to the service
		docs := fields{"hosts": hosts, "stripPath": true}
		site := fields{"hosts": hosts, "rewrite": "/public/{*}"}
		maps.Copy(docs, editor)
		maps.Copy(site, editor)
		g.On("/docs/*", docs)
		g.On("/site/*", site)

		for _, tt := range tests {
			if got := upstreamPathOrStatus(g, tt.url); got != tt.want {
				t.Errorf("with %s, GET %s arrives as %s, want %s", name, tt.url, got, tt.want)
			}
		}
		for _, url := range []string{"/docs/a?to=/docs/..;/private", "/site/a?to=/site/..;/private"} {
			if got := upstreamPathOrStatus(g, url); got[0] == '/' {
				t.Errorf("with %s, GET %s arrives as %s, want an error", name, url, got)
			}
		}
	}
}

func TestEditedPathKeepsForwardedPrefix(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
	g.Route("app", "up", editingHook, fields{"forwardPrefix": true})

	for to, want := range map[string]string{"/app/index.html": "/app", "/elsewhere": ""} {
		if got := g.Echo(harness.Request{URL: "/app/?to=" + to}).Headers["X-Forwarded-Prefix"]; got != want {
			t.Errorf("with the path %s, X-Forwarded-Prefix = %q, want %q", to, got, want)
		}
	}
}

// upstreamPathOrStatus returns the path at which a GET arrives, or else the status of its response.
func upstreamPathOrStatus(g *fixture.Gateway, url string) string {
	answer := g.Do(harness.Request{URL: strings.ReplaceAll(url, ";", "%3B")})
	var echo harness.Echo
	if answer.Status != http.StatusOK || json.Unmarshal([]byte(answer.Body), &echo) != nil {
		return strconv.Itoa(answer.Status)
	}
	return echo.Path
}
