package hook_test

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

func TestMain(m *testing.M) {
	flag.Parse()
	if flag.Lookup("test.bench").Value.String() == "" {
		debug.SetGCPercent(400) // the heap is small, so the collector would run almost all the time
	}
	m.Run()
}

// newPool compiles a module and returns a pool of VMs that run it.
func newPool(tb testing.TB, code string, lim js.Limits) *js.Pool {
	tb.Helper()
	return newPoolFromSource(tb, js.Source{Name: "test", Code: []byte(code)}, lim)
}

func newPoolFromSource(tb testing.TB, source js.Source, lim js.Limits) *js.Pool {
	tb.Helper()
	lim.CPU = cmp.Or(lim.CPU, time.Second) // machines that run tests are slow
	client := fetch.New(fetch.Options{})
	tb.Cleanup(client.Close)
	deps := host.Deps{Fetch: client}
	engine := js.NewEngine(hook.WithHookNames(js.Options{
		Modules: host.Modules(deps), Globals: host.Globals(deps),
		Env: func(context.Context) map[string]string { return map[string]string{"GREETING": "hello"} },
	}))

	program, err := engine.Compile(tb.Context(), []js.Source{source}, lim)
	if err != nil {
		tb.Fatalf("compile: %v", err)
	}
	pool := engine.NewPool(program, lim, nil)
	tb.Cleanup(pool.Close)
	return pool
}

// limitsFor has scripts that compute for ever end soon. Others may take as long as a slow machine needs.
func limitsFor(failure string) (lim js.Limits) {
	if failure == "exceeded the CPU limit of 100ms" {
		lim.CPU = 100 * time.Millisecond
	}
	return lim
}

// borrow gets a VM from the pool for the time of the test.
func borrow(tb testing.TB, pool *js.Pool) *js.VM {
	tb.Helper()
	vm, err := pool.Get(tb.Context())
	if err != nil {
		tb.Fatalf("get a VM: %v", err)
	}
	tb.Cleanup(func() { pool.Put(vm) })
	return vm
}

// prelude is in front of every snippet.
const prelude = `
import * as dgate from "dgate";
import * as crypto from "dgate/crypto";
import * as util from "dgate/util";
const { sleep, retry } = dgate;
const { createHash, createHmac, hmac, sha256, randomInt, randomBytes, md5 } = crypto;
`

// handlerModule is a module whose requestHandler is the snippet, with q and s as request and response.
func handlerModule(snippet string) string {
	return prelude + `export const requestHandler = async (ctx) => { const q = ctx.request(), s = ctx.response();
` + snippet + `
}`
}

// startHoldingServer starts a server. What is fetched from it comes when answer is called, once for each call.
func startHoldingServer(t *testing.T) (url string, answer func()) {
	t.Helper()
	answers := make(chan struct{}, 9)
	srv := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		select {
		case <-answers:
		case <-r.Context().Done():
		}
	}))
	t.Cleanup(srv.Close)
	return srv.URL, func() { answers <- struct{}{} }
}

// newScopeInfo returns what the tests tell a Scope.
func newScopeInfo() hook.Info {
	return hook.Info{
		RemoteAddr: "192.0.2.1",
		Params:     []urlpath.Param{{Name: "id", Value: "7"}, {Name: "*", Value: "a/b"}},
		MaxBody:    1 << 16,
		Service: &resource.Service{
			Name: "svc", Namespace: "ns", URLs: []string{"http://a", "http://b"}, Retries: 3, RetryTimeout: 5,
		},
		Route: &resource.Route{
			Name:      "rt",
			Namespace: "ns",
			Service:   "svc",
			Modules:   []string{"test"},
			Paths:     []string{"/t/{id}/*"},
			Methods:   []string{"GET"},
		},
		Namespace: &resource.Namespace{Name: "ns", Tags: []string{"a", "b"}},
	}
}

// answer is what a client sees.
type answer struct {
	Status int
	Body   string
}

// serve runs a requestHandler for a request and returns what it wrote, or its error.
func serve(tb testing.TB, pool *js.Pool, r *http.Request) (*httptest.ResponseRecorder, error) {
	tb.Helper()
	vm := borrow(tb, pool)
	w := httptest.NewRecorder()
	s := hook.NewScope(w, r, newScopeInfo())
	if err := s.RequestHandler(vm); err != nil {
		return w, err
	}
	return w, s.SendPendingResponse()
}

// get is a GET request as the tests send it.
func get() *http.Request {
	return httptest.NewRequest(http.MethodGet, "http://example.com:8080/t/7/a/b?q=1&q=2&z=+x", nil)
}

func post(body string) *http.Request {
	return httptest.NewRequest(http.MethodPost, "http://example.com/t/7/a/b", strings.NewReader(body))
}

// errorMessage returns the message of a script's error without its position.
func errorMessage(err error) string {
	if e, ok := errors.AsType[*js.Error](err); ok {
		return e.Message
	}
	if err != nil {
		return err.Error()
	}
	return ""
}

func readAll(tb testing.TB, r io.Reader) string {
	tb.Helper()
	data, err := io.ReadAll(r)
	if err != nil {
		tb.Fatalf("read: %v", err)
	}
	return string(data)
}

func newScope(w http.ResponseWriter, r *http.Request) *hook.Scope {
	return hook.NewScope(w, r, newScopeInfo())
}

// wantFailure checks that the error of code contains want, or that there is none if want is empty.
func wantFailure(t *testing.T, code string, err error, want string) {
	t.Helper()
	if want == "" && err != nil {
		t.Errorf("%s: got %v, want no error", code, err)
	}
	if !strings.Contains(errorMessage(err), want) {
		t.Errorf("%s: got the error %v, want one with %q", code, err, want)
	}
}
