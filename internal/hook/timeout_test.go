package hook_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/storage"
)

const (
	// long is how long the slow clients and services of these tests take. The timeout is 30 s.
	long = 10 * time.Minute
	// catchTime is what a hook gets after its timeout has rejected a call.
	catchTime = time.Second
)

// pausingBody yields "a", and "b" a long time later.
func pausingBody(ctx context.Context) io.ReadCloser {
	r, w := io.Pipe()
	context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })

	go func() {
		_, _ = io.WriteString(w, "a")
		select {
		case <-time.After(long):
		case <-ctx.Done():
			return
		}
		_, _ = io.WriteString(w, "b")
		w.Close()
	}()
	return r
}

// slowService responds with "ab". The path /header delays the header, and /body a part of the body.
type slowService struct{}

func (slowService) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body != nil {
		_, _ = io.Copy(io.Discard, r.Body)
	}

	res := &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, ContentLength: -1, Request: r}
	res.Body = io.NopCloser(strings.NewReader("ab"))
	switch r.URL.Path {
	case "/header":
		select {
		case <-time.After(long):
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	case "/body":
		res.Body = pausingBody(r.Context())
	}
	return res, nil
}

// slowReader is a client that takes a long time for each write, unless that gets a deadline.
type slowReader struct {
	*httptest.ResponseRecorder
	deadline chan struct{}
}

func newSlowReader() slowReader { return slowReader{httptest.NewRecorder(), make(chan struct{})} }

func (c slowReader) Write(p []byte) (int, error) {
	select {
	case <-time.After(long):
		return c.ResponseRecorder.Write(p)
	case <-c.deadline:
		return 0, io.ErrClosedPipe
	}
}

func (c slowReader) SetWriteDeadline(time.Time) error {
	close(c.deadline)
	return nil
}

// withSlowServices runs test in a bubble, with a module that has imported service and getOrSetCache. The route's own
// service is "svc".
func withSlowServices(t *testing.T, lim js.Limits, code string, test func(*testing.T, *js.Pool)) {
	t.Helper()
	newEngine := func() *js.Engine {
		client := fetch.New(fetch.Options{})
		client.Services = func(_ context.Context, _, name string) (*url.URL, http.RoundTripper, error) {
			return &url.URL{Scheme: "http", Host: name}, slowService{}, nil
		}
		deps := host.Deps{Fetch: client, Cache: storage.New()}
		return js.NewEngine(hook.WithHookNames(js.Options{Modules: host.Modules(deps), Globals: host.Globals(deps)}))
	}

	lim.CPU = time.Hour
	code = `import { service } from "dgate"; import { getOrSetCache } from "dgate/storage";
		const sleep = (s) => new Promise((done) => setTimeout(done, s * 1000));` + code
	program, err := newEngine().Compile(t.Context(), []js.Source{{Name: "test", Code: []byte(code)}}, lim)
	if err != nil {
		t.Fatal(err)
	}

	synctest.Test(t, func(t *testing.T) {
		pool := newEngine().NewPool(program, lim, nil)
		t.Cleanup(pool.Close)
		test(t, pool)
	})
}

func worker(body string) string {
	return `export default { async fetch(request, env, ctx) { ` + body + ` } }`
}

// serveWorker is like serve, but the Worker runs in front of a slowService, and returns its VM when it has ended.
func serveWorker(pool *js.Pool, w http.ResponseWriter, r *http.Request) error {
	vm, err := pool.Get(r.Context())
	if err != nil {
		return err
	}
	defer pool.Put(vm)

	s := hook.NewScope(w, r, newScopeInfo())
	s.SetOwnHostTransport(slowService{})
	err = s.RequestHandler(vm)

	var background sync.WaitGroup
	defer background.Wait()
	if finish := s.TakeBackgroundWork(); finish != nil {
		background.Go(func() { _ = finish() })
	}
	return errors.Join(err, s.SendPendingResponse())
}

// requestFor returns a request whose body is slow if the path is /upload.
func requestFor(ctx context.Context, path string) *http.Request {
	if path == "/upload" {
		return httptest.NewRequestWithContext(ctx, http.MethodPost, path, pausingBody(ctx))
	}
	return httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil)
}

func TestWhatTheTimeoutCounts(t *testing.T) {
	const (
		timeout = js.DefaultTimeout
		hang    = `service("stock").fetch("/header")`
	)

	for name, tt := range map[string]struct {
		path, code string
		body       string
		kind       js.Kind
		took       time.Duration
	}{
		"the origin's header": {"/header", `return fetch(request)`, "ab", 0, long},
		"the origin's body":   {"/body", `return new Response(await (await fetch(request)).text())`, "ab", 0, long},
		"the origin's stream": {
			"/body", `return new Response((await fetch(request)).body.pipeThrough(new TransformStream()))`,
			"ab", 0, long,
		},
		"the own service by name": {"/", `return service("svc").fetch("/header")`, "ab", 0, long},
		"an upload":               {"/upload", `return new Response(await request.text())`, "ab", 0, long},
		"an upload through ctx":   {"/upload", `return new Response(await ctx.request().text())`, "ab", 0, long},
		"an upload to another service": {
			"/upload", `return service("stock").fetch("/", { method: "POST", body: request.body })`, "ab", 0, long,
		},

		"the time around a pause": {
			"/header", `await sleep(20); await fetch(request); await sleep(20)`, "", js.Timeout, long + timeout,
		},
		"another service": {"/", `await ` + hang, "", js.Timeout, timeout},
		"a caught header": {"/", `return ` + hang + `.catch((e) => new Response(e.name))`, "TimeoutError", 0, timeout},
		"a caught body": {
			"/", `return (await service("stock").fetch("/body")).text().catch((e) => new Response(e.name))`,
			"TimeoutError", 0, timeout,
		},
		"a fallback to the origin": {
			"/header", `return ` + hang + `.catch(() => fetch(request))`, "ab", 0, timeout + long,
		},
		"an earlier response": {
			"/body", `const earlier = await fetch(request); return ` + hang + `.catch(() => earlier)`,
			"ab", 0, timeout + long,
		},
		"endless retries": {"/", `for (;;) await ` + hang + `.catch(() => {})`, "", js.Timeout, timeout + catchTime},
		"a response that outlasts background work": {
			"/body", `ctx.waitUntil(` + hang + `); return fetch(request)`, "ab", 0, long,
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSlowServices(t, js.Limits{}, worker(tt.code), func(t *testing.T, pool *js.Pool) {
				w := httptest.NewRecorder()
				began := time.Now()
				err := serveWorker(pool, w, requestFor(t.Context(), tt.path))

				if js.KindOf(err) != tt.kind || (tt.kind == 0 && err != nil) {
					t.Errorf("the hook ended with %v, want kind %v", err, tt.kind)
				}
				if took := time.Since(began); w.Body.String() != tt.body || took != tt.took {
					t.Errorf("got %q after %s, want %q after %s", w.Body, took, tt.body, tt.took)
				}
			})
		})
	}
}

// A module variable may hold the rejected promise.
func TestCaughtTimeoutRetiresTheVM(t *testing.T) {
	code := worker(`return service("stock").fetch("/header").catch(() => new Response())`)
	withSlowServices(t, js.Limits{}, code, func(t *testing.T, pool *js.Pool) {
		err := serveWorker(pool, httptest.NewRecorder(), get())
		if total, _ := pool.Stats(); err != nil || total != 0 {
			t.Errorf("got %v and %d VMs, want no error and no VM", err, total)
		}
	})
}

func TestTimeoutPausesForASlowReader(t *testing.T) {
	const size = 1 << 20
	code := worker(`await sleep(1); ctx.response().send("x".repeat(1 << 20));
		await sleep(1); ctx.response().send("y")`)
	withSlowServices(t, js.Limits{}, code, func(t *testing.T, pool *js.Pool) {
		client := newSlowReader()
		if err := serveWorker(pool, client, get()); err != nil || client.Body.Len() != size+1 {
			t.Errorf("got %d bytes and %v, want %d bytes", client.Body.Len(), err, size+1)
		}
	})
}

func TestTimeoutPausesForTheUpstreamsBody(t *testing.T) {
	const code = `export async function responseModifier(ctx, up) { up.writeBody((await up.text()).toUpperCase()) }`
	withSlowServices(t, js.Limits{}, code, func(t *testing.T, pool *js.Pool) {
		res := &http.Response{StatusCode: 200, Header: http.Header{}, Body: pausingBody(t.Context()), ContentLength: -1}
		if err := newScope(httptest.NewRecorder(), get()).ResponseModifier(borrow(t, pool), res); err != nil {
			t.Fatalf("ResponseModifier() = %v, want no error", err)
		}
		if got := readAll(t, res.Body); got != "AB" {
			t.Errorf("the body is %q, want AB", got)
		}
	})
}

func TestTimeoutCountsOnceTheClientHasLeft(t *testing.T) {
	const stay = time.Minute
	for name, tt := range map[string]struct {
		code string
		want time.Duration
	}{
		"plain": {`return fetch(request)`, stay},
		"listener": {
			`request.signal.onabort = () => {}; return service("svc").fetch("/header")`, stay + js.DefaultTimeout,
		},
		"background": {`ctx.waitUntil(fetch(request)); return new Response()`, stay + js.DefaultTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			withSlowServices(t, js.Limits{}, worker(tt.code), func(t *testing.T, pool *js.Pool) {
				ctx, leave := context.WithCancel(t.Context())
				time.AfterFunc(stay, leave)

				began := time.Now()
				_ = serveWorker(pool, httptest.NewRecorder(), requestFor(ctx, "/header"))
				if took := time.Since(began); took != tt.want {
					t.Errorf("the VM was held for %s, want %s", took, tt.want)
				}
			})
		})
	}
}

func TestOverdueCallGivesWay(t *testing.T) {
	const code = `const path = new URL(request.url).pathname;
		if (path === "/download") return void ctx.response().send("x".repeat(1 << 20));
		return path === "/upload" ? new Response(await ctx.request().text()) : fetch(request)`

	for _, path := range []string{"/header", "/upload", "/download"} {
		t.Run(path[1:], func(t *testing.T) {
			withSlowServices(t, js.Limits{VMs: 2}, worker(code), func(t *testing.T, pool *js.Pool) {
				start := func() <-chan error {
					ended := make(chan error, 1)
					go func() { ended <- serveWorker(pool, newSlowReader(), requestFor(t.Context(), path)) }()
					time.Sleep(time.Second)
					return ended
				}
				older, younger := start(), start()

				if err := serveWorker(pool, httptest.NewRecorder(), get()); js.KindOf(err) != js.Busy {
					t.Errorf("before the timeout, a new request got %v, want kind busy", err)
				}

				time.Sleep(js.DefaultTimeout)
				if err := serveWorker(pool, httptest.NewRecorder(), get()); err != nil {
					t.Errorf("after the timeout, a new request got %v, want no error", err)
				}
				if err := <-older; !errors.Is(err, js.ErrGaveWay) || js.KindOf(err) != js.Busy {
					t.Errorf("the older call ended with %v, want it to give way, with kind busy", err)
				}
				if err := <-younger; err != nil {
					t.Errorf("the younger call ended with %v, want no error", err)
				}
			})
		})
	}
}

func TestOverdueCallGivesUpTheMemoryOfItsBody(t *testing.T) {
	const size = 1 << 20
	code := worker(`await request.arrayBuffer(); return new Response()`)
	withSlowServices(t, js.Limits{Heap: 2 * size, Body: size}, code, func(t *testing.T, pool *js.Pool) {
		upload := func(end io.Reader) error {
			body := io.MultiReader(strings.NewReader(strings.Repeat("x", size-2)), end)
			return serveWorker(pool, httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", body))
		}

		ended := make(chan error, 2)
		for range cap(ended) {
			go func() { ended <- upload(pausingBody(t.Context())) }()
			time.Sleep(js.DefaultTimeout)
		}
		time.Sleep(time.Second)

		if err := upload(http.NoBody); err != nil {
			t.Errorf("a quick upload got %v, want no error", err)
		}
		if err := <-ended; !errors.Is(err, js.ErrGaveWay) {
			t.Errorf("the first slow upload ended with %v, want it to give way", err)
		}
		<-ended
	})
}

// One lost request must not keep a value from all other callers.
func TestTimeoutCountsWhileOthersAwaitAValue(t *testing.T) {
	code := worker(`const compute = async () => (await fetch(request)).text();
		return new Response(await getOrSetCache("report", compute, { ttl: 60 }))`)
	withSlowServices(t, js.Limits{}, code, func(t *testing.T, pool *js.Pool) {
		leader := make(chan error, 1)
		go func() { leader <- serveWorker(pool, httptest.NewRecorder(), requestFor(t.Context(), "/header")) }()

		time.Sleep(time.Minute)
		go func() { _ = serveWorker(pool, httptest.NewRecorder(), get()) }()
		time.Sleep(js.DefaultTimeout / 2)

		w := httptest.NewRecorder()
		if err := serveWorker(pool, w, get()); err != nil || w.Body.String() != "ab" {
			t.Errorf("a later caller got %q and %v, want the value", w.Body, err)
		}
		if err := <-leader; js.KindOf(err) != js.Timeout || !strings.Contains(err.Error(), "raise timeout") {
			t.Errorf("the first caller ended with %v, want kind timeout, and the advice to raise that", err)
		}
	})
}

// The watchdog needs the real clock.
func TestTimeoutCountsComputingDuringAPause(t *testing.T) {
	pool := newPool(t, worker(`request.text();
		for (;;) {
			for (const end = Date.now() + 20; Date.now() < end; );
			await new Promise((done) => setTimeout(done, 1));
		}`), js.Limits{CPU: time.Hour, Timeout: 200 * time.Millisecond})

	err := serveWorker(pool, httptest.NewRecorder(), requestFor(t.Context(), "/upload"))
	if js.KindOf(err) != js.Timeout {
		t.Errorf("the hook ended with %v, want kind timeout", err)
	}
}
