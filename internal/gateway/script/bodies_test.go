package script_test

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// record runs a module around next.
func record(t *testing.T, code string, r *http.Request, next script.Next) *httptest.ResponseRecorder {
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
	for read, want := range map[int64]string{0: "hello", 2: "already been passed on", 9: "already been passed on"} {
		for _, length := range []int64{5, -1} {
			r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader("hello"))
			r.ContentLength = length
			w := record(t, code, r, func(_ http.ResponseWriter, r *http.Request) error {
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
		zipped + `.pipeThrough(new TransformStream({ transform: (data, out) => data.forEach((b) => out.enqueue(Uint8Array.of(b))) }))`,
	}
	for _, at := range []struct{ hook, coding string }{{"requestHandler", ""}, {"responseModifier", "identity"}, {"responseModifier", "gzip"}} {
		for _, body := range bodies {
			code := `export const ` + at.hook + ` = async () => new Response(` + body + `, { headers: { "Content-Encoding": "gzip" } })`
			w := record(t, code, httptest.NewRequest(http.MethodGet, "/", nil), func(w http.ResponseWriter, _ *http.Request) error {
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
