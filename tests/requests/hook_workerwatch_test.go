package requests

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// gate is an upstream whose responses begin with "first", and end with "last" once it has been opened.
type gate struct {
	url  string
	open func()
}

func startGate(t *testing.T) gate {
	t.Helper()
	opened := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "first")
		http.NewResponseController(w).Flush()

		select {
		case <-opened:
			fmt.Fprint(w, "last")
		case <-r.Context().Done():
		}
	}))

	g := gate{url: server.URL, open: sync.OnceFunc(func() { close(opened) })}
	t.Cleanup(server.Close)
	t.Cleanup(g.open)
	return g
}

// openBody returns the body of a successful response, without reading it.
func openBody(t *testing.T, url string) io.ReadCloser {
	t.Helper()
	response, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { response.Body.Close() })

	if response.StatusCode != http.StatusOK {
		t.Fatalf("%s: got status %d, want 200", url, response.StatusCode)
	}
	return response.Body
}

// wantWholeBody reads a response of an opened gate.
func wantWholeBody(t *testing.T, name string, body io.Reader) {
	t.Helper()
	if got, err := io.ReadAll(body); string(got) != "firstlast" || err != nil {
		t.Errorf("%s: got %q and error %v, want the whole body", name, got, err)
	}
}

func TestWatchedResponsesGiveWayToRequests(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "timeout 2s", "timeout 1m\nvms 4"))
	streams := startGate(t)
	work := startGate(t)

	g.Route("pass", "", `export default { async fetch(request, env, ctx) {
		const name = request.url.split("/").pop();
		if (name === "page") return new Response("page");
		if (name === "working") {
			ctx.waitUntil(fetch("`+work.url+`").then((r) => r.text()).then(() => console.log("work is done")));
		}

		const controller = new AbortController();
		request.signal.addEventListener("abort", () => {
			console.log("left " + name + ".");
			controller.abort();
		});
		return fetch("`+streams.url+`", { signal: controller.signal });
	} }`, nil)

	const count = 20
	bodies := []io.ReadCloser{openBody(t, g.Site+"/pass/working")}
	for i := 1; i < count; i++ {
		bodies = append(bodies, openBody(t, fmt.Sprint(g.Site, "/pass/", i)))
	}
	g.ExpectStatus(g.Site+"/pass/page", http.StatusOK)

	awaitLog := func(pattern string) {
		t.Helper()
		if err := g.AwaitLog(pattern); err != nil {
			t.Fatal(err)
		}
	}
	awaitLog(`request.signal will not abort.*"route":"pass".*limit vms`)

	// The oldest response has kept its VM for its background work, and the newest is still watched.
	work.open()
	awaitLog("work is done")
	bodies[count-1].Close()
	awaitLog(fmt.Sprintf(`left %d\.`, count-1))

	streams.open()
	for i, body := range bodies[:count-1] {
		wantWholeBody(t, fmt.Sprint("response ", i), body)
	}
	if got := strings.Count(g.Log(), `"left `); got != 1 {
		t.Errorf("%d listeners ran, want only that of the client that left", got)
	}
}

func TestWatchedResponseWithOverdueWorkGivesWay(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "timeout 2s", "timeout 2s\nvms 1"))
	streams := startGate(t)

	// The work ends only if the client leaves, so it lasts as long as the watch renews its timeout.
	g.Route("pass", "", `export default { async fetch(request, env, ctx) {
		if (request.url.endsWith("/page")) return new Response("page");
		ctx.waitUntil(new Promise((done) => request.signal.addEventListener("abort", done)));
		return fetch("`+streams.url+`");
	} }`, nil)

	body := openBody(t, g.Site+"/pass/stream")
	g.AwaitStatus(g.Site+"/pass/page", http.StatusOK)

	streams.open()
	wantWholeBody(t, "the stream", body)
}

func TestTimersDoNotCutAWatchedResponse(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "timeout 2s", "timeout 1m"))
	streams := startGate(t)

	// The timers are set once the header is there, so that they cannot end the wait for it on a slow machine.
	g.Route("pass", "", `export default { async fetch(request, env, ctx) {
		const kind = request.url.split("/").pop();
		const controller = new AbortController();
		const abort = () => controller.abort();
		request.signal.addEventListener("abort", abort);
		const response = await fetch("`+streams.url+`", { signal: controller.signal });

		if (kind === "signal") AbortSignal.timeout(300).addEventListener("abort", abort);
		if (kind === "timer" || kind === "afterWork") setTimeout(abort, 300);
		if (kind === "afterWork") ctx.waitUntil(new Promise((done) => setTimeout(done, 0)));
		if (kind === "clock") {
			ctx.waitUntil(new Promise((done) => setTimeout(done, 1000)).then(() => console.log("all are due")));
		}
		return response;
	} }`, nil)

	bodies := map[string]io.Reader{}
	for _, kind := range []string{"signal", "timer", "afterWork", "clock"} {
		bodies[kind] = openBody(t, g.Site+"/pass/"+kind)
	}
	if err := g.AwaitLog("all are due"); err != nil {
		t.Fatal(err)
	}

	streams.open()
	for kind, body := range bodies {
		wantWholeBody(t, kind, body)
	}
}
