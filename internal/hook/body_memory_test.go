package hook_test

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/andybalholm/brotli"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// newPoolOnFullNode returns a pool on a node that is short of memory. Another request has all that large bodies may
// take, until free is called.
func newPoolOnFullNode(t *testing.T, code string) (_ *js.Pool, free func()) {
	t.Helper()
	const limit, used = 100 << 20, 87 << 20
	measure := func() memory.Heap { return memory.Heap{Used: used, WithGarbage: used, Occupied: used} }
	signal := memory.NewSignal(measure, func() {})
	signal.SetLimit(limit)
	t.Cleanup(func() { signal.SetLimit(0) })

	// The first part fills the allowance, in which it counts three times. The second takes the lane.
	other := &memory.Claim{Signal: signal, Lifetime: t.Context()}
	for range 2 {
		if err := other.Grow(t.Context(), int(signal.Read().Allowance()/3), 0); err != nil {
			t.Fatal(err)
		}
	}
	signal.BeginRequest() // a lone request would get all memory
	signal.BeginRequest()

	client := fetch.New(fetch.Options{})
	t.Cleanup(client.Close)
	engine := js.NewEngine(hook.WithHookNames(js.Options{
		Globals: host.Globals(host.Deps{Fetch: client}), Memory: signal,
	}))

	lim := js.Limits{CPU: time.Second, Timeout: 1500 * time.Millisecond} // a call waits for a third of its timeout
	program, err := engine.Compile(t.Context(), []js.Source{{Name: "test", Code: []byte(code)}}, lim)
	if err != nil {
		t.Fatal(err)
	}
	pool := engine.NewPool(program, lim, nil)
	t.Cleanup(pool.Close)
	return pool, other.Release
}

func TestCompressorsNeedMemory(t *testing.T) {
	const (
		stream = `new Response("text").body`
		asGzip = `{ headers: { "Content-Encoding": "gzip" } }`
	)
	for name, tt := range map[string]struct {
		response string
		want     error
	}{
		"CompressionStream":   {stream + `.pipeThrough(new CompressionStream("gzip"))`, memory.ErrShort},
		"an encoded stream":   {stream + `.pipeThrough(new TransformStream()), ` + asGzip, memory.ErrShort},
		"a body in one piece": {`"text", ` + asGzip, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pool, free := newPoolOnFullNode(t, `export const requestHandler = () => new Response(`+tt.response+`)`)

			if _, err := serve(t, pool, get().WithContext(t.Context())); !errors.Is(err, tt.want) {
				t.Errorf("on a full node, got the error %v, want %v", err, tt.want)
			}

			free()
			if _, err := serve(t, pool, get().WithContext(t.Context())); err != nil {
				t.Errorf("after another request has ended, got the error %v, want none", err)
			}
		})
	}
}

func TestBrotliWindowNeedsMemory(t *testing.T) {
	for name, tt := range map[string]struct {
		isFlushed bool
		want      error
	}{
		"one small block":        {false, nil},
		"more blocks may follow": {true, memory.ErrShort},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var body bytes.Buffer
			w := brotli.NewWriter(&body) // it declares a window of 4 MiB
			_, _ = w.Write(bytes.Repeat([]byte("text"), 1000))
			if tt.isFlushed {
				_ = w.Flush()
			}
			_ = w.Close()

			const code = `export const responseModifier = async (ctx) => { await ctx.upstream().readBody() }`
			pool, _ := newPoolOnFullNode(t, code)
			r := get().WithContext(t.Context())
			err := newScope(httptest.NewRecorder(), r).ResponseModifier(borrow(t, pool), &http.Response{
				StatusCode:    http.StatusOK,
				Header:        http.Header{"Content-Encoding": {"br"}},
				ContentLength: int64(body.Len()),
				Body:          io.NopCloser(&body),
				Request:       r,
			})
			if !errors.Is(err, tt.want) {
				t.Errorf("got the error %v, want %v", err, tt.want)
			}
		})
	}
}
