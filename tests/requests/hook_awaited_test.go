package requests

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// startHangingServer returns the URL of a server that responds to /ok, stalls in the body of /body, and otherwise
// before the header. arrived gets a value for each request that it leaves waiting.
func startHangingServer(t *testing.T) (url string, arrived <-chan struct{}) {
	t.Helper()
	arrivals := make(chan struct{}, 100)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/ok":
			return
		case "/body":
			w.Header().Set("Content-Type", "application/json")
			_ = http.NewResponseController(w).Flush()
		}

		arrivals <- struct{}{}
		select {
		case <-r.Context().Done():
		case <-t.Context().Done():
		}
	}))
	t.Cleanup(server.Close)
	return server.URL, arrivals
}

func TestTimeoutNamesWhatTheHookAwaited(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	url, _ := startHangingServer(t)
	g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "timeout 2s", "timeout 3s"))
	g.Service("sessions", nil, url)
	g.Service("quick", nil, url+"/ok")
	g.Service("stalling", nil, url+"/body")

	handler := func(body string) string {
		return `import { service } from "dgate";
		import { getOrSetCache } from "dgate/storage";
		export const requestHandler = async () => { ` + body + ` };
		export const errorHandler = (ctx, error) => new Response(error.message, { status: 504 });`
	}
	const (
		ownTimeout = "the option timeout of fetch)"
		sessions   = ", waiting for service sessions (to give up sooner, set its requestTimeout, or " + ownTimeout
	)

	tests := map[string]struct {
		code string
		want string // the end of the reason
	}{
		"service": {
			code: handler(`await service("quick").fetch("/"); await service("sessions").fetch("/?key=hidden")`),
			want: sessions,
		},
		"body": {
			code: handler(`await (await service("stalling").fetch("/")).text()`),
			want: ", waiting for service stalling (to give up sooner, set " + ownTimeout,
		},
		"host": {
			code: handler(`await fetch("` + url + `/hidden")`),
			want: ", waiting for " + strings.TrimPrefix(url, "http://") + " (to give up sooner, set " + ownTimeout,
		},
		"shared": { // one of the two clients waits only for the other
			code: handler(`await getOrSetCache("token", () => service("sessions").fetch("/"), { ttl: 60 })`),
			want: sessions,
		},
		"unread": {
			code: handler(`await service("stalling").fetch("/"); await new Promise((r) => setTimeout(r, 60000))`),
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := &fixture.Gateway{Caddy: g.Caddy, T: t}
			g.Route(name, "", tt.code, nil)

			// errorHandler may show its error to the client, who must not learn the names.
			results := g.AtOnce(2, "/"+name, "", "took longer than 3s")
			if results["ok"] != 2 {
				t.Errorf("the clients got %v, want the message without what was awaited", results)
			}

			want := "took longer than 3s" + tt.want
			for _, failure := range g.AwaitFailures("route="+name, 2) {
				if !strings.HasSuffix(failure.Reason, want) {
					t.Errorf("the reason is %q, want it to end with %q", failure.Reason, want)
				}
			}
			if err := g.AwaitLog(`module.default.` + name + `.*` + regexp.QuoteMeta(want+`"`)); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestOwnTimeoutOfFetchNamesTheService(t *testing.T) {
	t.Parallel()
	url, _ := startHangingServer(t)
	g := fixture.Start(t, fixture.WithLimits("cpu 5s,timeout 5m"))
	g.Service("sessions", nil, url)
	g.Route("login", "", `import { service } from "dgate";
		export const requestHandler = () => service("sessions").fetch("/", { timeout: "100ms" });`, nil)

	g.Expect("500 GET /login")
	reason := g.AwaitFailures("route=login", 1)[0].Reason
	g.WantText("the reason", reason, "TimeoutError: fetch timed out after 100ms, waiting for service sessions")
}

func TestClientThatLeavesNamesWhatTheHookAwaited(t *testing.T) {
	t.Parallel()
	modules := map[string]string{
		"waiting": `export default { fetch: (request) => fetch(request) };`,
		// On a busy node, the client can leave before the first script has begun to wait.
		"running": `export default { fetch(request) { fetch(request); for (;;); } };`,
	}
	g := fixture.Start(t, fixture.WithLimits("cpu 1m,timeout 5m"))

	for name, source := range modules {
		url, arrived := startHangingServer(t)
		g.Service(name, nil, url)
		g.Route(name, name, source, nil)

		ctx, leave := context.WithCancel(t.Context())
		go func() { _, _ = harness.Do(ctx, harness.Request{URL: g.Site + "/" + name}) }()
		receive(t, arrived, "a request to the upstream")
		leave()
		g.WantText("the reason", g.AwaitFailures("route="+name, 1)[0].Reason, "waiting for service "+name)
	}
}

func TestLackOfVMsNamesWhatHooksAwait(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	url, arrived := startHangingServer(t)
	g := fixture.Start(t, fixture.WithLimits("cpu 5s,timeout 5m,vms 2"))
	g.Service("events", nil, url)

	const call = `service("events").fetch("/")`
	for name, code := range map[string]string{
		"awaited": `export const requestHandler = () => ` + call,
		"kept":    `export const requestModifier = () => {}; export const responseModifier = () => {};`,
	} {
		routeService := ""
		if name == "kept" {
			routeService = "events"
		}
		g.Route(name, routeService, `import { service } from "dgate";`+code, nil)

		for range 2 {
			go func() { _, _ = harness.Do(t.Context(), harness.Request{URL: g.Site + "/" + name}) }()
			receive(t, arrived, "a request to the upstream")
		}
		g.Expect(fmt.Sprint(http.StatusServiceUnavailable, " GET /", name))

		const want = "; hooks are waiting for service events (to give up sooner, set its requestTimeout"
		g.WantText("the reason of "+name, g.AwaitFailures("route="+name, 1)[0].Reason, "(limit vms)", want)
		if err := g.AwaitLog(regexp.QuoteMeta(want) + `.*"/` + name + `"`); err != nil {
			t.Error(err)
		}
	}
}

func TestHungBackgroundWorkFailsNoRequest(t *testing.T) {
	t.Parallel()
	url, arrived := startHangingServer(t)
	g := fixture.Start(t, fixture.WithLimits("cpu 5s,timeout 5m,vms 2"))
	g.Service("events", nil, url)
	g.Route("shop", "", `import { service } from "dgate";
	export const requestHandler = (ctx) => {
		ctx.waitUntil(service("events").fetch("/"));
		return new Response("offers");
	}`, nil)

	for range 5 {
		g.ExpectStatus("/shop", http.StatusOK)
		receive(t, arrived, "a report")
	}

	g.AwaitEvent("waitUntil", event.Failing)
	if err := g.AwaitLog(`canceled because a request needs its VM`); err != nil {
		t.Error(err)
	}
}

func TestHungBackgroundWorkOfOpenResponsesFailsNoRequest(t *testing.T) {
	t.Parallel()
	url, _ := startHangingServer(t)
	g := fixture.Start(t, fixture.WithLimits("cpu 5s,timeout 5m,vms 1"))
	g.Service("events", nil, url)

	const report = `ctx.waitUntil(service("events").fetch("/"))`
	worker := func(body string) string {
		return `export default { async fetch(request, env, ctx) { ` + report + `; ` + body + ` } }`
	}

	for name, tt := range map[string]struct {
		code         string
		feedsTheBody bool
	}{
		"request":  {code: `export const requestModifier = (ctx) => { ` + report + ` }`},
		"response": {code: `export const responseModifier = (ctx) => { ` + report + ` }`},
		"worker":   {code: worker(`return fetch(request)`)},
		"listener": {code: worker(`request.signal.onabort = () => {}; return fetch(request)`)},
		"pipe": {feedsTheBody: true, code: worker(`const { readable, writable } = new TransformStream();
			ctx.waitUntil((await fetch(request)).body.pipeTo(writable));
			return new Response(readable)`)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := &fixture.Gateway{Caddy: g.Caddy, T: t}
			streams := startGate(t)
			g.Service(name, nil, streams.url)
			g.Route(name, name, `import { service } from "dgate";`+tt.code, nil)

			first := openBody(t, g.Site+"/"+name)
			if tt.feedsTheBody {
				g.ExpectStatus("/"+name, http.StatusServiceUnavailable)
			} else {
				openBody(t, g.Site+"/"+name)
			}

			streams.open()
			wantWholeBody(t, "the first response", first)
		})
	}
}
