package bench

import (
	"flag"
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
)

var scriptsCaddy = flag.String("caddy", "caddy", "absolute path of another build for BenchmarkJSONScripts")

const scriptsCaddyfile = `{
	admin off
	default_bind 127.0.0.1
	dgate {
		storage memory
		resources resources.yaml
	}
}
http://$PLAIN {
	dgate
}
`

const scriptsResources = `
services:
  - {name: first, urls: ["http://$UP0"]}
  - {name: second, urls: ["http://$UP1"]}
modules:
  - {name: field, payloadFile: field.js}
  - {name: map, payloadFile: map.js}
  - {name: merge, payloadFile: merge.js}
routes:
  - {name: field, paths: [/field/*], use: [module: field], service: first}
  - {name: map, paths: [/map/*], use: [module: map], service: first}
  - {name: merge, paths: [/merge], use: [module: merge]}
`

// Both servers run these statements.
const (
	scriptField = `page.owner = "ada"`
	scriptMap   = `page.items = page.items.map((item) => ({
	id: item.id, title: item.title, value: item.price * item.stock, tags: item.tags, author: item.author.name,
}))`
	scriptMerge = `const [a, b] = await Promise.all(requests)
return Response.json({ ...(await a.json()), related: await b.json() })`
)

const scriptsModifier = `export async function responseModifier(ctx, upstream) {
	const page = await upstream.json()
	%s
	upstream.writeJson(page)
}`

const scriptsHandler = `import { service } from "dgate"
export async function requestHandler() {
	const requests = [service("first").fetch("/1"), service("second").fetch("/2")]
	` + scriptMerge + `
}`

const scriptsWorker = `export default {
	async fetch(request, { first, second }) {
		if (request.url.endsWith("/merge")) {
			const requests = [first.fetch("http://first/1"), second.fetch("http://second/2")]
			` + scriptMerge + `
		}
		const upstream = await first.fetch(request)
		const page = await upstream.json()
		if (request.url.includes("/map/")) ` + scriptMap + `
		else ` + scriptField + `
		return Response.json(page, upstream)
	},
}`

const scriptsWorkerd = `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [
    (name = "first", external = (address = "$UP0", http = ())),
    (name = "second", external = (address = "$UP1", http = ())),
    (name = "main", worker = (
      modules = [(name = "main", esModule = embed "main.js")], compatibilityDate = "2026-06-01",
      bindings = [(name = "first", service = "first"), (name = "second", service = "second")],
    )),
  ],
  sockets = [(name = "http", address = "$PLAIN", http = (), service = "main")],
);
`

// An item of about 250 bytes, and what scriptMap makes of it.
const (
	bookItem = `{"id":%[1]d,"isbn":"978-3-16-14%[1]d-0","title":"Collected works, volume %[1]d","price":19.5,` +
		`"stock":3,"inPrint":true,"series":null,"added":"2024-11-05T08:30:00Z","tags":["new","sale"],` +
		`"author":{"id":%[1]d,"name":"Emily Brontë"},"format":"paperback"}`
	mappedItem = `{"id":%[1]d,"title":"Collected works, volume %[1]d","value":58.5,"tags":["new","sale"],` +
		`"author":"Emily Brontë"}`
)

func bookPage(owner, item string, count int) string {
	items := make([]string, count)
	for i := range items {
		items[i] = fmt.Sprintf(item, 1000+i)
	}
	return fmt.Sprintf(`{"owner":%q,"items":[%s]}`, owner, strings.Join(items, ","))
}

// BenchmarkJSONScripts is like [BenchmarkProduction], for the same scripts in DGate and in workerd:
//
//	go test ./tests/bench -run '^$' -bench JSONScripts -benchtime 5x
func BenchmarkJSONScripts(b *testing.B) {
	if runtime.GOOS != "linux" {
		b.Skip("the CPU time of the servers is read from /proc")
	}
	one, two := bookPage("", bookItem, 4), bookPage("", bookItem, 8)
	works := []productionWork{
		{name: "changes one field of 10 KB", path: "/field/10", modified: bookPage("ada", bookItem, 40)},
		{name: "maps all items of 10 KB", path: "/map/10", modified: bookPage("", mappedItem, 40)},
		{
			name: "fetches 1 KB and 2 KB from two services, and merges them", path: "/merge", own: true,
			modified: strings.TrimSuffix(one, "}") + `,"related":` + two + "}",
		},
	}
	load := newProductionLoad(b, map[string]string{"1": one, "2": two, "10": bookPage("", bookItem, 40)})
	files := map[string]string{
		"Caddyfile": scriptsCaddyfile, "resources.yaml": scriptsResources, "merge.js": scriptsHandler,
		"field.js": fmt.Sprintf(scriptsModifier, scriptField), "map.js": fmt.Sprintf(scriptsModifier, scriptMap),
		"config.capnp": scriptsWorkerd, "main.js": scriptsWorker,
	}
	var servers []productionServer
	start := func(name string, args ...string) {
		s := productionServer{name: name, scripts: true, plain: ports.Free(b)}
		fill := strings.NewReplacer("$PLAIN", s.plain, "$UP0", load.upstreams[0], "$UP1", load.upstreams[1])
		s.start(b, args, files, fill, "/merge")
		for _, work := range works {
			load.measure(b, s, work) // discarded, so that V8 has compiled the script
		}
		servers = append(servers, s)
	}
	start("DGate", *scriptsCaddy, "run")
	workers, err := filepath.Abs("../hooks/testdata/workers")
	if err != nil {
		b.Fatal(err)
	}
	// The command in node_modules/.bin is a wrapper, whose CPU time is not the server's.
	if found, _ := filepath.Glob(workers + "/node_modules/@cloudflare/workerd-*/bin/workerd"); len(found) > 0 {
		start("workerd", found[0], "serve", "config.capnp")
	} else {
		fmt.Println("workerd is skipped: run npm ci in", workers)
	}
	compareServers(b, load, servers, works)
}
