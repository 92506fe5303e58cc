package fetch

import (
	"context"
	"errors"
	"io"
	"net/http"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/host/stream"
)

// Answer is a Response that a hook has returned, to be sent to the client. Its content comes either from Body or, if
// the script streams it, from Pump. It may also have no content.
type Answer struct {
	// Status is the status code, from 200 to 599.
	Status int
	// Header is a copy that the caller owns. It excludes the hop-by-hop headers of a fetched response.
	Header http.Header
	// Body is nil if the script streams the content or there is none. It may be read on any goroutine, even after the
	// call has ended, and must be closed.
	Body io.ReadCloser
	// Size is the length of Body, or -1 if unknown.
	Size int64

	stream *goja.Object // the source for Pump, or nil
}

// ErrNetwork reports that a hook returned Response.error(), which cannot be sent.
var ErrNetwork = errors.New("the response is a Response.error()")

// AnswerOf converts v to an Answer, or returns nil if v is not a Response. It marks the body as used. If the body comes
// from fetch, that request is then canceled with ctx, which should be the client's, instead of with the call.
func AnswerOf(ctx context.Context, v goja.Value) (*Answer, error) {
	r, ok := native.Data[*Response](v)
	if !ok {
		return nil, nil //nolint:nilnil // nil means not a Response
	}
	if r.kind == "error" {
		return nil, ErrNetwork
	}
	b, err := r.body.take(r.c.vm)
	if err != nil {
		return nil, err
	}
	a := &Answer{Status: r.status, Header: r.header.Clone()}
	for _, name := range hopByHop {
		delete(a.Header, name)
	}
	switch {
	case b == nil:
	case b.stream != nil:
		a.stream = b.stream
	default:
		if b.src != nil && b.src.x != nil {
			b.src.x.keep(ctx)
		}
		a.Body, a.Size = b.reader(), b.size()
	}
	return a, nil
}

// Scripted reports whether the script streams the content, so that the caller must use Pump.
func (a *Answer) Scripted() bool { return a.stream != nil }

// Pump passes each chunk that the script produces to write, on the VM's goroutine; write must not retain it. Pump
// returns a promise that is fulfilled when all chunks are written, or rejected with the error of write or of the
// stream. It must be called during the call, which must then await the promise:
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
	return stream.Each(vm, a.stream, func(data []byte) goja.Value {
		vm.Must(write(data))
		return goja.Undefined()
	}, goja.Undefined)
}

// hopByHop lists the headers that apply to a single connection.
var hopByHop = []string{"Connection", "Keep-Alive", "Proxy-Connection", "Proxy-Authenticate", "Proxy-Authorization", "Te", "Trailer", "Transfer-Encoding", "Upgrade"}
