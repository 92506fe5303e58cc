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
	data   []byte       // the content, if src and stream are both nil
	shared bool         // data is shared with a clone
	src    *source      // reads the content, if stream is nil
	stream *goja.Object // the ReadableStream exposed to the script, or nil
	length int64        // length of stream in bytes, or 0 if unknown; set by take
	done   bool         // the content has been consumed or moved to another body
}

var (
	errUsed   = &js.TypeError{Message: "body already used"}
	errLocked = &js.TypeError{Message: "the body is locked: its stream has a reader"}
)

// used reports whether the body has been read from.
func (b *body) used(vm *js.VM) bool {
	return b != nil && (b.done || (b.stream != nil && stream.Disturbed(vm, b.stream)))
}

// usable returns an error if the body is used or locked.
func (b *body) usable(vm *js.VM) error {
	switch {
	case b.used(vm):
		return errUsed
	case b != nil && b.stream != nil && stream.Locked(vm, b.stream):
		return errLocked
	}
	return nil
}

// bodyOf converts v, a body that a script has supplied. kind is the Content-Type that the type of v implies, or "" if
// it implies none.
func (c *classes) bodyOf(what string, v goja.Value) (b *body, kind string) {
	if native.Missing(v) {
		return nil, ""
	}
	if stream.Is(c.vm, v) {
		b := &body{stream: v.ToObject(c.vm.Runtime())}
		c.vm.Must(b.usable(c.vm))
		return b, ""
	}
	if native.TypeName(v) == "URLSearchParams" {
		return &body{data: []byte(v.String())}, "application/x-www-form-urlencoded;charset=UTF-8"
	}
	if data, ok := c.vm.Bytes(v); ok {
		if goja.IsString(v) {
			return &body{data: data}, "text/plain;charset=UTF-8"
		}
		return &body{data: slices.Clone(data)}, ""
	}
	if data, kind, ok := blob.Body(c.vm, v); ok {
		return &body{data: data}, kind
	}
	if _, ok := v.(*goja.Object); !ok {
		return &body{data: []byte(v.String())}, "text/plain;charset=UTF-8"
	}
	c.vm.ThrowType(
		"%s: body must be a string, an ArrayBuffer, a typed array, a Blob, a FormData, a URLSearchParams or a ReadableStream, got %s; use JSON.stringify for objects",
		what,
		native.TypeName(v),
	)
	return nil, ""
}

// open returns the body's ReadableStream, creating it on first use.
func (b *body) open(vm *js.VM) *goja.Object {
	switch {
	case b.stream != nil:
	case b.done:
		b.stream = stream.New(vm, content{bytes.NewReader(nil), nil}, nil)
		stream.Take(vm, b.stream) // the body is already used, so its new stream must appear used too
	case b.src != nil:
		b.stream = stream.New(vm, b.src, b.src.fail)
		stream.SetLength(vm, b.stream, b.src.size)
	default:
		b.stream = stream.New(vm, content{bytes.NewReader(b.data), b.data}, nil)
		stream.SetLength(vm, b.stream, int64(len(b.data)))
	}
	return b.stream
}

// content is a reader over an in-memory body. It keeps the byte slice so that [body.take] can recover the bytes of an
// unread stream without copying them.
type content struct {
	*bytes.Reader
	data []byte
}

// Close implements io.Closer.
func (content) Close() error { return nil }

// take transfers the content to a new body, and marks b as used.
func (b *body) take(vm *js.VM) (*body, error) {
	if b == nil {
		return nil, nil //nolint:nilnil // nil means no body
	}
	if err := b.usable(vm); err != nil {
		return nil, err
	}
	b.done = true
	if b.stream == nil {
		return &body{data: b.data, shared: b.shared, src: b.src}, nil
	}
	r, _ := stream.Take(vm, b.stream)
	switch r := r.(type) {
	case content:
		return &body{data: r.data, shared: b.shared}, nil
	case *source:
		return &body{src: r}, nil
	case nil:
		return &body{stream: b.stream, length: stream.Length(vm, b.stream)}, nil
	default:
		return &body{src: &source{r: r, size: -1}}, nil
	}
}

// clone returns a body with the same content.
func (b *body) clone(vm *js.VM) (*body, error) {
	if b == nil {
		return nil, nil //nolint:nilnil // nil means no body
	}
	if err := b.usable(vm); err != nil {
		return nil, err
	}
	if b.src == nil && b.stream == nil {
		b.shared = true
		return &body{data: b.data, shared: true}, nil
	}
	one, two := stream.Tee(vm, b.open(vm))
	b.stream = one
	return &body{stream: two}, nil
}

// size returns the length of the content, or -1 if unknown.
func (b *body) size() int64 {
	switch {
	case b == nil:
		return 0
	case b.stream != nil:
		return cmp.Or(b.length, -1)
	case b.src != nil:
		return b.src.size
	}
	return int64(len(b.data))
}

// reader returns a reader of the content, for use on any goroutine. b.stream must be nil, because a ReadableStream can
// be read only on the VM's goroutine.
func (b *body) reader() io.ReadCloser {
	if b.src != nil {
		b.src.sent = true
		return b.src
	}
	return content{bytes.NewReader(b.data), b.data}
}

// reads builds a JavaScript method such as arrayBuffer(). The method reads the whole body, passes the bytes to convert,
// and returns a promise of the result.
func reads(convert func(*js.VM, []byte) goja.Value) native.Method[*classes] {
	return readsTyped(func(vm *js.VM, data []byte, _ string) goja.Value { return convert(vm, data) })
}

// readsText is like [reads], but for text() and json(). Their promise is rejected if a fetched response has an
// unsupported Content-Encoding, because its bytes are still encoded.
func readsText(convert func(*js.VM, []byte) goja.Value) native.Method[*classes] {
	read := reads(convert).Call
	return native.Method[*classes]{Call: func(c *classes, call goja.FunctionCall) goja.Value {
		if r, ok := native.Data[*Response](call.This); ok && r.x != nil && r.body != nil {
			if _, err := Codings(r.header["Content-Encoding"]); err != nil {
				return rejected(c.vm, c.vm.Error(typeError("read the response's body: "+err.Error())))
			}
		}
		return read(c, call)
	}}
}

// readsTyped is like reads, but also passes the Content-Type to convert.
func readsTyped(convert func(vm *js.VM, data []byte, kind string) goja.Value) native.Method[*classes] {
	return native.Method[*classes]{Call: func(c *classes, call goja.FunctionCall) goja.Value {
		vm := c.vm
		return native.Promise(vm, func() goja.Value {
			m := c.messageOf(call.This)
			b, err := m.body.take(vm)
			vm.Must(err)
			kind := m.header.Get("Content-Type")
			return b.all(vm, func(vm *js.VM, data []byte) goja.Value { return convert(vm, data, kind) })
		})
	}}
}

// all reads the whole body, passes the bytes to convert, and returns a promise of the result. The caller must own b
// exclusively; see [body.take].
func (b *body) all(vm *js.VM, convert func(*js.VM, []byte) goja.Value) goja.Value {
	limit := vm.Limits().Body
	switch {
	case b == nil:
		return settled(vm, nil, convert)
	case b.stream != nil:
		var data []byte
		return stream.Each(vm, b.stream, func(chunk []byte) goja.Value {
			data = append(data, chunk...)
			if int64(len(data)) > limit {
				vm.Throw(tooLarge(limit))
			}
			if vm.BodiesFor(int64(len(data))) != nil {
				vm.Buffered(len(chunk))
			}
			return goja.Undefined()
		}, func() goja.Value { return convert(vm, data) })
	case b.src != nil:
		return b.src.async(vm, limit, convert)
	case b.shared:
		return settled(vm, slices.Clone(b.data), convert)
	}
	return settled(vm, b.data, convert)
}

func rejected(vm *js.VM, v goja.Value) goja.Value {
	promise, _, reject := vm.NewPromise()
	reject(v)
	return promise
}

// settled calls convert immediately and returns its result or exception as a promise.
func settled(vm *js.VM, data []byte, convert func(*js.VM, []byte) goja.Value) goja.Value {
	return native.Promise(vm, func() goja.Value { return convert(vm, data) })
}

// methods holds the JavaScript methods that Request and Response have in common.
var methods = map[string]native.Method[*classes]{
	"clone":       {Call: clone},
	"arrayBuffer": reads(func(vm *js.VM, data []byte) goja.Value { return vm.ArrayBuffer(data) }),
	"bytes":       reads(native.Uint8Array),
	"blob":        readsTyped(blob.New),
	"formData":    readsTyped(blob.Form),
	"text": readsText(func(vm *js.VM, data []byte) goja.Value {
		return vm.Runtime().ToValue(native.UTF8(bytes.TrimPrefix(data, []byte("\ufeff"))))
	}),
	"json": readsText(func(vm *js.VM, data []byte) goja.Value {
		return native.ParseJSON(vm, bytes.TrimPrefix(data, []byte("\ufeff")))
	}),
}
