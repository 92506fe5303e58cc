package host_test

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/hosttest"
)

func TestLimitsStopStreams(t *testing.T) {
	littleCPU := js.Limits{CPU: 20 * time.Millisecond}
	littleHeap := js.Limits{CPU: time.Minute, Heap: 4 << 20}

	for name, tt := range map[string]struct {
		code   string
		limits js.Limits
		want   js.Kind
	}{
		"a readable's queue grows": {
			code:   `new ReadableStream({ start(c) { for (;;) c.enqueue(1) } })`,
			limits: littleHeap, want: js.Heap,
		},
		"a writable's queue grows": {
			code:   `const w = new WritableStream().getWriter(); for (;;) w.write(1)`,
			limits: littleHeap, want: js.Heap,
		},
		"a chunk circles without script code": {
			code: `const t = new TransformStream({ start(c) { c.enqueue(1) } })
				await t.readable.pipeThrough(new TransformStream()).pipeTo(t.writable)`,
			limits: js.Limits{CPU: 10 * time.Millisecond}, want: js.CPU,
		},
		"a pipe never ends": {
			code:   `await new ReadableStream({ pull(c) { c.enqueue(1) } }).pipeTo(new WritableStream())`,
			limits: littleCPU, want: js.CPU,
		},
		"a read recurses through tees": {
			code:   `let s = sends(1); for (let i = 0; i < 200; i++) s = s.tee()[0]; await null; await all(s)`,
			limits: js.Limits{Stack: 100}, want: js.Stack,
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := streamHost
			h.Limits = tt.limits
			if _, err := h.Eval(t, tt.code); js.KindOf(err) != tt.want {
				t.Errorf("got the error %v, want one of kind %v", err, tt.want)
			}
		})
	}
}

type panickingReader struct{}

func (panickingReader) Read([]byte) (int, error) { panic("a bug in Read") }

func TestReadThatCannotFinishFailsItsStream(t *testing.T) {
	h := streamHost
	h.Globals = append(
		slices.Clone(h.Globals),
		readerStreamGlobal("panics", func(string) io.Reader { return panickingReader{} }),
	)

	for want, code := range map[string]string{
		"a bug in Read":         `return fails(all(panics()))`,
		"concurrent operations": `return fails(Promise.all(Array.from({ length: 1001 }, () => reader("a").read())))`,
	} {
		got, err := h.Eval(t, code)
		if err != nil || !strings.Contains(got, want) {
			t.Errorf("%s: got %s and %v, want a rejection with %q", code, got, err, want)
		}
	}
}

func TestTextEncoderStreamJoinsSurrogates(t *testing.T) {
	const encoded = `sends("a\ud83d", "", "\ude00", 1, "\ud83d", "b\ud83d").pipeThrough(new TextEncoderStream())`
	streamHost.Run(t, map[string]hosttest.Case{
		"for a script": {Code: `return text(` + encoded + `)`, Want: "\"a|😀|1|\ufffdb|\ufffd\""},
		"for a body":   {Code: `return each(` + encoded + `)`, Want: "\"<a><😀><1><\ufffdb><\ufffd>\""},
	})
}
