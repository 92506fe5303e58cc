package hook_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// A response may take any time while the script keeps sending it. One that stalls is cut at the timeout.
func TestStreamsRestartTheTimeout(t *testing.T) {
	const code = `
	const sleep = (s) => new Promise((done) => setTimeout(done, s * 1000))
	async function* chunks(pauses, chunk) { for (const s of pauses) { await sleep(s); yield chunk } }
	export async function requestHandler(ctx) {
		const query = ctx.request().query, all = chunks(query.get("pauses").split(","), query.get("chunk"))
		if (query.get("by") === "stream") return new Response(ReadableStream.from(all))
		for await (const chunk of all) ctx.response().send(chunk)
	}`

	newEngine := func() *js.Engine {
		deps := host.Deps{Fetch: fetch.New(fetch.Options{})}
		return js.NewEngine(hook.WithHookNames(js.Options{Modules: host.Modules(deps), Globals: host.Globals(deps)}))
	}
	lim := js.Limits{CPU: time.Hour}
	program, err := newEngine().Compile(t.Context(), []js.Source{{Name: "test", Code: []byte(code)}}, lim)
	if err != nil {
		t.Fatal(err)
	}

	for name, tt := range map[string]struct {
		query, body string
		kind        js.Kind
		took        time.Duration
	}{
		"progress":     {"chunk=x&pauses=29,29,29,29", "xxxx", 0, 116 * time.Second},
		"a stall":      {"chunk=x&pauses=20,20,31,1", "xx", js.Timeout, 70 * time.Second},
		"a late start": {"chunk=x&pauses=31", "", js.Timeout, 30 * time.Second},
		"empty chunks": {"chunk=&pauses=20,20,20", "", js.Timeout, 30 * time.Second},
	} {
		for _, by := range []string{"stream", "send"} {
			t.Run(name+"/"+by, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					pool := newEngine().NewPool(program, lim, nil)
					t.Cleanup(pool.Close)
					began := time.Now()
					w, err := serve(t, pool, httptest.NewRequest(http.MethodGet, "/?by="+by+"&"+tt.query, nil))
					took := time.Since(began)

					if js.KindOf(err) != tt.kind {
						t.Errorf("the stream ended with %v, want kind %v", err, tt.kind)
					}
					if w.Body.String() != tt.body {
						t.Errorf("the stream sent %q, want %q", w.Body, tt.body)
					}
					if took != tt.took {
						t.Errorf("the stream ended after %s, want %s", took, tt.took)
					}
				})
			})
		}
	}
}

// The CPU limit applies to each chunk of a stream, not to their sum.
func TestStreamsRestartTheCPULimit(t *testing.T) {
	mark.Long(t)
	if testing.Short() {
		t.Skip("computes for seconds")
	}

	const compute = `for (const end = Date.now() + 5; Date.now() < end; );`
	for name, code := range map[string]string{
		"stream": `let n = 300; return new Response(new ReadableStream({ pull(c) { ` + compute +
			` n-- ? c.enqueue("x") : c.close() } }))`,
		"send": `for (let n = 300; n--; ) { ` + compute +
			` s.send("x"); await new Promise((done) => setImmediate(done)) }`,
	} {
		t.Run(name, func(t *testing.T) {
			w, err := serve(t, newPool(t, handlerModule(code), js.Limits{CPU: 400 * time.Millisecond}), get())
			if err != nil || w.Body.String() != strings.Repeat("x", 300) {
				t.Errorf("got %d bytes and %v", w.Body.Len(), err)
			}
		})
	}
}
