package host_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
)

// BenchmarkFetchScripts compares what scripts do with requests and streams with an async
// hook that does nothing, and with a request that Go makes.
func BenchmarkFetchScripts(b *testing.B) {
	compressed := gzipped(`{"a":1}`)
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/gzip" {
			w.Header().Set("Content-Encoding", "gzip")
			_, _ = w.Write(compressed)
			return
		}
		_, _ = io.WriteString(w, `{"a":1}`)
	}))
	defer srv.Close()
	client := fetch.New(fetch.Options{})
	defer client.Close()

	for name, code := range map[string]string{
		"Nothing":     ``,
		"FetchJSON":   `await (await fetch(B)).json()`,
		"FetchGzip":   `await (await fetch(B + "/gzip")).json()`,
		"FetchSignal": `await (await fetch(B, { signal: AbortSignal.timeout(1000) })).json()`,
		"FetchStream": `for await (const chunk of (await fetch(B)).body);`,
		"Response":    `return new Response("hi", { headers: { a: "b" } })`,
		"100Chunks":   `await new Response(new ReadableStream({ start(c) { for (let i = 0; i < 100; i++) c.enqueue("abc"); c.close() } })).text()`,
		"100Pulls":    `let i = 0; await new Response(new ReadableStream({ pull(c) { if (i++ < 100) c.enqueue("abc"); else c.close() } })).text()`,
	} {
		b.Run(name, func(b *testing.B) { benchmarkHook(b, client, `const B = "`+srv.URL+`";`, code) })
	}

	b.Run("Go", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			resp, err := srv.Client().Get(srv.URL)
			if err != nil {
				b.Fatal(err)
			}
			_, _ = io.ReadAll(resp.Body)
			_ = resp.Body.Close()
		}
	})
}

// BenchmarkCodecs measures base64 and compression.
func BenchmarkCodecs(b *testing.B) {
	const prelude = `
		const list = (length) => JSON.stringify(Array.from({ length }, (_, i) => ({ id: i, hash: Math.sin(i) })));
		const small = list(270), large = list(2700); // about 10 and 100 KB
		const text = btoa(large);
		const binary = btoa(Array.from({ length: 256 }, (_, i) => String.fromCharCode(i)).join("").repeat(400));
		const compress = (body) =>
			new Response(new Response(body).body.pipeThrough(new CompressionStream("gzip"))).arrayBuffer();`

	client := fetch.New(fetch.Options{})
	defer client.Close()
	for name, code := range map[string]string{
		"AtobText":      `atob(text).length`,
		"AtobBinary":    `atob(binary).length`,
		"Compress10KB":  `await compress(small)`,
		"Compress100KB": `await compress(large)`,
	} {
		b.Run(name, func(b *testing.B) { benchmarkHook(b, client, prelude, code) })
	}
}

// benchmarkHook measures a hook whose body is code. prelude is the top level of its module.
func benchmarkHook(b *testing.B, client *fetch.Client, prelude, code string) {
	b.Helper()
	engine := js.NewEngine(js.Options{Hooks: []string{"test"}, Globals: fetchGlobals(client)})
	src := js.Source{Name: "test", Code: []byte(prelude + `export async function test() {` + code + `}`)}
	limits := js.Limits{CPU: time.Minute}

	program, err := engine.Compile(b.Context(), []js.Source{src}, limits)
	if err != nil {
		b.Fatal(err)
	}
	pool := engine.NewPool(program, limits, nil)
	defer pool.Close()

	vm, err := pool.Get(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	defer pool.Put(vm)
	b.ReportAllocs()

	for b.Loop() {
		run := vm.Start(b.Context(), 0, b)
		if _, err := run.Wait(); err != nil {
			b.Fatal(err)
		}
		run.End()
	}
}
