package stream

import (
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// textEncoder is the [transformer] of a TextEncoderStream. It runs no script code for a string, so the chunks that pass
// through it can share a flush.
type textEncoder struct {
	stream *transform
	held   goja.String // the first half of a surrogate pair in which the previous chunk has ended, or nil
}

func (e *textEncoder) transform(chunk goja.Value) *future {
	vm := e.stream.vm
	if jsval.IsObject(chunk) {
		js.FlushOutput(vm) // before its toString runs
	}
	return futureIfFailed(vm, try(vm, func() { e.encode(jsval.Text(vm.Runtime(), chunk)) }))
}

func (e *textEncoder) encode(text goja.String) {
	if e.held != nil {
		text = e.held.Concat(text)
		e.held = nil
	}

	if last := text.Length() - 1; last >= 0 && isHighSurrogate(text.CharAt(last)) {
		e.held = text.Substring(last, last+1)
		text = text.Substring(0, last)
	}
	if text.Length() > 0 {
		e.emit(text)
	}
}

func isHighSurrogate(unit uint16) bool { return 0xd800 <= unit && unit <= 0xdbff }

func (e *textEncoder) emit(text goja.String) {
	t := e.stream
	if lock := t.output.reader; lock != nil && lock.isBody { // no script sees the chunk, so it needs no Uint8Array
		t.enqueue(text)
		return
	}

	data, _ := t.vm.BytesOf(text) // a lone surrogate becomes U+FFFD
	t.enqueue(native.Uint8Array(t.vm, data))
}

func (e *textEncoder) flush() *future {
	vm := e.stream.vm
	if e.held == nil {
		return settled(vm, nil)
	}
	return settled(vm, try(vm, func() { e.emit(e.held) }))
}

func (e *textEncoder) cancel(goja.Value) *future { return settled(e.stream.vm, nil) }
