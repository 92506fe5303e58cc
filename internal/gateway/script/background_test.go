package script_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// What a hook hands to ctx.waitUntil is finished, whatever becomes of the request, and nobody waits
// for it but the end of the process. A fetch that nobody waits for at all is in the log.
func TestWaitUntil(t *testing.T) {
	t.Parallel()
	const audit = `const audit = (ctx) => ctx.waitUntil(fetch(URL).then(r => r.text()).then(console.log)); `
	tests := map[string]struct {
		code string
		next script.Next
		want string // the answer
		logs []string
	}{
		"requestModifier": {
			code: audit + `export const requestModifier = audit`, want: "200 next", logs: []string{"noted"},
		},
		"responseModifier": {
			code: audit + `export const responseModifier = audit`, want: "200 next", logs: []string{"noted"},
		},
		"requestHandler": {
			code: audit + `export const requestHandler = (ctx) => { audit(ctx); ctx.send("x") }`,
			want: "200 x",
			logs: []string{"noted"},
		},
		"both modifiers": {
			code: audit +
				`export const requestModifier = audit; export const responseModifier = async (ctx, up) => { audit(ctx); await up.readBody() }`,
			want: "200 next", logs: []string{"noted", "noted"},
		},
		"errorHandler": {
			code: audit + `export const errorHandler = (ctx) => { audit(ctx); ctx.response().send("sorry") }`,
			next: func(http.ResponseWriter, *http.Request) error { return errors.New("no") },
			want: "200 sorry", logs: []string{"a request failed, and a hook responded", "noted"},
		},
		"throws": {
			code: audit +
				`export const requestModifier = (ctx) => { audit(ctx); throw new Error("x") }; export const errorHandler = (ctx, error) => { ctx.send(error.message) }`,
			want: "200 x", logs: []string{"a hook failed, and errorHandler responded", "noted"},
		},
		"returns a string after it has responded": {
			code: `export const requestHandler = (ctx) => { ctx.response().send("sent"); return "done" }`,
			want: "200 sent",
		},
		"returns null": {code: `export const requestHandler = () => null`, want: "204 "},
		"returns false": {
			code: `export const requestModifier = () => false`, want: "200 next",
			logs: []string{
				"requestModifier returned false, so the request continues: " +
					"to reject the request, return new Response(null, { status: 403 })",
			},
		},
		"returns its response": {
			code: `export const requestHandler = (ctx) => ctx.response().cookie("a", "b")`, want: "204 ",
		},
		"nobody waits": {
			code: `export const requestModifier = () => { fetch(URL) }`, want: "200 next",
			logs: []string{
				"a fetch or other operation was canceled because the hook ended first, and its VM was discarded: close or await it, or pass it to ctx.waitUntil",
			},
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			answered := make(chan struct{})
			notes := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				select {
				case <-answered:
					_, _ = io.WriteString(w, "noted")
				case <-r.Context().Done():
				}
			}))
			t.Cleanup(notes.Close)

			client := fetch.New(fetch.Options{})
			t.Cleanup(client.Close)
			deps := host.Deps{Fetch: client}
			core, logs := observer.New(zapcore.InfoLevel)
			rt := script.NewRuntime(js.Options{Modules: host.Modules(deps), Globals: host.Globals(deps)})
			rt.Configure(script.Options{Logger: zap.New(core)})

			site, err := rt.NewSite(t.Context(), script.SiteOptions{Modules: []*resource.Module{
				{Name: "m.ts", Payload: []byte(strings.ReplaceAll(tt.code, "URL", `"`+notes.URL+`"`))},
			}})
			if err != nil {
				t.Fatal(err)
			}

			next := tt.next
			if next == nil {
				next = respondWith("next")
			}
			srv := serve(t, site, next)
			resp, err := srv.Client().Get(srv.URL)
			if err != nil {
				t.Fatal(err)
			}

			body, _ := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if got := resp.Status[:4] + string(body); got != tt.want {
				t.Errorf("answer %q, want %q", got, tt.want)
			}

			srv.Close() // so that all that the request itself says is in the log
			site.Close()
			close(answered)
			rt.Wait(t.Context())
			var got []string
			for _, e := range logs.All() {
				got = append(got, e.Message)
			}

			if diff := cmp.Diff(tt.logs, got); diff != "" {
				t.Errorf("log (-want +got):\n%s", diff)
			}
		})
	}
}
