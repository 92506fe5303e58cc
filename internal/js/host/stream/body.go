package stream

import (
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// bodyReader passes the chunks of a stream to Go code; see [ForEachChunk].
type bodyReader struct {
	vm              *js.VM
	stream          *readable
	write           func([]byte) goja.Value
	done            func() goja.Value
	resolve, reject func(goja.Value)

	afterRead  js.Job     // handles the result of the current read
	chunk, err goja.Value // that result
}

func (b *bodyReader) start() {
	if err := try(b.vm, func() { b.stream.lock().isBody = true }); err != nil {
		b.reject(err)
		return
	}

	b.stream.disturbed = true
	b.resume(nil)
}

// resume continues outside a job: at the start, or with the result of a write that took time.
func (b *bodyReader) resume(err goja.Value) {
	if err != nil {
		b.fail(err)
		return
	}

	b.readOn()
	js.FlushOutput(b.vm)
}

// readOn writes what is queued, and then asks for more.
func (b *bodyReader) readOn() {
	for len(b.stream.queue) > 0 {
		isWritten := b.send(b.stream.dequeue())
		if !isWritten {
			return
		}
	}

	b.afterRead = js.NewJob(b.vm, b.handleResult)
	b.stream.read(b)
}

func (b *bodyReader) receive(chunk, err goja.Value) {
	b.chunk = chunk
	b.err = err
	b.afterRead.Fire()
}

func (b *bodyReader) handleResult() {
	switch {
	case b.err != nil:
		b.reject(b.err)
	case b.chunk == nil:
		js.FlushOutput(b.vm) // done may parse a large body
		if err := try(b.vm, func() { b.resolve(b.done()) }); err != nil {
			b.reject(err)
		}
	default:
		if isWritten := b.send(b.chunk); isWritten {
			b.readOn()
		}
	}
}

// send writes a chunk. It returns false if that has failed or takes time.
func (b *bodyReader) send(chunk goja.Value) bool {
	var wait goja.Value
	if err := try(b.vm, func() { wait = b.write(b.bytesOf(chunk)) }); err != nil {
		b.fail(err)
		return false
	}

	if jsval.IsObject(wait) {
		futureOf(b.vm, wait).then(b.resume)
		return false
	}
	return true
}

func (b *bodyReader) bytesOf(chunk goja.Value) []byte {
	data, ok := b.vm.BytesOf(chunk)
	if !ok {
		b.vm.ThrowType(
			"a body is a stream of bytes: expected a typed array, an ArrayBuffer or a string as a chunk, got %s",
			native.TypeName(chunk),
		)
	}
	return data
}

func (b *bodyReader) fail(err goja.Value) {
	b.stream.cancel(err)
	b.reject(err)
}
