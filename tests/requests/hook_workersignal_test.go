package requests

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestSignalAbortsWhenAClientLeavesAStream(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, harness.DefaultCaddyfile)

	model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	t.Cleanup(model.Close)

	// The quiet stream waits when the client leaves. The busy one may learn of that from a failed write. The third
	// learns of it as the AI SDK does, from the body of an aborted fetch.
	g.Route("stream", "", `export default { async fetch(request) {
		const path = new URL(request.url).pathname;
		const report = () => console.log("left " + path + ".");
		if (path.includes("fetched")) {
			const answer = await fetch("`+model.URL+`", { signal: request.signal });
			answer.body.getReader().read().catch(report);
		} else {
			request.signal.addEventListener("abort", report);
		}

		const chunk = new Uint8Array(32_000);
		return new Response(new ReadableStream({
			start: (out) => out.enqueue(chunk),
			pull: (out) => path.includes("busy") ? out.enqueue(chunk) : new Promise((done) => setTimeout(done, 1e6)),
		}));
	} }`, nil)

	for _, kind := range []string{"quiet", "busy", "fetched"} {
		for i := range 10 {
			path := fmt.Sprint("/", kind, i)
			response, err := http.Get(g.Site + "/stream" + path)
			if err != nil {
				t.Fatal(err)
			}
			response.Body.Close()

			if err := g.AwaitLog(`left \S*` + path + `\.`); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestSignalAbortsWhenAClientLeavesAFetchedBody(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "timeout 2s", "timeout 2s\nvms 1"))

	model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "first")
		http.NewResponseController(w).Flush()
		if r.URL.Path != "/complete" {
			<-r.Context().Done()
		}
	}))
	t.Cleanup(model.Close)

	g.Route("pass", "", `export default { async fetch(request, env, ctx) {
		const kind = request.url.split("/").pop();
		const report = () => ctx.waitUntil(
			new Promise((done) => setTimeout(done, 1)).then(() => console.log("left " + kind + ".")),
		);

		const signal = kind === "combined" ? AbortSignal.any([request.signal]) : request.signal;
		if (kind !== "unheard") signal.addEventListener("abort", report);

		const response = await fetch("`+model.URL+`/" + kind, { signal });
		return kind === "wrapped" ? new Response(response.body) : response;
	} }`, nil)

	g.Route("hang", "", `export const requestHandler = () => new Promise((done) => setTimeout(done, 1e6));`, nil)

	open := func(kind string) io.ReadCloser { return openBody(t, g.Site+"/pass/"+kind) }
	awaitLog := func(pattern string) {
		t.Helper()
		if err := g.AwaitLog(pattern); err != nil {
			t.Fatal(err)
		}
	}

	// Neither of these may keep the only VM: one has no listener, and the other ends.
	open("unheard")
	if body, err := io.ReadAll(open("complete")); string(body) != "first" || err != nil {
		t.Errorf("got %q and error %v, want the whole body", body, err)
	}

	for _, kind := range []string{"returned", "wrapped", "combined", "silent"} {
		body := open(kind)
		if kind == "silent" {
			// A later call times out, so the watch has outlasted its own timeout.
			g.ExpectStatus(g.Site+"/hang", http.StatusInternalServerError)
		}
		body.Close()
		awaitLog(`left ` + kind + `\.`)
	}

	if strings.Contains(g.Log(), "left complete.") {
		t.Error("the listener ran for a complete response")
	}
}
