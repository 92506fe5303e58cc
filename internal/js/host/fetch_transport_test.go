package host_test

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/hosttest"
)

func gzipped(text string) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return out.Bytes()
}

// startGzipServer starts a server that declares all of its responses as gzip. X-Asked has the request's
// Accept-Encoding.
func startGzipServer(t *testing.T) *httptest.Server {
	hello := gzipped("hello")
	bodies := map[string][]byte{
		"/":        hello,
		"/twice":   bytes.Repeat(hello, 2),
		"/cut":     hello[:len(hello)-4],
		"/corrupt": []byte("this is not compressed"),
	}

	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Encoding", "gzip")
		w.Header().Set("X-Asked", r.Header.Get("Accept-Encoding"))
		switch r.URL.Path {
		case "/redirect":
			w.Header().Set("Location", "/")
			w.WriteHeader(http.StatusFound)
		case "/no-chunks":
			_ = http.NewResponseController(w).Flush()
		default:
			_, _ = w.Write(bodies[r.URL.Path])
		}
	}))
	t.Cleanup(srv.Close)
	return srv
}

func TestFetchAsksForGzip(t *testing.T) {
	host := fetchHostFor(t, fetch.New(fetch.Options{}), startGzipServer(t))
	host.Prelude += `const get = async (path, init) => {
		const r = await fetch(B + path, init);
		const text = await r.text().catch((e) => e.message);
		return [r.headers.get("x-asked"), r.headers.get("content-encoding"), r.headers.has("content-length"), text];
	};`

	const decoded = `["gzip",null,false,"hello"]`
	host.Run(t, map[string]hosttest.Case{
		"GET":          {Code: `return get("/")`, Want: decoded},
		"POST":         {Code: `return get("/", { method: "POST", body: "x" })`, Want: decoded},
		"other method": {Code: `return get("/", { method: "PURGE" })`, Want: decoded},
		"redirect":     {Code: `return get("/redirect")`, Want: decoded},
		"two members":  {Code: `return get("/twice")`, Want: `["gzip",null,false,"hellohello"]`},
		"empty":        {Code: `return get("/empty")`, Want: `["gzip","gzip",true,""]`},
		"no chunks":    {Code: `return get("/no-chunks")`, Want: `["gzip",null,false,""]`},
		"cut off":      {Code: `return get("/cut")`, Want: `["gzip",null,false,"unexpected EOF"]`},
		"corrupt":      {Code: `return get("/corrupt")`, Want: `["gzip",null,false,"gzip: invalid header"]`},
		"after a failure": {
			Code: `await get("/cut"); await get("/corrupt"); return get("/")`, Want: decoded,
		},
		"HEAD":  {Code: `return get("/", { method: "HEAD" })`, Want: `["","gzip",true,""]`},
		"range": {Code: `return get("/", { headers: { range: "bytes=0-" } })`, Want: `["",null,false,"hello"]`},
		"identity": {
			Code: `return get("/", { headers: { "accept-encoding": "identity" } })`,
			Want: `["identity",null,false,"hello"]`,
		},
	})
}

// Go code, such as that which loads a key set, does not decode responses itself.
func TestFetchTransportDecodesGzip(t *testing.T) {
	client := fetch.New(fetch.Options{})
	defer client.Close()

	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, startGzipServer(t).URL, nil)
	resp, err := client.Transport().RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	if body, err := io.ReadAll(resp.Body); string(body) != "hello" || err != nil {
		t.Errorf("got the body %q and the error %v, want hello", body, err)
	}
	if len(req.Header) != 0 {
		t.Errorf("the caller's request has the header %v, want none", req.Header)
	}
}

func TestFetchReusesConnectionsUntilRulesChange(t *testing.T) {
	var connections atomic.Int32
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Encoding", "gzip")
		_, _ = w.Write(gzipped("a"))
	}))
	srv.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	srv.Start()
	defer srv.Close()

	client := fetch.New(fetch.Options{})
	host := fetchHostFor(t, client, srv)
	const code = `for (let i = 0; i < 3; i++) await (await fetch(B)).text()`
	if _, err := host.Eval(t, code); err != nil || connections.Load() != 1 {
		t.Errorf("got %d connections and the error %v, want 1 and none", connections.Load(), err)
	}

	client.Configure(fetch.Options{Policy: fetch.Public})
	if _, err := host.Eval(t, code); !strings.Contains(fmt.Sprint(err), "only public addresses") {
		t.Errorf("with an idle connection to an address that is now forbidden: got the error %v, want a refusal", err)
	}
}

func TestFetchResendsOnlySafeRequests(t *testing.T) {
	for init, want := range map[string]int32{
		`{}`:                 2,
		`{ method: "POST" }`: 1,
		`{ method: "POST", headers: { "idempotency-key": "k" } }`:            1,
		`{ method: "POST", headers: { "idempotency-key": "k" }, body: "x" }`: 1,
	} {
		var arrivals atomic.Int32
		srv := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/drop" {
				arrivals.Add(1)
				panic(http.ErrAbortHandler)
			}
		}))
		t.Cleanup(srv.Close)

		host := fetchHostFor(t, fetch.New(fetch.Options{}), srv)
		got, err := host.Eval(t, `await fetch(B); return fetch(B + "/drop", `+init+`).catch((e) => e.cause.code)`)
		if got != `"ECONNRESET"` || arrivals.Load() != want {
			t.Errorf("%s: got %s, %v after %d tries, want ECONNRESET after %d", init, got, err, arrivals.Load(), want)
		}
	}
}
