package host_test

import (
	"compress/gzip"
	"io"
	"strings"
	"testing"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/hosttest"
)

// newGzipResponder returns a function that sends a Response which the runtime has to compress, and returns its content.
// body is the JavaScript expression for the Response's body.
func newGzipResponder(tb testing.TB, body string) func() string {
	tb.Helper()
	host := hosttest.Host{Globals: fetchGlobals(fetch.New(fetch.Options{}))}
	vm, run, v := call(tb, host, nil, `const text = "hello ".repeat(1000);
		return () => new Response(`+body+`, { headers: { "content-encoding": "gzip" } })`)
	newResponse, _ := goja.AssertFunction(v)

	return func() string {
		var response goja.Value
		err := run.Do(func() (err error) {
			response, err = newResponse(goja.Undefined())
			return err
		})
		if err != nil {
			tb.Fatal(err)
		}

		_, pieces, err := send(tb.Context(), vm, run, response)
		if err != nil {
			tb.Fatal(err)
		}
		return strings.Join(pieces, "")
	}
}

func TestResponsesWithReusedCompressors(t *testing.T) {
	for _, body := range []string{`text`, `new Response(text).body`} {
		respond := newGzipResponder(t, body)
		for range 3 {
			r, err := gzip.NewReader(strings.NewReader(respond()))
			if err != nil {
				t.Fatalf("%s: %v", body, err)
			}
			if got, err := io.ReadAll(r); string(got) != strings.Repeat("hello ", 1000) || err != nil {
				t.Errorf("%s: got %d bytes and the error %v, want the text of 6000 bytes", body, len(got), err)
			}
		}
	}
}

func BenchmarkGzipResponse(b *testing.B) {
	respond := newGzipResponder(b, `text`)
	b.ReportAllocs()
	for b.Loop() {
		respond()
	}
}
