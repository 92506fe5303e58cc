package node

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

// memoryLoad is traffic that would need more memory than the node has.
type memoryLoad struct {
	name    string
	setUp   func(g *fixture.Gateway) // the service app is there already
	clients int
	request func(n int) bulkRequest // n differs for each request

	duration        time.Duration // if it is not loadTime
	pause           time.Duration // between two requests of a client
	streams         int           // how many clients share a connection of HTTP/2; 0 for HTTP/1.1
	hasSmallBuffers bool          // see newCrowdClient

	failures []int  // the statuses that are acceptable beside 200
	served   int    // how many requests must get 200, at least
	logs     string // what the log must have, if anything
	onlyMiB  int    // the one size of node to try, if not both
}

func (l memoryLoad) sizes() []int {
	if l.onlyMiB != 0 {
		return []int{l.onlyMiB}
	}
	return []int{512, 1024}
}

const (
	editResponse = `export const responseModifier = async (ctx, upstream) => {
		upstream.writeJson({ data: await upstream.json() });
	};`
	editRequest = `export const requestModifier = async (ctx) => {
		ctx.request().writeJson({ data: await ctx.request().json() });
	};`
	mapResponse = `export const responseModifier = async (ctx, upstream) => {
		upstream.writeJson((await upstream.json()).map((item) => ({ ...item, gross: item.price * 1.2 })));
	};`
	largePage = `const page = "x".repeat(5e6);
	export default { fetch: () => new Response(page) };`
	largeList = `const list = Array.from({ length: 1250 }, (_, id) => ({ id, text: "x".repeat(4000) }));
	export default { fetch: () => Response.json(list) };`
	growingMap = `import { service } from "dgate";
	const products = new Map();
	export const requestHandler = async (ctx) => {
		const path = ctx.request().path;
		products.set(path, await (await service("app").fetch("/text/500000")).text());
		return new Response("ok");
	};`
	endlessPaging = `import { service } from "dgate";
	export const requestHandler = async () => {
		const all = [];
		for (;;) all.push(...await (await service("app").fetch("/records/200000")).json());
	};`
	zodModule = `import { z } from "zod";
	const query = z.object({ page: z.string().optional(), NAME: z.string().optional() });
	export const requestModifier = (ctx) => { query.parse({ page: ctx.request().query.get("page") ?? undefined }); };
	export const responseModifier = (ctx, upstream) => { upstream.headers.set("X-Checked", "yes"); };`
)

func memoryLoads() []memoryLoad {
	refused := []int{http.StatusServiceUnavailable}
	// A client may find its upload cut before it reads the 503.
	refusedUpload := []int{http.StatusServiceUnavailable, 0}
	// A runaway call may reach one of its own limits first.
	stopped := []int{http.StatusServiceUnavailable, http.StatusInternalServerError}

	prompt := fmt.Appendf(nil, `{"model":"m","messages":[{"role":"user","content":%q}]}`, strings.Repeat("x", 5e6))
	loop := func(name, value string) memoryLoad {
		code := `export const requestHandler = () => {
			const all = [];
			const text = "x".repeat(1 << 20);
			for (let i = 0; ; i++) all.push(` + value + `);
		};`
		return memoryLoad{
			name:     name,
			setUp:    withModule(code),
			clients:  32,
			request:  getting("/load/run"),
			failures: stopped,
		}
	}

	// Only the watchdog stops this loop, and at 512 MiB it can be too late.
	objects := loop("endless objects", "{ i, list: [i] }")
	objects.onlyMiB = 1024

	return []memoryLoad{
		{
			name: "hanging upstream", setUp: withZod(1), clients: 1000, request: getting("/load0/hang"),
			failures: refused, logs: "module default/load0 (",
			duration: 25 * time.Second, // a request may wait 10 s for its turn to create a VM, and 10 s for memory
		},
		{
			name: "slow clients", setUp: withModule(editResponse), clients: 200, failures: refused,
			logs:    "module default/load (",
			request: func(int) bulkRequest { return bulkRequest{path: "/load/text/8000000", stalls: true} },
		},
		{
			name: "slow clients of a Worker", setUp: withModule(largePage), clients: 400, failures: refused,
			request: func(int) bulkRequest { return bulkRequest{path: "/load/page", stalls: true} },
		},
		{
			name: "slow clients of JSON", setUp: withModule(largeList), clients: 400, failures: refused, onlyMiB: 512,
			request: func(int) bulkRequest { return bulkRequest{path: "/load/list", stalls: true} },
		},
		{
			name: "edited uploads", setUp: withModule(editRequest), clients: 100, failures: refusedUpload,
			request: posting("/load/slow", jsonList(8e6, 4000)),
		},
		{
			name: "growing map", setUp: withModule(growingMap), clients: 4, request: numbered("/load/%d"),
			logs: `"of":"module default/load"`,
		},
		{
			name:     "endless paging",
			setUp:    withModule(endlessPaging),
			clients:  8,
			request:  getting("/load/run"),
			failures: stopped,
		},
		{
			name: "mapped bodies", setUp: withModule(mapResponse), clients: 100, failures: refused,
			request: getting("/load/records/5000000"),
		},
		{
			name: "few mapped bodies", setUp: withModule(mapResponse), clients: 4, onlyMiB: 512,
			request: getting("/load/records/5000000"),
		},
		{
			name: "edits beside a plugin", clients: 32, request: getting("/edit/records/2000000"),
			setUp: func(g *fixture.Gateway) { holdMemory(g, 87) },
		},
		{
			name: "lone edits beside a plugin", clients: 1, request: getting("/edit/records/2000000"),
			setUp: func(g *fixture.Gateway) { holdMemory(g, 93) },
		},
		loop("endless buffers", "new Uint8Array(1 << 20).fill(1)"),
		objects,
		loop("endless strings", `"x".repeat(1 << 20) + i`),
		loop("endless concatenations", "(text + i).toUpperCase()"),
		{
			name: "caches", setUp: withCaches(20), clients: 8,
			request: func(n int) bulkRequest {
				return bulkRequest{path: fmt.Sprintf("/load%d/text/1000000/%d", n%20, n)}
			},
		},
		{
			name: "many modules", setUp: withZod(40), clients: 40, onlyMiB: 512,
			request: func(n int) bulkRequest { return bulkRequest{path: fmt.Sprintf("/load%d/quick", n%40)} },
		},
		{
			name: "llm", setUp: withStep("llm", fixture.Fields{}), clients: 100, failures: refusedUpload,
			request: posting("/load/v1/chat/completions", prompt), onlyMiB: 512, logs: "step llm of route default/load",
		},
		{
			name: "validate", clients: 300, request: posting("/load/quick", jsonList(9e5, 40)), onlyMiB: 512,
			setUp: withStep("validate", fixture.Fields{"body": fixture.Fields{"type": "array"}}),
		},
		{
			name: "mirror", clients: 500, request: posting("/load/slow", jsonList(9e5, 4000)), onlyMiB: 512,
			setUp: withStep("mirror", fixture.Fields{"service": "app"}),
		},
		{
			name: "slow clients of a cache", setUp: withStep("cache", fixture.Fields{}), clients: 200, onlyMiB: 512,
			request: func(n int) bulkRequest {
				return bulkRequest{path: fmt.Sprintf("/load/text/3500000/%d", n), stalls: true}
			},
		},
	}
}

func getting(path string) func(int) bulkRequest {
	return func(int) bulkRequest { return bulkRequest{path: path} }
}

func numbered(format string) func(int) bulkRequest {
	return func(n int) bulkRequest { return bulkRequest{path: fmt.Sprintf(format, n)} }
}

func posting(path string, body []byte) func(int) bulkRequest {
	return func(int) bulkRequest { return bulkRequest{path: path, body: body} }
}

// withModule sets up the route load with a module.
func withModule(code string) func(*fixture.Gateway) {
	return func(g *fixture.Gateway) {
		service := "app"
		if strings.Contains(code, "requestHandler") {
			service = ""
		}
		g.Route("load", service, code, nil)
	}
}

// withStep sets up the route load with a policy.
func withStep(policy string, options fixture.Fields) func(*fixture.Gateway) {
	return func(g *fixture.Gateway) { g.Route("load", "app", "", fixture.Use(fixture.With(policy, options))) }
}

// withCaches sets up the routes load0 and so on. Their steps differ, so that each has its own store.
func withCaches(count int) func(*fixture.Gateway) {
	return func(g *fixture.Gateway) {
		for i := range count {
			cache := fixture.With("cache", fixture.Fields{"ttl": fmt.Sprint(i+1, "m")})
			g.Route(fmt.Sprint("load", i), "app", "", fixture.Use(cache))
		}
	}
}

// withZod sets up the routes load0 and so on, each with its own module that imports zod.
func withZod(count int) func(*fixture.Gateway) {
	return func(g *fixture.Gateway) {
		packages, err := filepath.Abs("../packages/node_modules")
		if err == nil {
			err = os.Symlink(packages, filepath.Join(g.Dir, "node_modules"))
		}
		if err != nil {
			g.T.Fatal(err)
		}

		for i := range count {
			name := fmt.Sprint("load", i)
			fixture.WriteFile(g.T, g.Caddy, name+".ts", strings.Replace(zodModule, "NAME", name, 1))
			fixture.WriteFile(
				g.T,
				g.Caddy,
				name+".yaml",
				fmt.Sprintf("modules: [{name: %s, payloadFile: %[1]s.ts}]", name),
			)
			if out, err := g.Command(g.T.Context(), "dgate-cli", "apply", "-f", name+".yaml").
				CombinedOutput(); err != nil {
				g.T.Fatalf("apply: %v: %s", err, out)
			}
			g.Route(name, "app", "", fixture.Use(fixture.Fields{"module": name}))
		}
	}
}
