package script_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// slowTokens responds after 20 ms.
type slowTokens struct{}

func (slowTokens) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == "/events" { // one event, and no end
		rest, w := io.Pipe()
		context.AfterFunc(r.Context(), func() { w.CloseWithError(r.Context().Err()) })
		return &http.Response{
			StatusCode:    http.StatusOK,
			Header:        http.Header{"Got": {r.Host}},
			Body:          io.NopCloser(io.MultiReader(strings.NewReader("event"), rest)),
			ContentLength: -1,
			Request:       r,
		}, nil
	}

	select {
	case <-time.After(20 * time.Millisecond):
		return &http.Response{
			StatusCode:    http.StatusOK,
			Header:        http.Header{},
			Body:          io.NopCloser(cancelableBody{strings.NewReader("token"), r}),
			ContentLength: -1,
			Request:       r,
		}, nil
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

// cancelableBody fails once its request is canceled, like a body from the network.
type cancelableBody struct {
	io.Reader
	request *http.Request
}

func (b cancelableBody) Read(p []byte) (int, error) {
	if err := b.request.Context().Err(); err != nil {
		return 0, err
	}
	return b.Reader.Read(p)
}

// askFunc sends a request whose client hangs up after patience, and returns the body or the error.
type askFunc func(path string, patience time.Duration) string

// withFakeTime runs a module whose timeout is 200 ms.
func withFakeTime(t *testing.T, code string, test func(*testing.T, askFunc, *observer.ObservedLogs)) {
	t.Helper()
	client := fetch.New(fetch.Options{})
	client.OverrideTransport = slowTokens{}
	deps := host.Deps{Fetch: client}

	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.WarnLevel)
		rt := script.NewRuntime(js.Options{Modules: host.Modules(deps), Globals: host.Globals(deps)})
		rt.Configure(script.Options{Logger: zap.New(core)})
		const prelude = `const sleep = (ms) => new Promise((done) => setTimeout(done, ms)), load = (init) => fetch("http://tokens.test/", init).then((r) => r.text());`
		site, err := rt.NewSite(t.Context(), script.SiteOptions{
			Modules: []*resource.Module{{Name: "main", Payload: []byte(prelude + code)}},
			Limits:  js.Limits{CPU: time.Minute, Timeout: 200 * time.Millisecond},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer site.Close()

		test(t, func(path string, patience time.Duration) string {
			ctx, hangUp := context.WithCancel(t.Context())
			defer hangUp()
			defer time.AfterFunc(patience, hangUp).Stop()
			w := httptest.NewRecorder()
			err := site.Serve(
				w, httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil), "192.0.2.1", new(script.Record), nil,
			)
			if err != nil {
				return err.Error()
			}
			return w.Body.String()
		}, logs)

		time.Sleep(time.Second) // for background work, and a goroutine of esbuild
	})
}

// After any sequence of aborted, failed and timed-out requests, a request gets what it gets from a new VM.
func TestNoRequestHarmsTheNext(t *testing.T) {
	const handler = `
		const endings = {
			wait: (ctx) => token(ctx),
			async runaway() { setTimeout(function f() { f() }, 5) },
			async runawayLater() { sleep(2).then(() => sleep(2)).then(function f() { f() }) },
			async throwingTimer() { setInterval(() => { throw new Error("failed") }, 5) },
			async abandon(ctx) { token(ctx) },
			async throw() { token(); throw new Error("failed") },
			async throwLater() { token(); await sleep(15); throw new Error("failed") },
			async forget() { token() },
			race: () => Promise.race([token(), sleep(5)]),
			async timeout() { await sleep(190); await token() },
			async overflow() { token(); await sleep(5); (function f() { f() })() },
			async never() { token(); await new Promise(() => {}) },
			async background(ctx) { ctx.waitUntil(token()) },
			async backgroundTimeout(ctx) { ctx.waitUntil(sleep(190).then(token)) },
		};
		export const requestHandler = async (ctx) => new Response(await endings[ctx.request().path.slice(1)](ctx));`

	endings := strings.Fields(
		"wait runaway runawayLater throwingTimer abandon throw throwLater forget race timeout overflow never background backgroundTimeout",
	)
	for name, sharing := range map[string]string{
		"single flight": `let p; const token = () => (p ??= load().finally(() => { p = undefined }));`,
		"expiring":      `let p; const token = () => (p ??= load().then((v) => (setTimeout(() => { p = undefined }, 3), v)));`,
		"backoff":       `let p; const token = () => (p ??= sleep(10).then(() => load()).then((v) => (p = undefined, v)));`,
		"signal":        `let p; const token = () => (p ??= load({ signal: AbortSignal.timeout(100) }).then((v) => (p = undefined, v)));`,
		"response":      `let p; const token = async (ctx) => { const r = await (p ??= fetch("http://tokens.test/")); if (ctx) return p = undefined, r.clone().text() };`,
		"signal event":  `let p; const token = () => (p ??= new Promise((done) => AbortSignal.any([AbortSignal.timeout(10)]).addEventListener("abort", done)).then(() => (p = undefined, "token")));`,
		"late signal":   `let p; const token = () => { const s = AbortSignal.timeout(250); return p ??= sleep(10).then(() => (s.throwIfAborted(), p = undefined, "token")) };`,
		"jobs":          `const jobs = []; let id; const token = (ctx) => new Promise((done) => { jobs.push(() => (ctx?.request().path, done("token"))); id ??= setInterval(() => jobs.shift()?.(), 8) });`,
		"queue":         `let tail = Promise.resolve(); const token = () => (tail = tail.then(() => load()));`,
		"lock":          `let busy; const token = async () => { while (busy) await sleep(2); busy = true; try { await sleep(7); return await load() } finally { busy = false } };`,
		"batch":         `const all = []; const token = () => new Promise((done) => { if (all.push(done) === 1) setTimeout(() => { const p = load(); all.splice(0).forEach((f) => f(p)) }, 10) });`,
	} {
		random := seedtest.Rand(44, uint64(len(sharing)))
		millis := func(choices ...int) time.Duration {
			return time.Duration(choices[random.IntN(len(choices))]) * time.Millisecond
		}

		t.Run(name, func(t *testing.T) {
			withFakeTime(t, sharing+handler, func(t *testing.T, ask askFunc, _ *observer.ObservedLogs) {
				want := ask("/wait", time.Hour)
				if want != "token" {
					t.Fatalf("a new VM: %s", want)
				}

				for range 20 {
					var history []string
					for range 1 + random.IntN(3) {
						ending, patience, pause := endings[random.IntN(len(endings))], millis(
							1, 12, 20, 999, 999,
						), millis(0, 0, 4, 50, 300)
						history = append(history, fmt.Sprintln(ending, patience, ask("/"+ending, patience), pause))
						time.Sleep(pause)
					}
					if got := ask("/wait", time.Hour); got != want {
						t.Fatalf("got %q after\n%s", got, history)
					}
				}
			})
		})
	}
}

func TestTimersOutliveHooks(t *testing.T) {
	const kept, discarded = "a timer outlives its hook", "its VM was discarded"
	for name, tt := range map[string]struct{ first, second, want, warning string }{
		"overdue":     {first: `setTimeout(() => { v = "ran" }, 10)`, want: "ran", warning: kept},
		"not yet due": {first: `setTimeout(() => { v = "ran" }, 60)`, want: "old", warning: kept},
		"awaited": {
			first: `p = sleep(60).then(() => load())`, second: `v = await p`, want: "token", warning: kept,
		},
		"cleared": {
			first:   `p = setTimeout(() => { v = "ran" }, 60)`,
			second:  `clearTimeout(p); await sleep(30)`,
			want:    "old",
			warning: kept,
		},
		"interval": {
			first: `v = 0; setInterval(() => v++, 10)`, second: `await sleep(15)`, want: "2", warning: kept,
		},
		"signal":         {first: `p = AbortSignal.timeout(10)`, second: `v = p.reason.name`, want: "TimeoutError"},
		"signal handler": {first: `AbortSignal.timeout(10).onabort = () => { v = "ran" }`, want: "ran", warning: kept},
		"signal unheard": {
			first: `p = AbortSignal.timeout(10); p.addEventListener("abort", load); p.removeEventListener("abort", load)`,
			want:  "old",
		},
		"fetch":    {first: `setTimeout(() => { v = load() }, 10)`, want: "new", warning: discarded},
		"overflow": {first: `setTimeout(function f() { f() }, 10)`, want: "new", warning: discarded},
		"unread response": {
			first: `p = await fetch("http://tokens.test/")`, second: `v = await p.text()`, want: "token",
		},
		"many": {
			first: `for (let i = 0; i < 1001; i++) setTimeout(() => {}, 99)`, want: "new", warning: "too many timers",
		},
		"many intervals": {
			first: `for (let i = 0; i < 17; i++) setInterval(() => {}, 99)`, want: "new", warning: "too many timers",
		},
		"another request": {
			first:   `const { send } = ctx; p = sleep(60).then(async () => { await load(); await sleep(1); send("secret") })`,
			second:  `v = await p.catch((e) => e.message)`,
			want:    "request is finished",
			warning: kept,
		},
	} {
		t.Run(name, func(t *testing.T) {
			code := fmt.Sprintf(`let v = "new", p; export const requestHandler = async (ctx) => {
				if (ctx.request().path === "/first") { v = "old"; %s } else { %s }
				return new Response(String(v)) }`, tt.first, tt.second)
			withFakeTime(t, code, func(t *testing.T, ask askFunc, logs *observer.ObservedLogs) {
				ask("/first", time.Hour)
				time.Sleep(50 * time.Millisecond)
				if got := ask("/second", time.Hour); got != tt.want {
					t.Errorf("got %q, want %q", got, tt.want)
				}
				if n := logs.FilterMessageSnippet(tt.warning).Len(); n != min(len(tt.warning), 1) {
					t.Errorf("%d warnings with %q in %v", n, tt.warning, logs.All())
				}
			})
		})
	}
}

// What a first request leaves behind decides whether a second one finds v "old" or gets a new VM.
func TestLeftoversDecideWhetherVMIsReused(t *testing.T) {
	const finished = "request is finished"
	for name, tt := range map[string]struct{ first, second, want string }{
		"hang-up": {`await (p = load({ signal: request.signal }))`, `await p`, "new"},
		"aborted fetch": {
			`const c = new AbortController(); load({ signal: c.signal }).catch((e) => { v = e.name }); c.abort()`,
			``,
			"AbortError",
		},
		"canceled stream": {
			`for await (const _ of (await events()).body.pipeThrough(new TextDecoderStream())) break`, ``, "old",
		},
		"unread response": {`p = await events()`, `await p?.clone().text()`, "new"},
		"saved method":    {`setInterval(leak, 3)`, `await sleep(5)`, finished},
		"continuation": {
			`new Promise((go) => { p = go }).then(async () => { await sleep(1); leak() })`,
			`p(); await sleep(5)`,
			finished,
		},
		"thenable": {`sleep(3).then(() => ({ then: leak }))`, `await sleep(5)`, finished},
		"earlier Host": {
			`const { headers } = request; p = sleep(3).then(() => events({ headers }))`,
			`v = (await p).headers.get("Got") === "example.com"`,
			"false",
		},
	} {
		t.Run(name, func(t *testing.T) {
			code := fmt.Sprintf(`let v = "new", p; const events = (init) => fetch("http://tokens.test/events", init);
				export default { async fetch(request, env, { send }) {
					const leak = () => { try { send("secret") } catch (e) { v = e.message } };
					if (request.url.endsWith("/first")) { v = "old"; %s } else { %s }
					return new Response(String(v)) } }`, tt.first, tt.second)
			withFakeTime(t, code, func(t *testing.T, ask askFunc, _ *observer.ObservedLogs) {
				ask("/first", 10*time.Millisecond)
				if got := ask("/second", time.Hour); got != tt.want {
					t.Errorf("got %q, want %q", got, tt.want)
				}
			})
		})
	}
}

// Only a response that takes too long to buffer costs the VM, and it delays the hook by no more than that time.
func TestUnreadResponseDelay(t *testing.T) {
	const code = `let calls = 0; export const requestHandler = async (ctx) => {
		await fetch("http://tokens.test" + ctx.request().path); return new Response(String(++calls)) }`
	withFakeTime(t, code, func(t *testing.T, ask askFunc, logs *observer.ObservedLogs) {
		var got []string
		for _, path := range []string{"/", "/events", "/"} {
			start := time.Now()
			got = append(got, ask(path, time.Hour), time.Since(start).String())
		}
		if want := "1 20ms 2 25ms 1 20ms"; strings.Join(got, " ") != want ||
			logs.FilterMessageSnippet("large or slow response").Len() != 1 {
			t.Errorf("got %v, want %s and one warning in %v", got, want, logs.All())
		}
	})
}
