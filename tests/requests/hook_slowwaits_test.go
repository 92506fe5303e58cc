package requests

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestTimeoutRejectsOnlyTheCallToAnotherService(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.WithLimits("cpu 5s,timeout 1s"))
	hanging, _ := startHangingServer(t)
	streams := startGate(t)
	g.Service("stock", nil, hanging)
	g.Service("shop", nil, streams.url)

	g.Route("pipe", "shop", `export default { async fetch(request) {
		return new Response((await fetch(request)).body.pipeThrough(new TransformStream()));
	} }`, nil)
	g.Route("call", "", `import { service } from "dgate";
		export const requestHandler = () => service("stock").fetch("/").catch((e) => new Response(e.name));`, nil)

	// The stream is silent for as long as the second request takes, which is the whole timeout.
	stream := openBody(t, g.Site+"/pipe")
	if got := g.Do(harness.Request{URL: "/call"}); got.Body != "TimeoutError" {
		t.Errorf("a hook that catches its timeout responded with %s, want TimeoutError", got)
	}

	streams.open()
	wantWholeBody(t, "the stream", stream)
}

func TestSlowRequestsGiveWay(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.WithLimits("cpu 5s,timeout 1s,vms 1"))
	g.Service("shop", nil, startGate(t).url)
	hanging, _ := startHangingServer(t)
	g.Service("lost", nil, hanging)

	// A quick request ends in requestModifier. A slow one logs when it has the only VM.
	const prelude = `export const requestModifier = (ctx) => {
		if (ctx.request().path.endsWith("/quick")) return new Response();
		console.log("holding " + ctx.request().path);
		return slow(ctx);
	};`
	const readsUpstream = `const slow = () => {}; export const responseModifier = async (ctx, up) => { await up.text() }`
	const keepsVM = `const slow = () => {}; export const responseModifier = () => {}`

	for name, tt := range map[string]struct {
		code   string
		isStep bool
		isLost bool   // the upstream sends no header
		length int    // of a request body that never comes
		want   string // the slow request's status and outcome in the statistics, or "" if they depend on the write
	}{
		"upload": {
			code:   `const slow = async (ctx) => { await ctx.request().text() }`,
			length: 100, want: "408 client",
		},
		"download": {code: `const slow = (ctx) => { for (;;) ctx.response().send("x".repeat(1 << 16)) }`},
		"body":     {code: readsUpstream, want: "503 gateway"},
		"step":     {code: readsUpstream, isStep: true, want: "503 gateway"},

		"kept":      {code: keepsVM, isLost: true, want: "503 upstream"},
		"kept-step": {code: keepsVM, isLost: true, isStep: true, want: "503 upstream"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := &fixture.Gateway{Caddy: g.Caddy, T: t}
			service := "shop"
			if tt.isLost {
				service = "lost"
			}
			g.Route(name, service, prelude+tt.code, nil)
			if tt.isStep {
				g.Route(name, service, "", fixture.Use(fields{"module": name}))
			}

			conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", strings.TrimPrefix(g.Site, "http://"))
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()

			request := fmt.Sprintf("POST /%s HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n", name, tt.length)
			if _, err := io.WriteString(conn, request); err != nil {
				t.Fatal(err)
			}
			// The quote keeps "kept" from matching the entry of "kept-step".
			if err := g.AwaitLog("holding /" + name + `"`); err != nil {
				t.Fatal(err)
			}

			g.AwaitStatus(g.Site+"/"+name+"/quick", http.StatusOK)
			if tt.want == "" {
				return
			}
			g.Eventually(func() error {
				failures := fixture.QueryStats[traffic.Failures](g, "/failures?route="+name).Events
				for _, failure := range failures {
					got := fmt.Sprint(failure.Status, " ", failure.Outcome)
					if got == tt.want && strings.Contains(failure.Reason, "another request needs its VM") {
						return nil
					}
				}
				return fmt.Errorf("the failures are %+v, want a %s that has given way", failures, tt.want)
			})
		})
	}
}
