// Package stream implements web streams: ReadableStream, WritableStream, TransformStream and related classes. They are
// written in JavaScript and loaded on first use. Go code can wrap readers as streams, and consume the streams of
// scripts. BYOB readers are not supported.
package stream

import (
	"bytes"
	"context"
	_ "embed" // for go:embed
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

// The scripts of this package. Each may depend on the scripts declared before it.
var (
	piping   = native.NewScript("pipeTo", pipeSource, nil)
	readable = native.NewScript("ReadableStream", readableSource, native.PassAsObject(
		js.Export{Name: "piping", New: func(vm *js.VM) goja.Value { return piping.Object(vm) }},
		native.Function("pull", 1, func(vm *js.VM, call goja.FunctionCall) goja.Value {
			return sourceArg(call).pull(vm)
		}),
		native.Function("cancel", 1, func(_ *js.VM, call goja.FunctionCall) goja.Value {
			s := sourceArg(call)
			_ = s.Close() // Read has reported any relevant error
			if s.markCanceled != nil {
				// Mark the pending Read as canceled, so that the VM stays reusable. The nil reason avoids rejecting the
				// promise of s.pull: the stream has already settled the script's pending reads.
				s.markCanceled(nil)
			}
			return goja.Undefined()
		}),
	))
	writable = native.NewScript("WritableStream", writableSource, func(vm *js.VM) []goja.Value {
		return []goja.Value{readable.Object(vm)}
	})
	transform = native.NewScript("TransformStream", transformSource, func(vm *js.VM) []goja.Value {
		return []goja.Value{
			readable.Object(vm), writable.Object(vm), vm.NewFunction("count", 0, func(goja.FunctionCall) goja.Value {
				js.CountTransformedChunk(vm)
				return goja.Undefined()
			}),
		}
	})
	compression = native.NewScript("CompressionStream", compressSource, func(vm *js.VM) []goja.Value {
		codecs := []js.Export{native.Function("codec", 2, newCodec)}
		return []goja.Value{readable.Object(vm), writable.Object(vm), vm.NewLazyObject(codecs)}
	})
)

// Globals returns the web stream classes.
func Globals() []js.Global {
	return slices.Concat(
		readable.Exports("ReadableStream", "ReadableStreamDefaultReader", "ReadableStreamDefaultController"),
		writable.Exports("WritableStream", "WritableStreamDefaultWriter", "WritableStreamDefaultController"),
		transform.Exports(
			"TransformStream", "TransformStreamDefaultController", "TextEncoderStream", "TextDecoderStream",
			"CountQueuingStrategy", "ByteLengthQueuingStrategy",
		),
		compression.Exports("CompressionStream", "DecompressionStream"),
	)
}

// source is the Go reader behind a stream created by [New].
type source struct {
	native.Opaque
	io.ReadCloser
	throwReadError func(*js.VM, error)
	err            error            // the error of the last Read, reported after any bytes that came with it
	markCanceled   func(goja.Value) // the cancel function from js.Cancelable for the latest pull; nil before the first
}

func sourceArg(call goja.FunctionCall) *source {
	s, _ := native.GoData[*source](call.Argument(0))
	return s
}

// chunkSize is the maximum size of a chunk, in bytes.
const chunkSize = 32 << 10

var buffers = sync.Pool{New: func() any { return new([chunkSize]byte) }}

// pull reads the next chunk on another goroutine and returns a promise of it. At EOF, the result is undefined.
func (s *source) pull(vm *js.VM) (chunk goja.Value) {
	if s.err != nil {
		return s.finishOrThrow(vm)
	}

	readChunk := func(context.Context) ([]byte, error) { // returns nil once s.err is set and no bytes are left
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
	}
	toJS := func(vm *js.VM, data []byte) goja.Value {
		if data == nil {
			return s.finishOrThrow(vm)
		}
		js.ResetCPUTimeForChunk(vm, len(data))
		return native.Uint8Array(vm, data)
	}

	chunk, s.markCanceled = js.Cancelable(vm, readChunk, toJS)
	return chunk
}

// finishOrThrow returns undefined at EOF, or throws the read error.
func (s *source) finishOrThrow(vm *js.VM) goja.Value {
	if !errors.Is(s.err, io.EOF) {
		s.throwReadError(vm, s.err)
	}
	_ = s.Close() // Read has reported any relevant error
	return goja.Undefined()
}

// New returns a ReadableStream that reads from r. Reads happen on demand, on other goroutines, one at a time. r is
// closed at EOF and when the stream is canceled, but not if a script merely drops the stream. throwReadError is called
// to throw a read error. If it is nil, [js.VM.Throw] is used.
func New(vm *js.VM, r io.ReadCloser, throwReadError func(*js.VM, error)) *goja.Object {
	if throwReadError == nil {
		throwReadError = (*js.VM).Throw
	}
	handle := vm.Runtime().NewDynamicObject(&source{ReadCloser: r, throwReadError: throwReadError})
	return readable.Call(vm, "of", handle).ToObject(vm.Runtime())
}

// SetLength records the length of an unread stream in bytes; -1 means unknown. Streams created by tee inherit the
// length.
func SetLength(vm *js.VM, stream *goja.Object, length int64) {
	readable.Call(vm, "setLength", stream, vm.Runtime().ToValue(length))
}

// Length returns how many bytes an unread stream has, or -1 if that is unknown.
func Length(vm *js.VM, stream *goja.Object) int64 {
	return readable.Call(vm, "length", stream).ToInteger()
}

// Cancel cancels a stream that will not be read any further. If [ForEachChunk] is reading the stream, the promise that
// ForEachChunk returned is rejected.
func Cancel(vm *js.VM, stream *goja.Object) { readable.Call(vm, "cancel", stream) }

// IsReadableStream reports whether v is a ReadableStream.
func IsReadableStream(vm *js.VM, v goja.Value) bool { return readable.Is(vm, "is", v) }

// Disturbed reports whether a stream has been read from or canceled.
func Disturbed(vm *js.VM, stream *goja.Object) bool {
	return readable.Call(vm, "disturbed", stream).ToBoolean()
}

// Locked reports whether a stream has a reader.
func Locked(vm *js.VM, stream *goja.Object) bool {
	return readable.Call(vm, "locked", stream).ToBoolean()
}

// TakeReader locks an unread stream created by [New] and returns its underlying reader. It returns false for any other
// stream.
func TakeReader(vm *js.VM, stream *goja.Object) (io.ReadCloser, bool) {
	s, ok := native.GoData[*source](readable.Call(vm, "take", stream))
	if !ok {
		return nil, false
	}
	return s.ReadCloser, true
}

// Tee locks stream and returns two new streams that each yield all of its content. Their chunks share no memory.
func Tee(vm *js.VM, stream *goja.Object) (a, b *goja.Object) {
	rt := vm.Runtime()
	const copyChunks = true
	pair := readable.Call(vm, "tee", stream, rt.ToValue(copyChunks)).ToObject(rt)
	return pair.Get("0").ToObject(rt), pair.Get("1").ToObject(rt)
}

// ForEachChunk locks a stream and calls write for every chunk, on the VM's goroutine. write must not retain the bytes.
// If write returns a promise, the next read waits for that promise. At the end of the stream, done is called, and its
// result resolves the promise that ForEachChunk returns. A chunk that is neither a buffer nor a string is an error.
func ForEachChunk(vm *js.VM, stream *goja.Object, write func([]byte) goja.Value, done func() goja.Value) goja.Value {
	writeFunc := vm.NewFunction("write", 1, func(call goja.FunctionCall) goja.Value {
		data, ok := vm.BytesOf(call.Argument(0))
		if !ok {
			vm.ThrowType(
				"a body is a stream of bytes: expected a typed array, an ArrayBuffer or a string as a chunk, got %s",
				native.TypeName(call.Argument(0)),
			)
		}
		return write(data)
	})
	doneFunc := vm.NewFunction("done", 0, func(goja.FunctionCall) goja.Value { return done() })
	return readable.Call(vm, "each", stream, writeFunc, doneFunc)
}
