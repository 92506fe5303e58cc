package hooks

import (
	"fmt"
	"net/http"
	"net/http/httptest"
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
