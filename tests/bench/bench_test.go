package bench

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

// benchmarkResources are the routes that BenchmarkRequest asks for, but for the plain proxy.
const benchmarkResources = `
services:
  - {name: up, urls: [http://%[1]s]}
modules:
  - {name: empty, payloadFile: empty.ts}
  - {name: headers, payloadFile: headers.ts}
  - {name: await, payloadFile: await.ts}
  - {name: response, payloadFile: modified.ts}
  - {name: json, payloadFile: json.ts}
  - {name: answer, payloadFile: answer.ts}
  - {name: busy, payloadFile: busy.ts, limits: {timeout: 10m}} # a crowd waits long on a busy machine
routes:
  - {name: none, paths: [/none], methods: [GET, POST], service: up}
  - {name: empty, paths: [/empty], methods: [GET], service: up, use: [module: empty]}
  - {name: empty-modules, paths: [/empty-modules], methods: [GET], service: up, modules: [empty]}
  - {name: headers, paths: [/headers], methods: [GET], service: up, use: [module: headers]}
  - {name: headers-modules, paths: [/headers-modules], methods: [GET], service: up, modules: [headers]}
  - {name: await, paths: [/await], methods: [GET], service: up, use: [module: await]}
  - {name: await-modules, paths: [/await-modules], methods: [GET], service: up, modules: [await]}
  - {name: response, paths: [/response], methods: [GET], service: up, use: [module: response]}
  - {name: response-modules, paths: [/response-modules], methods: [GET], service: up, modules: [response]}
  - {name: json, paths: [/json], methods: [GET], service: up, use: [module: json]}
  - {name: json-modules, paths: [/json-modules], methods: [GET], service: up, modules: [json]}
  - {name: answer, paths: [/answer], methods: [GET], use: [module: answer]}
  - {name: answer-modules, paths: [/answer-modules], methods: [GET], modules: [answer]}
  - {name: busy, paths: [/busy], methods: [GET], use: [module: busy]}
`

var benchmarkModules = map[string]string{
	"empty.ts": `export const requestModifier = (ctx) => {}`,
	"headers.ts": `export const requestModifier = (ctx) => {
		const h = ctx.request().headers
		if (h.get("accept") && h.get("user-agent") && h.get("authorization") !== "no") { h.set("x-user", "ada"); h.set("x-role", "admin") }
	}`,
	"modified.ts": `export const responseModifier = (ctx, upstream) => { upstream.headers.set("x-user", "ada") }`,
	"await.ts":    `export const requestModifier = async (ctx) => { await new Promise((r) => setTimeout(r, 0)) }`,
	"json.ts": `export const responseModifier = async (ctx) => {
		ctx.upstream().writeJson({ ...(await ctx.upstream().readJson()), user: "ada", roles: ["admin", "author"] })
	}`,
	"answer.ts": `export const requestHandler = (ctx) => { ctx.response().status(200).send("ok") }`,
	"busy.ts": `export const requestHandler = (ctx) => {
		let n = 0
		for (let i = 0; i < 20_000; i++) n = (n * 31 + i) | 0
		ctx.response().send(String(n))
	}`,
}

// BenchmarkRequest is the way of one request through Caddy's server, to an upstream on the
// loopback interface where there is one. /proxy is Caddy's own reverse_proxy, to compare with, /transport the same with
// our transport; /respond is Caddy's static response, with the directive dgate_js in front of it in /script and
// /modified.
func BenchmarkRequest(b *testing.B) {
	server := benchmarkServer(b, benchmarkResources)
	for _, name := range []string{
		"proxy", "transport", "none", "proxy, POST", "none, POST", "empty", "empty-modules", "headers",
		"headers-modules", "await", "await-modules", "response", "response-modules", "json", "json-modules", "answer",
		"answer-modules", "respond", "script", "modified",
	} {
		b.Run(name, func(b *testing.B) {
			path, method, _ := strings.Cut(name, ", ")
			content := strings.Repeat("x", 200*len(method)/4)
			b.ReportAllocs()
			before := processorTime()

			for b.Loop() {
				w := httptest.NewRecorder()
				server.ServeHTTP(w, benchmarkRequest("/"+path, content))
				if w.Code != http.StatusOK {
					b.Fatalf("request for /%s = %d %q, want status 200", path, w.Code, w.Body)
				}
			}

			b.ReportMetric(float64((processorTime()-before).Nanoseconds())/float64(b.N), "cpu-ns/op")
		})
	}
}

// A request to an upstream allocates less than with Caddy's own reverse_proxy.
func TestAllocations(t *testing.T) {
	server := benchmarkServer(t, benchmarkResources)
	for _, tt := range []struct {
		path, content string
		share         float64
	}{
		{"/none", "", 0.8},
		{"/none", `{"name": "ada"}`, 0.8},
		{"/transport", "", 0.95},
	} {
		allocations := func(path string) float64 {
			return testing.AllocsPerRun(200, func() {
				w := httptest.NewRecorder()
				server.ServeHTTP(w, benchmarkRequest(path, tt.content))
				if w.Code != http.StatusOK {
					t.Fatalf("request for %s with content %q = %d %q, want status 200",
						path, tt.content, w.Code, w.Body)
				}
			})
		}

		if plain, ours := allocations("/proxy"), allocations(tt.path); ours > tt.share*plain {
			t.Errorf("%s, content %q: %v allocations, want at most %v times the %v of reverse_proxy",
				tt.path, tt.content, ours, tt.share, plain)
		}
	}
}

// benchmarkRequest is a GET, or a POST if there is content.
func benchmarkRequest(path, content string) *http.Request {
	method := http.MethodGet
	if content != "" {
		method = http.MethodPost
	}
	r := httptest.NewRequest(method, "http://bench"+path, strings.NewReader(content))
	r.Header = http.Header{"Accept": {"*/*"}, "User-Agent": {"bench"}, "Authorization": {"Bearer x"}}
	return r
}

// benchmarkServer runs Caddy in this process. Resources have the address of a quiet upstream where it says
// %[1]s.
func benchmarkServer(b testing.TB, resources string) *caddyhttp.Server {
	b.Helper()
	return serveBenchmarks(b, resources, quietUpstream(b))
}

// serveBenchmarks is benchmarkServer with another upstream.
func serveBenchmarks(b testing.TB, resources, upstream string) *caddyhttp.Server {
	b.Helper()
	dir := b.TempDir()
	b.Setenv("XDG_CONFIG_HOME", dir)
	b.Setenv("XDG_DATA_HOME", dir)

	write := func(name, text string) {
		if err := os.WriteFile(dir+"/"+name, []byte(text), 0o600); err != nil {
			b.Fatal(err)
		}
	}

	for name, code := range benchmarkModules {
		write(name, code)
	}
	write("resources.yaml", fmt.Sprintf(resources, upstream))
	text := fmt.Sprintf(`{
	admin off
	log {
		level ERROR
	}
	dgate {
		storage memory
		resources resources.yaml
	}
}
http://127.0.0.1:0 {
	handle /proxy {
		reverse_proxy %[1]s
	}
	handle /transport {
		reverse_proxy %[1]s {
			transport dgate
		}
	}
	handle /respond {
		respond "hello"
	}
	handle /script {
		dgate_js empty.ts
		respond "hello"
	}
	handle /modified {
		dgate_js modified.ts
		respond "hello"
	}
	handle {
		dgate
	}
}
`, upstream)

	config, warnings, err := caddyconfig.GetAdapter("caddyfile").Adapt(
		[]byte(text), map[string]any{"filename": dir + "/Caddyfile"},
	)
	if err != nil || len(warnings) > 1 { // it is not formatted
		b.Fatalf("adapting the Caddyfile: error %v, warnings %v, want at most the warning about formatting",
			err, warnings)
	}
	if err := caddy.Load(dropHost(b, config), true); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = caddy.Stop() })

	app, err := caddy.ActiveContext().App("http")
	if err != nil {
		b.Fatal(err)
	}
	return app.(*caddyhttp.App).Servers["srv0"]
}

// dropHost removes the host matcher of the only site.
func dropHost(b testing.TB, config []byte) []byte {
	var c map[string]any
	if err := json.Unmarshal(config, &c); err != nil {
		b.Fatal(err)
	}

	servers := c["apps"].(map[string]any)["http"].(map[string]any)["servers"].(map[string]any)
	for _, route := range servers["srv0"].(map[string]any)["routes"].([]any) {
		delete(route.(map[string]any), "match")
	}
	out, err := json.Marshal(c)
	if err != nil {
		b.Fatal(err)
	}

	return out
}

// quietUpstream answers every request alike, and allocates next to nothing: what is counted is
// the gateway.
func quietUpstream(b testing.TB) string {
	b.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = l.Close() })

	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}

			go func() {
				defer conn.Close() //nolint:errcheck // nobody would know what to do
				lines := bufio.NewReader(conn)
				for {
					line, err := lines.ReadSlice('\n')
					if err != nil {
						return
					}
					if len(line) > 2 {
						continue
					}
					if _, err := conn.Write([]byte("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")); err != nil {
						return
					}
				}
			}()
		}
	}()

	return l.Addr().String()
}
