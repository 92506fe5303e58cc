package node

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

const (
	// Without the spread, the items would stay unparsed.
	countItems = `export const requestHandler = async (ctx) =>
		Response.json([...JSON.parse(await ctx.request().text())].length);`
	listOrders = `import { listDocuments } from "dgate/state";
	export const requestHandler = async () => {
		await new Promise((resolve) => setTimeout(resolve, 1000)); // so that many calls continue at once
		return Response.json(await listDocuments({ collection: "orders", limit: 1000 }));
	};`
	editMessages = `export const upstreamMessage = (ctx, message) => message.writeJson(message.readJson().reverse());`
	countNames   = `import { take } from "dgate/limit";
	export const requestHandler = (ctx) => {
		const path = ctx.request().path;
		for (let i = 0; i < 500; i++) take(path + "." + i, 2, i % 4 ? "1h" : "30m");
		return new Response("ok");
	};`
)

// tinyObjects returns a list of about size bytes that takes a hundred times as much once it is parsed.
func tinyObjects(size int) []byte { return []byte("[" + strings.Repeat("{},", size/3) + "{}]") }

// crowdLoads are loads on correct modules, in which clients choose what takes the memory.
func crowdLoads() []memoryLoad {
	// A client may find its upload cut before it reads the 503.
	refusedUpload := []int{http.StatusServiceUnavailable, 0}
	compressed := bulkRequest{
		path: "/load/count", body: zstdOf(jsonList(4e5, 4000)), header: http.Header{"Content-Encoding": {"zstd"}},
	}

	return []memoryLoad{
		{
			name: "one costly body", setUp: withModule(countItems), clients: 1, onlyMiB: 512,
			request:  posting("/load/count", tinyObjects(10e6)),
			failures: []int{http.StatusRequestEntityTooLarge, http.StatusServiceUnavailable},
		},
		{
			name: "one mapped body", setUp: withModule(mapResponse), clients: 1, onlyMiB: 1024,
			request: getting("/load/records/9000000"),
		},
		{
			name: "zstd uploads", setUp: withModule(countItems), clients: 800, onlyMiB: 512,
			request: repeating(compressed), failures: refusedUpload,
		},
		{
			name: "slow uploads", setUp: withModule(countItems), clients: 100, onlyMiB: 512,
			request: repeating(bulkRequest{path: "/load/count", body: jsonList(3e6, 4000), isPaced: true}),
		},
		{
			name: "pages of documents", clients: 400, onlyMiB: 512,
			request: getting("/load/list"), failures: []int{http.StatusServiceUnavailable},
			setUp: func(g *fixture.Gateway) {
				storeOrders(g, 1000)
				g.Route("load", "", listOrders, nil)
			},
		},
		{
			name: "slow clients of WebSocket hooks", clients: 3500, onlyMiB: 512,
			request:  repeating(bulkRequest{path: "/load/feed", header: webSocketHandshake(), stalls: true}),
			failures: []int{http.StatusSwitchingProtocols, http.StatusServiceUnavailable, 0},
			setUp: func(g *fixture.Gateway) {
				g.Module("edit-messages", editMessages)
				withStep("websocket", fixture.Fields{"module": "edit-messages"})(g)
			},
		},
		{
			name: "slow clients of an HTTP2 upstream", clients: 800, onlyMiB: 512,
			request: repeating(bulkRequest{path: "/load/file", stalls: true}),
			setUp:   withUpstream(startHTTP2Upstream, serveEndlessly),

			// So many fit only once they have been measured. Until then, the last of them may have to retry.
			failures: []int{http.StatusServiceUnavailable}, served: 800,
		},
		{
			name: "uploads to a slow HTTP2 upstream", clients: 300, onlyMiB: 512,
			request: posting("/load/file", jsonList(2e6, 4000)),
			setUp:   withUpstream(startHTTP2Upstream, respondAfter(5*time.Second)),
		},
		{
			name: "rate limit counters", clients: 4, onlyMiB: 512,
			request: numbered("/load/%d"), logs: "rate limit counters",
			setUp: func(g *fixture.Gateway) {
				g.Route("load", "", countNames, nil)
				holdMemory(g, 50) // as the counters of other nodes would
			},
		},
	}
}

func repeating(request bulkRequest) func(int) bulkRequest {
	return func(int) bulkRequest { return request }
}

// storeOrders fills the collection orders with documents of 4 KB.
func storeOrders(g *fixture.Gateway, count int) {
	g.Put("collection", "orders", fixture.Fields{})
	var operations []string
	for i := range count {
		operations = append(operations, fmt.Sprintf(
			`{"kind":"document","put":{"id":"%d","collection":"orders","data":%s}}`, i, jsonList(4e3, 40),
		))
	}
	g.Apply(`{"operations":[` + strings.Join(operations, ",") + `]}`)
}
