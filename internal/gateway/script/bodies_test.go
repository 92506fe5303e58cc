package script_test

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// recordResponse runs a module around next.
func recordResponse(t *testing.T, code string, r *http.Request, next script.Next) *httptest.ResponseRecorder {
	t.Helper()
	w := httptest.NewRecorder()
	site, err := trySite(t, js.Limits{}, &resource.Module{Name: "main", Payload: []byte(code)})
	if err == nil {
		err = site.Serve(w, r, "192.0.2.1", new(script.Record), next)
	}
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// A hook does not take what the next handler has left of the request body for all of it.
func TestRequestBodyAfterNextHandler(t *testing.T) {
	const code = `export const responseModifier = (ctx) => { try { return new Response(ctx.request().body) } catch (e) { return new Response(e.message) } }`
	for read, want := range map[int64]string{0: "hello", 2: "already been passed on", 9: "hello"} {
		for _, length := range []int64{5, -1} {
			r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader("hello"))
			r.ContentLength = length
			w := recordResponse(t, code, r, func(_ http.ResponseWriter, r *http.Request) error {
				io.CopyN(io.Discard, r.Body, read)
				return nil
			})
			if !strings.Contains(w.Body.String(), want) {
				t.Errorf("length %d, %d bytes read: got %q, want %q", length, read, w.Body, want)
			}
		}
	}
}

// A client that decodes a response as its header says gets the text, whether or not the script has compressed it.
func TestContentEncodingMatchesBody(t *testing.T) {
	const zipped = `new Response("hello").body.pipeThrough(new CompressionStream("gzip"))`
	bodies := []string{
		`"hello"`, zipped, `await new Response(` + zipped + `).bytes()`,
		zipped +
			`.pipeThrough(new TransformStream({ transform: (data, out) => data.forEach((b) => out.enqueue(Uint8Array.of(b))) }))`,
	}

	for _, at := range []struct{ hook, coding string }{
		{"requestHandler", ""}, {"responseModifier", "identity"}, {"responseModifier", "gzip"},
	} {
		for _, body := range bodies {
			code := `export const ` + at.hook + ` = async () => new Response(` + body +
				`, { headers: { "Content-Encoding": "gzip" } })`
			w := recordResponse(t, code, httptest.NewRequest(http.MethodGet, "/", nil), func(
				w http.ResponseWriter, _ *http.Request,
			) error {
				w.Header().Set("Content-Encoding", at.coding)
				return nil
			})

			got := w.Body.Bytes()
			if w.Result().Header.Get("Content-Encoding") == "gzip" {
				z, err := gzip.NewReader(bytes.NewReader(got))
				if err == nil {
					got, err = io.ReadAll(z)
				}
				if err != nil {
					t.Errorf("%v, %s: %v", at, body, err)
				}
			}
			if string(got) != "hello" {
				t.Errorf("%v, %s: got %q", at, body, got)
			}
		}
	}
}

// A Worker has two ways to its body, and neither gives a part of it.
func TestWorkerReadsBodyTwice(t *testing.T) {
	const viaCtx, viaRequest = `ctx.request().body.length`, `(await request.text()).length`
	for _, tt := range []struct {
		first, second string
		size          int64
		want          string
	}{
		{viaCtx, viaRequest, 70000, "70000,70000"},
		{viaRequest, viaCtx, 5, "5,5"},
		{viaRequest, viaCtx, 70000, "TypeError"},
	} {
		code := fmt.Sprintf(
			`export default { async fetch(request, env, ctx) { try { return new Response([%s, %s].join()) } catch (e) { return new Response(e.name) } } }`,
			tt.first,
			tt.second,
		)

		for _, length := range []int64{tt.size, -1} {
			r := httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(make([]byte, tt.size)))
			r.ContentLength = length
			if got := recordResponse(t, code, r, nil).Body.String(); got != tt.want {
				t.Errorf("%+v, length %d: got %q", tt, length, got)
			}
		}
	}
}

func TestZstdEncodingNeedsZstdBody(t *testing.T) {
	for data, want := range map[string]string{"0, 1, 2, 200": "", "0x28, 0xb5, 0x2f, 0xfd": "zstd"} {
		code := `export const requestHandler = () => new Response(Uint8Array.of(` + data +
			`), { headers: { "Content-Encoding": "zstd" } })`
		if got := recordResponse(
			t, code, httptest.NewRequest(http.MethodGet, "/", nil), nil,
		).Header().Get("Content-Encoding"); got != want {
			t.Errorf("%s: got %q, want %q", data, got, want)
		}
	}
}

// JSON raises the CPU limit also if it has come through an earlier hook or a stream.
func TestIndirectBodiesRaiseLimits(t *testing.T) {
	for _, code := range []string{
		`export const requestModifier = (ctx) => { ctx.set("body", ctx.request().readJson()) }, requestHandler = (ctx) => { ctx.get("body"); for (;;); }`,
		`export default { async fetch({ body }) {
			let text = "";
			for await (const chunk of body) text += new TextDecoder().decode(chunk);
			await new Promise((done) => setTimeout(done, 200)); // restarts the limit
			JSON.parse(text);
			for (;;);
		} }`,
	} {
		site, err := trySite(
			t, js.Limits{CPU: 100 * time.Millisecond}, &resource.Module{Name: "main", Payload: []byte(code)},
		)
		if err == nil {
			r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(`["`+strings.Repeat("x", 17000)+`"]`))
			err = site.Serve(httptest.NewRecorder(), r, "192.0.2.1", new(script.Record), nil)
		}
		if err == nil || !strings.Contains(err.Error(), "raised to") {
			t.Errorf("an endless loop after reading JSON = %v, want an error with the raised limit:\n%s", err, code)
		}
	}
}
