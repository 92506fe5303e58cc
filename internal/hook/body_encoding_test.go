package hook_test

import (
	"bytes"
	"compress/flate"
	"compress/zlib"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/klauspost/compress/zstd"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

// encodeContent returns text in a content coding.
func encodeContent(t *testing.T, coding, text string) string {
	t.Helper()
	var b bytes.Buffer
	var w io.WriteCloser
	var err error

	switch coding {
	case "gzip":
		return string(gzipped(text))
	case "zlib":
		w = zlib.NewWriter(&b)
	case "flate":
		w, err = flate.NewWriter(&b, 1)
	case "zstd":
		w, err = zstd.NewWriter(&b)
	}
	if err != nil {
		t.Fatal(err)
	}

	_, _ = io.WriteString(w, text)
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// A body is read as what the client has to say, however it is packed, and sent on as it came.
func TestRequestCodings(t *testing.T) {
	const text = `{"b":2}`
	tests := map[string]struct {
		coding, body string
		cause        error
	}{
		"none":               {"", text, nil},
		"identity":           {"identity", text, nil},
		"gzip":               {"gzip", encodeContent(t, "gzip", text), nil},
		"deflate":            {"Deflate", encodeContent(t, "zlib", text), nil},
		"deflate, unframed":  {"deflate", encodeContent(t, "flate", text), nil},
		"zstd":               {"zstd", encodeContent(t, "zstd", text), nil},
		"one in another":     {"gzip, deflate", encodeContent(t, "zlib", encodeContent(t, "gzip", text)), nil},
		"no coding":          {"utf-8", text, nil},
		"a byte order mark":  {"", "\ufeff" + text, nil},
		"br":                 {"br", text, hook.ErrCoding},
		"not what it says":   {"gzip", text, hook.ErrRequestBody},
		"more than is taken": {"zstd", encodeContent(t, "zstd", string(make([]byte, 1<<20))), hook.ErrBodyTooLarge},
	}

	modifier := newPool(
		t,
		`export const requestModifier = (ctx) => { const q = ctx.request(); q.headers.set("X-B", q.readJson().b) }`,
		js.Limits{},
	)

	worker := newPool(
		t,
		`export default { fetch: async (request) => Response.json([(await request.json()).b, request.headers.get("Content-Encoding"), request.headers.get("Digest")]) }`,
		js.Limits{},
	)

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			request := func() *http.Request {
				r := post(tt.body)
				if tt.coding != "" {
					r.Header.Set("Content-Encoding", tt.coding)
				}
				return r
			}

			r := request()
			if _, err := newScope(
				httptest.NewRecorder(), r,
			).RequestModifier(borrow(t, modifier)); !errors.Is(err, tt.cause) {
				t.Fatalf("error %v, want %v", err, tt.cause)
			}
			if tt.cause != nil {
				return
			}
			if got := r.Header.Get("X-B"); got != "2" || r.Header.Get("Content-Encoding") != tt.coding {
				t.Errorf("requestModifier left the header %v, want X-B 2 and Content-Encoding %q", r.Header, tt.coding)
			}

			if got := readAll(t, r.Body); got != tt.body {
				t.Errorf("sent on %q, want %q", got, tt.body)
			}
			w, err := serve(t, worker, request())
			if err != nil {
				t.Fatalf("reading the body in a Worker: %v", err)
			}

			want := []string{"[2,null,null]", `[2,"` + tt.coding + `",null]`}
			if w.Body.String() != want[0] && w.Body.String() != want[1] {
				t.Errorf("a Worker read %s, want %s or %s", w.Body, want[0], want[1])
			}
		})
	}
}

// What a script writes is not what the client has packed and signed.
func TestReplacedRequestBody(t *testing.T) {
	pool := newPool(t, `export const requestModifier = (ctx) => { ctx.request().writeJson({ a: 1 }) }`, js.Limits{})
	r := post(encodeContent(t, "gzip", "{}"))
	r.Header = http.Header{
		"Content-Encoding": {"gzip"}, "Content-Md5": {"x"}, "Digest": {"x"}, "Content-Digest": {"x"},
		"Repr-Digest": {"x"}, "X-Other": {"x"},
	}
	if _, err := newScope(httptest.NewRecorder(), r).RequestModifier(borrow(t, pool)); err != nil {
		t.Fatal(err)
	}

	want := http.Header{"Content-Type": {"application/json"}, "Content-Length": {"7"}, "X-Other": {"x"}}
	if diff := cmp.Diff(want, r.Header); diff != "" {
		t.Errorf("header (-want +got):\n%s", diff)
	}
	if got := readAll(t, r.Body); got != `{"a":1}` {
		t.Errorf("body %q", got)
	}
}
