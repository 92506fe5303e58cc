package bench

import (
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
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
  - {name: merge, payloadFile: merge.js}%s
routes:
  - {name: merge, paths: [/merge], use: [module: merge]}%s
`

// pageScripts are statements that change a page. Both servers run them.
var pageScripts = []struct{ route, name, code string }{
	{"field", "changes one field", `page.owner = "ada"`},
	{"redact", "removes a field with rest", `page.items = page.items.map(({ isbn, ...item }) => item)`},
	{"spread", "adds a field with spread", `page.items = page.items.map((item) => ({ ...item, seen: true }))`},
	{"filter", "filters the items", `page.items = page.items.filter((item) => item.inPrint && item.id % 4)`},
	{"delete", "deletes two fields", `for (const item of page.items) { delete item.isbn; delete item.author.id }`},
	{"sum", "sums the items", `page.items = page.items.reduce((sum, item) => sum + item.price * item.stock, 0)`},
	{"pick", "picks five fields", `page.items = page.items.map((item) => ({
		id: item.id, title: item.title, value: item.price * item.stock, tags: item.tags, author: item.author.name,
	}))`},
	{"sort", "sorts the items", `page.items.sort((a, b) => a.id * 37 % 1009 - b.id * 37 % 1009)`},
}

// The bodies of fetch handlers that both servers run.
const (
	scriptMerge = `const [a, b] = await Promise.all(requests)
return Response.json({ ...(await a.json()), related: await b.json() })`
	scriptFront = `const upstream = await fetch(request), response = new Response(upstream.body, upstream)
response.headers.set("X-Frame-Options", "DENY")
return response`
	scriptEvents = `let rest = ""
const events = new TransformStream({
	transform(text, out) {
		const parts = (rest + text).split("\n\n")
		rest = parts.pop()
		for (const part of parts) {
			const event = JSON.parse(part.slice(6))
			event.model = "ours"
			out.enqueue("data: " + JSON.stringify(event) + "\n\n")
		}
	},
})
const text = (await fetch(request)).body.pipeThrough(new TextDecoderStream())
return new Response(text.pipeThrough(events).pipeThrough(new TextEncoderStream()))`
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

const scriptsWorker = `const changes = { %s }
export default {
	async fetch(request, { first, second }) {
		const route = request.url.split("/")[3]
		if (route === "merge") {
			const requests = [first.fetch("http://first/1"), second.fetch("http://second/2")]
			` + scriptMerge + `
		}
		if (route === "front") { ` + scriptFront + ` }
		if (route === "events") { ` + scriptEvents + ` }
		const upstream = await first.fetch(request)
		const page = await upstream.json()
		changes[route](page)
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
      globalOutbound = "first",
      bindings = [(name = "first", service = "first"), (name = "second", service = "second")],
    )),
  ],
  sockets = [(name = "http", address = "$PLAIN", http = (), service = "main")],
);
`

// bookItem has about 250 bytes.
const bookItem = `{"id":%[1]d,"isbn":"978-3-16-14%[1]d-0","title":"Collected works, volume %[1]d","price":19.5,` +
	`"stock":3,"inPrint":true,"series":null,"added":"2024-11-05T08:30:00Z","tags":["new","sale"],` +
	`"author":{"id":%[1]d,"name":"Emily Brontë"},"format":"paperback"}`

func bookPage(kb int) string {
	items := make([]string, 4*kb)
	for i := range items {
		items[i] = fmt.Sprintf(bookItem, 1000+i)
	}
	return `{"owner":"","items":[` + strings.Join(items, ",") + "]}"
}

// changedPage returns what Node.js makes of a page, which is the response that both servers must send.
func changedPage(b *testing.B, page, code string) string {
	node := exec.CommandContext(b.Context(), "node", "-e",
		`const page = JSON.parse(fs.readFileSync(0));`+code+`;process.stdout.write(JSON.stringify(page))`)
	node.Stdin = strings.NewReader(page)
	out, err := node.Output()
	if err != nil {
		b.Fatalf("node: %v", err)
	}
	return string(out)
}

// scriptsFiles returns the configuration and the scripts of both servers.
func scriptsFiles() map[string]string {
	files := map[string]string{
		"Caddyfile": scriptsCaddyfile, "merge.js": scriptsHandler, "config.capnp": scriptsWorkerd,
	}
	var modules, routes, changes strings.Builder

	add := func(name, options, code string) {
		files[name+".js"] = code
		fmt.Fprintf(&modules, "\n  - {name: %[1]s, payloadFile: %[1]s.js}", name)
		fmt.Fprintf(&routes, "\n  - {name: %[1]s, paths: [/%[1]s/*], service: first, use: [{module: %[1]s%[2]s}]}",
			name, options)
	}

	for _, s := range pageScripts {
		add(s.route, "", fmt.Sprintf(scriptsModifier, s.code))
		fmt.Fprintf(&changes, "%s(page) { %s },", s.route, s.code)
	}
	for name, code := range map[string]string{"front": scriptFront, "events": scriptEvents} {
		add(name, ", origin: true", "export default { async fetch(request) { "+code+" } }")
	}

	files["resources.yaml"] = fmt.Sprintf(scriptsResources, &modules, &routes)
	files["main.js"] = fmt.Sprintf(scriptsWorker, &changes)
	return files
}

// BenchmarkJSONScripts is like [BenchmarkProduction], for the same scripts in DGate, workerd and nginx:
//
//	go test ./tests/bench -run '^$' -bench JSONScripts -benchtime 5x
func BenchmarkJSONScripts(b *testing.B) {
	if runtime.GOOS != "linux" {
		b.Skip("the CPU time of the servers is read from /proc")
	}
	events := strings.Repeat(`data: {"model":"theirs","choices":[{"delta":{"content":"word"}}]}`+"\n\n", 100)
	bodies := map[string]string{
		"1": bookPage(1), "2": bookPage(2), "10": bookPage(10), "200": bookPage(200), "events": events, "paced": events,
	}

	works := []productionWork{
		{
			name: "fetches 1 KB and 2 KB from two services, and merges them", path: "/merge", own: true,
			modified: strings.TrimSuffix(bodies["1"], "}") + `,"related":` + bodies["2"] + "}",
		},
		{name: "is a Worker in front of a service", path: "/front/1"},
		{
			name: "transforms 100 server-sent events", path: "/events/events", own: true,
			modified: strings.ReplaceAll(events, "theirs", "ours"),
		},
		{
			name: "transforms 100 server-sent events, 10 ms apart", path: "/events/paced", own: true,
			modified: strings.ReplaceAll(events, "theirs", "ours"),
		},
	}

	for _, s := range pageScripts {
		for _, kb := range []string{"10", "200"} {
			works = append(works, productionWork{
				name: s.name + ", " + kb + " KB", path: "/" + s.route + "/" + kb,
				modified: changedPage(b, bodies[kb], s.code),
			})
		}
	}

	load, files := newProductionLoad(b, bodies), scriptsFiles()
	var servers []productionServer
	nginx := startScriptedNginx(b, load.upstreams)
	for _, s := range nginx {
		for _, work := range works {
			if slices.Contains(s.only, work.path) {
				load.measure(b, s, work) // discarded, so that LuaJIT has compiled the script
			}
		}
	}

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
	workers, err := filepath.Abs("../requests/testdata/workers")
	if err != nil {
		b.Fatal(err)
	}

	// The command in node_modules/.bin is a wrapper, whose CPU time is not the server's.
	if found, _ := filepath.Glob(workers + "/node_modules/@cloudflare/workerd-*/bin/workerd"); len(found) > 0 {
		start("workerd", found[0], "serve", "config.capnp")
	} else {
		fmt.Println("workerd is skipped: run npm ci in", workers)
	}

	compareServers(b, load, append(servers, nginx...), works)
}
