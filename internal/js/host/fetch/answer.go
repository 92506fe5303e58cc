package fetch

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/host/stream"
)

// Answer is a Response that a hook has returned, to be sent to the client. Its content comes either from Body or, if
// the script streams it, from Pump. It may also have no content.
type Answer struct {
	// Status is the status code, from 200 to 599, or 101 if Socket is set.
	Status int
	// Header is a copy that the caller owns. It excludes the hop-by-hop headers of a fetched response.
	Header http.Header
	// Body is nil if the script streams the content or the response has no content. Body may be read on any goroutine,
	// even after the hook call has ended, and must be closed.
	Body io.ReadCloser
	// Size is the length of the content, or -1 if unknown.
	Size int64
	// Socket is the upgraded WebSocket connection to the upstream if Status is 101, and nil otherwise. The caller must
	// close it.
	Socket io.ReadWriteCloser

	stream               *goja.Object // the ReadableStream that Pump reads, or nil
	fetched              *exchange    // the fetch whose body is the content, or nil
	encodingHeaderCopied bool         // Content-Encoding appears to be copied from the replaced response
}

// ErrNetwork reports that a hook returned Response.error(), which cannot be sent.
var ErrNetwork = errors.New("the response is a Response.error()")

// AnswerOf converts v to an Answer and marks its body as used. It returns nil if v is not a Response.
//
// ctx should be the context of the client's request. If the body comes from fetch, the outgoing request outlives the
// hook call and is canceled when ctx is done.
//
// If v replaces another response, replacedEncoding holds the Content-Encoding values of that response. If v has the
// same values, the script probably copied the headers, so Content-Encoding may not describe v's body.
func AnswerOf(ctx context.Context, v goja.Value, replacedEncoding ...string) (*Answer, error) {
	response, ok := native.GoData[*Response](v)
	if !ok {
		return nil, nil //nolint:nilnil // nil means not a Response
	}
	if response.kind == "error" {
		return nil, ErrNetwork
	}

	content, err := response.body.takeContent(response.classes.vm)
	if err != nil {
		return nil, err
	}

	a := &Answer{Status: response.status, Header: response.header.Clone()}
	for _, name := range hopByHop {
		delete(a.Header, name)
	}
	a.encodingHeaderCopied = len(replacedEncoding) > 0 && slices.Equal(replacedEncoding, a.Header["Content-Encoding"])

	switch {
	case response.status == http.StatusSwitchingProtocols:
		if a.Socket, err = response.takeSocket(ctx); err != nil {
			return nil, err
		}
	case response.status == http.StatusResetContent && response.exchange == nil:
		// A 205 that the script has made has no body, but net/http enforces that only for 204 and 304.
		delete(a.Header, "Content-Encoding")
	case content != nil:
		a.fetched = response.exchange
		if content.goReader != nil { // the script may have given a fetched body to a new Response
			a.fetched = content.goReader.exchange
		}
		a.setContent(ctx, response.classes.vm, content)
	case a.encodingHeaderCopied: // there is no content that it could describe
		delete(a.Header, "Content-Encoding")
	}
	return a, nil
}

// BodyInMemory returns the body of v, if v is a Response that was made from a string or bytes, and otherwise nil.
func BodyInMemory(v goja.Value) []byte {
	response, ok := native.GoData[*Response](v)
	if !ok || response.body == nil {
		return nil
	}
	return response.body.data
}

// takeSocket returns the upgraded connection of a fetched response with the status 101. The connection then belongs to
// the caller, has no timeout, and lasts until ctx is done.
func (r *Response) takeSocket(ctx context.Context) (io.ReadWriteCloser, error) {
	exchange := r.exchange // the fetch that produced the response
	socket, ok := exchange.resp.Body.(io.ReadWriteCloser)
	if !ok || exchange.ctx.Err() != nil {
		return nil, typeError("the response has the status 101, but no open WebSocket")
	}

	exchange.outliveCall(ctx)
	if exchange.timer != nil {
		exchange.timer.Stop()
	}
	return socket, nil
}

// setContent makes b the content of the Answer. It normally sets Body. The content is sent through Pump instead in
// these cases:
//
//   - b is a stream that the script produces.
//   - b is a reader that may need compression.
//   - b comes from a fetch whose request body the script is still producing.
func (a *Answer) setContent(ctx context.Context, vm *js.VM, b *body) {
	// The content must be compressed if Content-Encoding says that it is, unless it was fetched and never decoded. If
	// that header was merely copied and the content comes from a Go reader, the header is dropped instead.
	needsEncoding := declaresContentEncoding(a.Status, a.Header) && (b.goReader == nil || !b.goReader.stillEncoded)
	if needsEncoding && a.encodingHeaderCopied && b.goReader != nil {
		needsEncoding = false
		delete(a.Header, "Content-Encoding")
	}

	fetched := b.goReader != nil && b.goReader.exchange != nil
	isStillUploading := fetched && b.goReader.exchange.sendingRequestStream
	a.Size = b.size()
	if b.stream != nil || (b.goReader != nil && needsEncoding) || isStillUploading {
		a.stream = b.readableStream(vm)
		return
	}

	if fetched {
		b.goReader.exchange.outliveCall(ctx)
	} else if needsEncoding {
		a.encodeInMemory(vm, b)
	}
	a.Body = b.reader()
	a.Size = b.size() // encoding may have changed it
}

// encodeInMemory makes b.data consistent with the Answer's Content-Encoding; see [encoder].
func (a *Answer) encodeInMemory(vm *js.VM, b *body) {
	replaceData := func(data []byte) error {
		b.data = data
		return nil
	}
	e := encoder{vm: vm, answer: a, emit: replaceData}
	const isLastChunk = true
	vm.Must(e.write(b.data, isLastChunk))
}

// Trailer returns the trailers of the fetched response whose body is the content, or nil. Call it only after all of the
// content has been read.
func (a *Answer) Trailer() http.Header {
	if a.fetched == nil {
		return nil
	}
	return a.fetched.resp.Trailer
}

// IsInMemory reports whether all of the content is in memory.
func (a *Answer) IsInMemory() bool {
	_, streamed := a.Body.(*source)
	return !streamed && a.stream == nil && a.Socket == nil
}

// EchoesRequestBody reports whether Body reads directly from the body of the incoming request, as after new
// Response(request.body).
func (a *Answer) EchoesRequestBody() bool {
	s, ok := a.Body.(*source) // a source without an exchange was not fetched
	return ok && s.exchange == nil
}

// IsStreamedByScript reports whether the script streams the content, so that the caller must use Pump.
func (a *Answer) IsStreamedByScript() bool { return a.stream != nil }

// Pump passes each chunk that the script produces to write, on the VM's goroutine. write must not retain the chunk.
// Pump may change Header and Size until the first write.
//
// The returned promise is fulfilled when all chunks are written, and rejected if write or the stream fails. Call Pump
// and await the promise before the hook call ends:
//
//	var sent goja.Value
//	err := run.Do(func() error {
//		sent = answer.Pump(vm, write)
//		return nil
//	})
//	if err == nil {
//		_, err = run.Await(sent)
//	}
func (a *Answer) Pump(vm *js.VM, write func([]byte) error) goja.Value {
	// send gets each chunk, and is called once more with isEnd, so that an encoder can finish its output.
	send := func(data []byte, isEnd bool) error {
		if isEnd {
			return nil
		}
		return write(data)
	}

	if declaresContentEncoding(a.Status, a.Header) {
		send = (&encoder{vm: vm, answer: a, emit: write}).write
	}

	onChunk := func(data []byte) goja.Value {
		const isEnd = false
		vm.Must(send(data, isEnd))
		return goja.Undefined()
	}
	onEnd := func() goja.Value {
		const isEnd = true
		vm.Must(send(nil, isEnd))
		return goja.Undefined()
	}
	return stream.ForEachChunk(vm, a.stream, onChunk, onEnd)
}

// Cancel cancels the script's body stream. Call it when the content will not be sent.
func (a *Answer) Cancel(vm *js.VM) { stream.Cancel(vm, a.stream) }

// hopByHop lists the headers that apply to a single connection.
var hopByHop = []string{
	"Connection", "Keep-Alive", "Proxy-Connection", "Proxy-Authenticate", "Proxy-Authorization", "Te", "Trailer",
	"Transfer-Encoding", "Upgrade",
}
