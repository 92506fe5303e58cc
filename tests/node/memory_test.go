package node

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// These tests give a node its memory with the option. TestMemoryLoads has the same in real cgroups.

// startSmallNode starts a node with 256 MiB and the service app.
func startSmallNode(t *testing.T, moreLimits string) *fixture.Gateway {
	t.Helper()
	g := fixture.Start(t, fixture.WithLimits("cpu 20s,memory 256MiB,"+moreLimits))
	g.Service("app", nil, startBulkUpstream(t))
	return g
}

func wantStatus(g *fixture.Gateway, request bulkRequest, want int) {
	g.T.Helper()
	if got := request.send(g.T.Context(), harness.Client, g.Site); got != want {
		g.T.Errorf("%s: got the status %d, want %d", request.path, got, want)
	}
}

// stallDownload starts a request and leaves its response unread, until end is called.
func stallDownload(g *fixture.Gateway, path string) (status int, end context.CancelFunc) {
	g.T.Helper()
	ctx, end := context.WithCancel(g.T.Context())
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, g.Site+path, http.NoBody)
	if err != nil {
		g.T.Fatal(err)
	}

	res, err := newSlowableClient(g.T).Do(req)
	if err != nil {
		g.T.Fatal(err)
	}
	return res.StatusCode, end
}

func TestPluginHoldsMemoryAndLoneRequestsWork(t *testing.T) {
	t.Parallel()
	g := startSmallNode(t, "")
	holdMemory(g, 93)

	// These changes are made during the shortage. The steps of one request must not wait for each other.
	g.Route("upload", "app", editRequest+editResponse, fixture.Use(
		fixture.With("validate", fixture.Fields{"body": fixture.Fields{"type": "array"}}),
		fixture.With("mirror", fixture.Fields{"service": "app"}),
	))
	g.Route("cached", "app", editResponse, fixture.Use(fixture.With("cache", fixture.Fields{})))
	g.Route("large", "", `export const requestHandler = () => {
		const parts = [];
		for (let i = 0; i < 9; i++) parts.push(new Uint8Array(1 << 20));
		return new Response("ok");
	};`, nil)

	for range 3 {
		wantStatus(g, bulkRequest{path: "/upload/text/500000", body: jsonList(9e5, 4000)}, http.StatusOK)
		wantStatus(g, bulkRequest{path: "/cached/text/2000000"}, http.StatusOK)
		wantStatus(g, bulkRequest{path: "/large"}, http.StatusOK)
	}
	g.ExpectStatus(g.Admin+"/dgate/readyz", http.StatusOK)
}

func TestBodyThatOutgrowsTheNodeIsRefused(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	g := startSmallNode(t, "")
	g.Route("count", "", countItems, nil)
	g.Route("fetch", "", `import { service } from "dgate";
	export const requestHandler = async () => {
		const items = await (await service("app").fetch("/records/9000000")).json();
		return Response.json(items.map((item) => Array.from({ length: 20 }, () => ({ item }))).length);
	};`, nil)

	// A request may get 503 while the node still holds the memory of the one before.
	wantFinalStatus := func(request bulkRequest, want int) {
		got := http.StatusServiceUnavailable
		for tries := 0; got == http.StatusServiceUnavailable && tries < 3; tries++ {
			got = request.send(t.Context(), harness.Client, g.Site)
		}
		if got != want {
			t.Errorf("%s: got the status %d, want %d", request.path, got, want)
		}
	}

	wantFinalStatus(bulkRequest{path: "/count", body: tinyObjects(10e6)}, http.StatusRequestEntityTooLarge)
	wantFinalStatus(bulkRequest{path: "/count", body: jsonList(9e6, 1000)}, http.StatusOK)

	// The client is not to blame for a body that comes from elsewhere.
	wantFinalStatus(bulkRequest{path: "/fetch"}, http.StatusInternalServerError)
}

func TestPluginHoldsMemoryAndEditsWait(t *testing.T) {
	t.Parallel()
	g := startSmallNode(t, "")
	g.Route("edit", "app", editResponse, nil)
	holdMemory(g, 87)

	var clients sync.WaitGroup
	for range 4 {
		clients.Go(func() {
			for range 3 {
				wantStatus(g, bulkRequest{path: "/edit/text/2000000"}, http.StatusOK)
			}
		})
	}
	clients.Wait()
}

func TestPluginHoldsMemoryAndLargeBodiesAreRefused(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	mark.Racing(t)
	const limits = "timeout 6s" // a hook waits for a third of that
	g := startSmallNode(t, limits)
	g.Route("edit", "app", editResponse, nil)
	g.Route("plain", "app", "", nil)
	g.Route("cached", "app", "", fixture.Use(fixture.With("cache", fixture.Fields{})))
	made := map[string]string{
		"returned": `export default { fetch: () => new Response(page) };`,
		"sent":     `export const requestModifier = (ctx) => { ctx.response().send(page); };`,
		"request":  `export const requestModifier = (ctx) => { ctx.request().writeBody(page); };`,
		"response": `export const responseModifier = (ctx, upstream) => { upstream.writeBody(page); };`,
		"replaced": `export const responseModifier = () => new Response(page);`,
	}
	for name, code := range made {
		g.Route(name, "app", `const page = "x".repeat(2e6);`+code, nil)
	}
	storeOrders(g, 500)
	g.Route("page", "", `import { listDocuments } from "dgate/state";
	export const requestHandler = async (ctx) => {
		const page = await listDocuments({ collection: "orders", limit: Number(ctx.request().query.get("limit")) });
		return Response.json(page.length);
	};`, nil)
	g.Route("count", "", countItems, nil)
	holdMemory(g, 93)

	// The kernel's buffers take less than this body, so its request does not end. A much larger one would not fit.
	status, endDownload := stallDownload(g, "/edit/text/2000000")
	if status != http.StatusOK {
		t.Fatalf("the first large body got the status %d, want 200", status)
	}
	defer endDownload()

	large := bulkRequest{path: "/edit/text/2000000"}
	wantStatus(g, large, http.StatusServiceUnavailable)
	for name := range made {
		wantStatus(g, bulkRequest{path: "/" + name + "/text/10"}, http.StatusServiceUnavailable)
	}
	wantStatus(g, bulkRequest{path: "/page?limit=500"}, http.StatusServiceUnavailable)
	wantStatus(g, bulkRequest{path: "/page?limit=5"}, http.StatusOK)
	compressed := bulkRequest{
		path:   "/count",
		body:   zstdOf([]byte("[]")),
		header: http.Header{"Content-Encoding": {"zstd"}},
	}
	wantStatus(g, compressed, http.StatusServiceUnavailable) // for the decoder's window
	wantStatus(g, bulkRequest{path: "/edit/text/10000"}, http.StatusOK)
	wantStatus(g, bulkRequest{path: "/plain/text/9000000"}, http.StatusOK)
	for range 2 {
		got := g.Do(harness.Request{URL: g.Site + "/cached/text/2000000"})
		if cacheStatus := got.Header.Get("Cache-Status"); len(got.Body) < 2e6 || strings.Contains(cacheStatus, "hit") {
			t.Errorf("got %d bytes and %q, want the whole body from the upstream", len(got.Body), cacheStatus)
		}
	}

	if err := g.LoadConfig(fixture.WithLimits("cpu 20s,memory off," + limits)); err != nil {
		t.Fatal(err)
	}
	wantStatus(g, large, http.StatusOK)
	wantStatus(g, compressed, http.StatusOK)
}

func TestGrowingModuleVariableIsFreed(t *testing.T) {
	t.Parallel()
	g := startSmallNode(t, "")
	g.Route("leak", "", `const all = [];
	export const requestHandler = () => new Response(String(all.push(new Uint8Array(2 << 20))));`, nil)
	count := func() string { return g.Do(harness.Request{URL: g.Site + "/leak"}).Body }

	count()
	for n := 2; count() != "1"; n++ {
		if n == 1000 {
			t.Fatal("the module holds 2 GiB, want its VM replaced")
		}
	}
	if err := g.AwaitLog(`module.default.leak.*short of memory`); err != nil {
		t.Error(err)
	}
}

func TestCachesShrinkTogether(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	g := startSmallNode(t, "")
	const caches = 8 // of 64 MiB each
	withCaches(caches)(g)

	for n := range caches * 60 {
		wantStatus(g, bulkRequest{path: fmt.Sprintf("/load%d/text/1000000/%d", n%caches, n)}, http.StatusOK)
	}

	g.Eventually(func() error {
		if heap := g.Footprint().Heap >> 20; heap > 256 {
			return fmt.Errorf("the heap has %d MiB, want at most 256", heap)
		}
		return nil
	})
}
