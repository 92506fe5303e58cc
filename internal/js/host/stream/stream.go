// Package stream has the streams of the web: ReadableStream, WritableStream,
// TransformStream and what belongs to them. They are written in JavaScript, which a
// VM runs when it first needs one; Go code can make streams of its own data, and
// read those of scripts. There are no byte streams with buffers of their readers
// (BYOB).
package stream

import (
	"bytes"
	"context"
	_ "embed" // for the sources
	"errors"
	"io"
	"slices"
	"sync"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

//go:embed readable.js
var readableSource string

//go:embed pipe.js
var pipeSource string

//go:embed writable.js
var writableSource string

//go:embed transform.js
var transformSource string

// They are the parts of the package, each of which needs those before it.
var (
	piping   = native.NewScript("pipeTo", pipeSource, nil)
	readable = native.NewScript("ReadableStream", readableSource, native.Needs(
		js.Export{Name: "piping", New: func(vm *js.VM) goja.Value { return piping.Object(vm) }},
		native.Function("pull", 1, func(vm *js.VM, call goja.FunctionCall) goja.Value { return sourceArg(call).pull(vm) }),
		native.Function("cancel", 1, func(_ *js.VM, call goja.FunctionCall) goja.Value {
			_ = sourceArg(call).Close() // all that matters is told by reading
			return goja.Undefined()
		}),
	))
	writable = native.NewScript("WritableStream", writableSource, func(vm *js.VM) []goja.Value {
		return []goja.Value{readable.Object(vm)}
	})
	transform = native.NewScript("TransformStream", transformSource, func(vm *js.VM) []goja.Value {
		return []goja.Value{readable.Object(vm), writable.Object(vm)}
	})
	compression = native.NewScript("CompressionStream", compressSource, func(vm *js.VM) []goja.Value {
		return []goja.Value{readable.Object(vm), writable.Object(vm), vm.Lazy([]js.Export{native.Function("codec", 2, codec)})}
	})
)

// Globals are the classes.
func Globals() []js.Global {
	return slices.Concat(
		readable.Exports("ReadableStream", "ReadableStreamDefaultReader", "ReadableStreamDefaultController"),
		writable.Exports("WritableStream", "WritableStreamDefaultWriter", "WritableStreamDefaultController"),
		transform.Exports("TransformStream", "TransformStreamDefaultController", "TextEncoderStream", "TextDecoderStream", "CountQueuingStrategy", "ByteLengthQueuingStrategy"),
		compression.Exports("CompressionStream", "DecompressionStream"),
	)
}

// source is the reader of a stream that New has made.
type source struct {
	native.Opaque
	io.ReadCloser
	fail func(*js.VM, error)
	err  error // that came with the last bytes
}

func sourceArg(call goja.FunctionCall) *source {
	s, _ := native.Data[*source](call.Argument(0))
	return s
}

// chunkSize is how much of a reader makes one chunk at most, in bytes.
const chunkSize = 32 << 10

var buffers = sync.Pool{New: func() any { return new([chunkSize]byte) }}

// pull returns a promise of the next chunk, or undefined at the end.
func (s *source) pull(vm *js.VM) goja.Value {
	if s.err != nil {
		return s.end(vm)
	}
	return js.Async(vm, func(context.Context) ([]byte, error) {
		buf, _ := buffers.Get().(*[chunkSize]byte)
		defer buffers.Put(buf)
		for s.err == nil {
			n, err := s.Read(buf[:])
			s.err = err
			if n > 0 {
				return bytes.Clone(buf[:n]), nil
			}
		}
		return nil, nil
	}, func(vm *js.VM, data []byte) goja.Value {
		if data == nil {
			return s.end(vm)
		}
		return native.Uint8Array(vm, data)
	})
}

// end is what comes after the last chunk: undefined, or an error that is thrown.
func (s *source) end(vm *js.VM) goja.Value {
	if !errors.Is(s.err, io.EOF) {
		s.fail(vm, s.err)
	}
	_ = s.Close() // all that matters is told by reading
	return goja.Undefined()
}

// New returns a ReadableStream of what r has. r is read when a script wants more,
// on other goroutines, one at a time; it is closed at its end and when the stream is
// cancelled, but not when a script just drops it. fail throws an error of r; nil
// stands for [js.VM.Throw].
func New(vm *js.VM, r io.ReadCloser, fail func(*js.VM, error)) *goja.Object {
	if fail == nil {
		fail = (*js.VM).Throw
	}
	handle := vm.Runtime().NewDynamicObject(&source{ReadCloser: r, fail: fail})
	return readable.Call(vm, "of", handle).ToObject(vm.Runtime())
}

// Is tells whether v is a ReadableStream.
func Is(vm *js.VM, v goja.Value) bool { return readable.Is(vm, "is", v) }

// Disturbed tells whether a stream has been read from or cancelled.
func Disturbed(vm *js.VM, stream *goja.Object) bool {
	return readable.Call(vm, "disturbed", stream).ToBoolean()
}

// Locked tells whether a stream has a reader.
func Locked(vm *js.VM, stream *goja.Object) bool {
	return readable.Call(vm, "locked", stream).ToBoolean()
}

// Take returns the reader that New was given, if nothing has been read of the stream
// yet. The stream is locked from then on.
func Take(vm *js.VM, stream *goja.Object) (io.ReadCloser, bool) {
	s, ok := native.Data[*source](readable.Call(vm, "take", stream))
	if !ok {
		return nil, false
	}
	return s.ReadCloser, true
}

// Tee returns two streams of what a stream has, which share no buffers. It is locked
// from then on.
func Tee(vm *js.VM, stream *goja.Object) (a, b *goja.Object) {
	rt := vm.Runtime()
	pair := readable.Call(vm, "tee", stream, rt.ToValue(true)).ToObject(rt)
	return pair.Get("0").ToObject(rt), pair.Get("1").ToObject(rt)
}

// Each calls write, on the goroutine of the VM, for every chunk of a stream. The
// bytes must not be kept. It goes on when the promise that write returns is
// fulfilled, if it returns one. Each returns a promise of what done returns in the
// end, and the stream is locked. Chunks that are neither bytes nor text fail.
func Each(vm *js.VM, stream *goja.Object, write func([]byte) goja.Value, done func() goja.Value) goja.Value {
	return readable.Call(vm, "each", stream,
		vm.Func("write", 1, func(call goja.FunctionCall) goja.Value {
			data, ok := vm.Bytes(call.Argument(0))
			if !ok {
				vm.ThrowType("a body is a stream of bytes: expected a typed array, an ArrayBuffer or a string as a chunk, got %s", native.TypeName(call.Argument(0)))
			}
			return write(data)
		}),
		vm.Func("done", 0, func(goja.FunctionCall) goja.Value { return done() }))
}
