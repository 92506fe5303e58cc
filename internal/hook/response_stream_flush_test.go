package hook_test

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// flushTracer records what is written to it, and a | for each flush.
type flushTracer struct {
	*httptest.ResponseRecorder
	trace strings.Builder
}

func (w *flushTracer) Write(p []byte) (int, error) { return w.trace.Write(p) }
func (w *flushTracer) Flush()                      { w.trace.WriteString("|") }

// traceStream responds with the stream that code returns. The script's calls of compute appear as * in the trace.
func traceStream(t *testing.T, code string) string {
	t.Helper()
	vm := borrow(t, newPool(t, `
		const sends = (...chunks) => new ReadableStream({ start(c) { chunks.forEach((x) => c.enqueue(x)); c.close() } })
		const compute = () => globalThis.traceComputing()
		const body = () => { `+code+` }
		export const requestHandler = () => new Response(body())`, js.Limits{}))

	w := &flushTracer{ResponseRecorder: httptest.NewRecorder()}
	err := vm.Runtime().Set("traceComputing", func(goja.FunctionCall) goja.Value {
		w.trace.WriteString("*")
		return goja.Undefined()
	})
	if err != nil {
		t.Fatal(err)
	}

	if err := newScope(w, get()).RequestHandler(vm); err != nil {
		t.Fatalf("running the hook: %v", err)
	}
	return w.trace.String()
}

// Chunks that are ready together share a flush, but none waits for the script. Nor does a source run ahead of the
// writes, which block for a slow client.
func TestChunksAreFlushedBeforeTheScriptContinues(t *testing.T) {
	for name, tt := range map[string]struct{ code, want string }{
		"queued chunks": {code: `return sends("a", "b", "c", "d")`, want: "a|bcd|"},
		"a burst through an encoder": {
			code: `return sends(..."abcdef").pipeThrough(new TextEncoderStream())`,
			want: "a|bcdef|",
		},
		"a source that computes": {
			code: `let n = 0
				const pull = (c) => { compute(); n < 4 ? c.enqueue(String(n++)) : c.close() }
				return new ReadableStream({ pull }, { highWaterMark: 0 })`,
			want: "*0|*1|*2|*3|*",
		},
		"a transformer that computes": {
			code: `const transform = (text, c) => { compute(); for (const x of text) c.enqueue(x) }
				return sends("ab", "cd", "ef").pipeThrough(new TransformStream({ transform }))`,
			want: "*a|b|*cd|*ef|",
		},
		"a writer that computes": {
			code: `const { readable, writable } = new TransformStream(), writer = writable.getWriter()
				const send = async () => { for (const x of "abc") { await writer.write(x); compute() } }
				send().then(() => writer.close())
				return readable`,
			want: "a|*b|*c|*",
		},
		"a wait, and then an error": {
			code: `return new ReadableStream({ start(c) {
					for (const x of "abc") c.enqueue(x)
					setTimeout(() => { compute(); c.error("broken") })
				} })`,
			want: "a|bc|*",
		},
		"an invalid chunk": {code: `return sends("a", "b", {})`, want: "a|b|"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := traceStream(t, tt.code); got != tt.want {
				t.Errorf("got the trace %q, want %q", got, tt.want)
			}
		})
	}
}

// A stream that never waits runs as soon as the hook returns it, before anything awaits its end.
func TestLimitAbortsAStreamThatHasNotWaited(t *testing.T) {
	vm := borrow(t, newPool(t, `
		let rows = 0
		const recurse = () => 1 + recurse()
		const pull = (c) => c.enqueue(String(rows < 2 ? ++rows : recurse()))
		export const requestHandler = () => new Response(new ReadableStream({ pull }, { highWaterMark: 0 }))`,
		js.Limits{Stack: 100}))

	w := httptest.NewRecorder()
	scope := newScope(w, get())
	hookErr := scope.RequestHandler(vm)

	if got := w.Body.String(); got != "12" {
		t.Fatalf("the hook sent %q and returned %v, want the body 12", got, hookErr)
	}
	if err := scope.SendPendingResponse(); js.KindOf(err) != js.Stack {
		t.Errorf("ending the response returned %v, want the stack limit's error, which aborts it", err)
	}
}
