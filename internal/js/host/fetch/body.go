package fetch

import (
	"bytes"
	"cmp"
	"io"
	"slices"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/blob"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/host/stream"
)

// body is the content of a Request or a Response: bytes, a Go reader or a ReadableStream. A nil *body means no body.
type body struct {
	data     []byte       // the content, if goReader and stream are both nil
	shared   bool         // data is shared with a clone
	goReader *source      // reads the content, if stream is nil
	stream   *goja.Object // the ReadableStream exposed to the script, or nil
	length   int64        // length of stream in bytes, or 0 if unknown; set by takeContent
	consumed bool         // the content has been consumed or moved to another body
}

var (
	errUsed   = &js.TypeError{Message: "body already used"}
	errLocked = &js.TypeError{Message: "the body is locked: its stream has a reader"}
)

// used reports whether the body has been read from.
func (b *body) used(vm *js.VM) bool {
	return b != nil && (b.consumed || (b.stream != nil && stream.Disturbed(vm, b.stream)))
}

// checkUsable returns an error if the body is used or locked.
func (b *body) checkUsable(vm *js.VM) error {
	switch {
	case b.used(vm):
		return errUsed
	case b != nil && b.stream != nil && stream.Locked(vm, b.stream):
		return errLocked
	}
	return nil
}

// bodyOf converts v, a body that a script has supplied. caller names the JavaScript function, for errors. contentType
// is the Content-Type that the type of v implies, or "" if it implies none.
func (c *classes) bodyOf(caller string, v goja.Value) (b *body, contentType string) {
	if native.IsNullish(v) {
		return nil, ""
	}

	if stream.IsReadableStream(c.vm, v) {
		b := &body{stream: v.ToObject(c.vm.Runtime())}
		c.vm.Must(b.checkUsable(c.vm))
		return b, ""
	}

	if data, ok := c.vm.BytesOf(v); ok {
		if goja.IsString(v) {
			return &body{data: data}, "text/plain;charset=UTF-8"
		}
		return &body{data: slices.Clone(data)}, "" // the script may change its buffer later
	}
	if data, contentType, ok := blob.EncodeAsBody(c.vm, v); ok {
		return &body{data: data}, contentType
	}

	if _, ok := v.(*goja.Object); !ok { // another primitive, such as a number
		return &body{data: []byte(v.String())}, "text/plain;charset=UTF-8"
	}
	c.vm.ThrowType(
		"%s: body must be a string, an ArrayBuffer, a typed array, a Blob, a FormData, a URLSearchParams or a ReadableStream, got %s; use JSON.stringify for objects",
		caller,
		native.TypeName(v),
	)
	return nil, ""
}

// readableStream returns the body's ReadableStream, creating it on first use.
func (b *body) readableStream(vm *js.VM) *goja.Object {
	switch {
	case b.stream != nil:
	case b.consumed:
		b.stream = stream.New(vm, memoryReader{bytes.NewReader(nil), nil}, nil)
		stream.TakeReader(vm, b.stream) // the body is already used, so its new stream must appear used too
	case b.goReader != nil:
		b.stream = stream.New(vm, b.goReader, b.goReader.throwReadError)
		stream.SetLength(vm, b.stream, b.goReader.size)
		if x := b.goReader.exchange; x != nil {
			x.bodyStream = b.stream
		}
	default:
		b.stream = stream.New(vm, memoryReader{bytes.NewReader(b.data), b.data}, nil)
		stream.SetLength(vm, b.stream, int64(len(b.data)))
	}
	return b.stream
}

// memoryReader is a reader over an in-memory body. It keeps the byte slice so that [body.takeContent] can recover the
// bytes of an unread stream without copying them.
type memoryReader struct {
	*bytes.Reader
	data []byte
}

// Close implements io.Closer.
func (memoryReader) Close() error { return nil }

// takeContent transfers the content to a new body, and marks b as used.
func (b *body) takeContent(vm *js.VM) (*body, error) {
	if b == nil {
		return nil, nil //nolint:nilnil // nil means no body
	}
	if err := b.checkUsable(vm); err != nil {
		return nil, err
	}

	b.consumed = true
	if b.stream == nil {
		return &body{data: b.data, shared: b.shared, goReader: b.goReader}, nil
	}

	// If the script has not read from a stream that wraps a Go reader, the new body can use that reader directly.
	r, _ := stream.TakeReader(vm, b.stream)
	switch r := r.(type) {
	case memoryReader:
		return &body{data: r.data, shared: b.shared}, nil
	case *source:
		return &body{goReader: r}, nil
	case nil: // the script produces the stream
		return &body{stream: b.stream, length: stream.Length(vm, b.stream)}, nil
	default:
		return &body{goReader: &source{r: r, size: -1}}, nil // -1: the size is unknown
	}
}

// clone returns a body with the same content.
func (b *body) clone(vm *js.VM) (*body, error) {
	if b == nil {
		return nil, nil //nolint:nilnil // nil means no body
	}
	if err := b.checkUsable(vm); err != nil {
		return nil, err
	}

	if b.goReader == nil && b.stream == nil {
		b.shared = true
		return &body{data: b.data, shared: true}, nil
	}
	kept, copied := stream.Tee(vm, b.readableStream(vm))
	b.stream = kept
	return &body{stream: copied}, nil
}

// size returns the length of the content, or -1 if unknown.
func (b *body) size() int64 {
	switch {
	case b == nil:
		return 0
	case b.stream != nil:
		return cmp.Or(b.length, -1)
	case b.goReader != nil:
		return b.goReader.size
	}
	return int64(len(b.data))
}

// reader returns a reader of the content, for use on any goroutine. b.stream must be nil, because a ReadableStream can
// be read only on the VM's goroutine.
func (b *body) reader() io.ReadCloser {
	if b.goReader != nil {
		b.goReader.handedToSender = true
		return b.goReader
	}
	return memoryReader{bytes.NewReader(b.data), b.data}
}

// bodyMethod builds a JavaScript method such as arrayBuffer(). The method reads the whole body, passes the bytes to
// convert, and returns a promise of the result.
func bodyMethod(convert func(*js.VM, []byte) goja.Value) native.Method[*classes] {
	return typedBodyMethod(func(vm *js.VM, data []byte, _ string) goja.Value { return convert(vm, data) })
}

// textMethod is like [bodyMethod], but for text() and json(). Their promise is rejected if a fetched response has an
// unsupported Content-Encoding, because its bytes are still encoded.
func textMethod(convert func(*js.VM, []byte) goja.Value) native.Method[*classes] {
	read := bodyMethod(convert).Call
	return native.Method[*classes]{Call: func(c *classes, call goja.FunctionCall) goja.Value {
		if r, ok := native.GoData[*Response](call.This); ok && r.exchange != nil && r.body != nil {
			if _, err := ParseContentCodings(r.header["Content-Encoding"]); err != nil {
				return rejectedPromise(c.vm, c.vm.Error(typeError("read the response's body: "+err.Error())))
			}
		}
		return read(c, call)
	}}
}

// typedBodyMethod is like [bodyMethod], but also passes the Content-Type to convert.
func typedBodyMethod(convert func(vm *js.VM, data []byte, contentType string) goja.Value) native.Method[*classes] {
	return native.Method[*classes]{Call: func(c *classes, call goja.FunctionCall) goja.Value {
		vm := c.vm
		return native.ResultAsPromise(vm, func() goja.Value {
			m := c.messageOf(call.This)
			b, err := m.body.takeContent(vm)
			vm.Must(err)
			contentType := m.header.Get("Content-Type")
			return b.readAll(vm, func(vm *js.VM, data []byte) goja.Value { return convert(vm, data, contentType) })
		})
	}}
}

// readAll reads the whole body, passes the bytes to convert, and returns a promise of the result. The caller must own b
// exclusively; see [body.takeContent].
func (b *body) readAll(vm *js.VM, convert func(*js.VM, []byte) goja.Value) goja.Value {
	limit := vm.Limits().Body
	switch {
	case b == nil:
		return convertNow(vm, nil, convert)
	case b.stream != nil:
		return readWholeStream(vm, b.stream, limit, convert)
	case b.goReader != nil:
		return b.goReader.readAsync(vm, limit, convert)
	case b.shared:
		return convertNow(vm, slices.Clone(b.data), convert)
	}
	return convertNow(vm, b.data, convert)
}

// readWholeStream is [body.readAll] for a ReadableStream. The promise is rejected if it has more than limit bytes.
func readWholeStream(vm *js.VM, from *goja.Object, limit int64, convert func(*js.VM, []byte) goja.Value) goja.Value {
	var data []byte
	onChunk := func(chunk []byte) goja.Value {
		data = append(data, chunk...)
		if int64(len(data)) > limit {
			vm.Throw(tooLarge(limit))
		}
		// A large body counts against the memory budget for bodies.
		if vm.BodiesFor(int64(len(data))) != nil {
			vm.CountBufferedBytes(len(chunk))
		}
		return goja.Undefined()
	}
	onEnd := func() goja.Value { return convert(vm, data) }
	return stream.ForEachChunk(vm, from, onChunk, onEnd)
}

func rejectedPromise(vm *js.VM, v goja.Value) goja.Value {
	promise, _, reject := vm.NewPromise()
	reject(v)
	return promise
}

// convertNow calls convert immediately and returns its result or exception as a promise.
func convertNow(vm *js.VM, data []byte, convert func(*js.VM, []byte) goja.Value) goja.Value {
	return native.ResultAsPromise(vm, func() goja.Value { return convert(vm, data) })
}

// methods holds the JavaScript methods that Request and Response have in common.
var methods = map[string]native.Method[*classes]{
	"clone":       {Call: clone},
	"arrayBuffer": bodyMethod(func(vm *js.VM, data []byte) goja.Value { return vm.ArrayBuffer(data) }),
	"bytes":       bodyMethod(native.Uint8Array),
	"blob":        typedBodyMethod(blob.New),
	"formData":    typedBodyMethod(blob.Form),
	"text": textMethod(func(vm *js.VM, data []byte) goja.Value {
		return vm.Runtime().ToValue(native.DecodeUTF8(bytes.TrimPrefix(data, []byte("\ufeff"))))
	}),
	"json": textMethod(func(vm *js.VM, data []byte) goja.Value {
		return native.ParseJSON(vm, bytes.TrimPrefix(data, []byte("\ufeff")))
	}),
}
