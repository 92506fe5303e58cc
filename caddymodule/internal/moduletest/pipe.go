package moduletest

import (
	"bytes"
	"context"
	"io"
	"sync"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// pipe buffers a response body that a fake upstream streams. Writes never block, because the test that reads the body
// may run on the same event loop as the fake.
type pipe struct {
	mu       sync.Mutex
	readable *sync.Cond
	data     bytes.Buffer
	endErr   error // io.EOF or another error, once the body has ended
}

func newPipe() *pipe {
	p := new(pipe)
	p.readable = sync.NewCond(&p.mu)
	return p
}

// fill pumps a script-generated response body into the pipe, and ends the pipe when that body ends or fails. It runs on
// the VM's event loop, and returns undefined without waiting.
func (p *pipe) fill(vm *js.VM, response *fetch.Answer) goja.Value {
	pumped := response.Pump(vm, func(data []byte) error {
		p.add(data, nil)
		return nil
	})
	promise := pumped.ToObject(vm.Runtime())

	// If the test ends first, the body is cut off.
	context.AfterFunc(vm.Context(), func() { p.add(nil, io.ErrUnexpectedEOF) })

	endWith := func(err error) goja.Value {
		return vm.NewFunction("end", 0, func(goja.FunctionCall) goja.Value {
			p.add(nil, err)
			return goja.Undefined()
		})
	}
	then := native.RequireFunction(vm, "then", promise.Get("then"))
	onSuccess, onFailure := endWith(io.EOF), endWith(io.ErrUnexpectedEOF)
	native.Invoke(then, promise, onSuccess, onFailure)
	return goja.Undefined()
}

// add appends data, and ends the body if endErr is not nil. It does nothing after the end.
func (p *pipe) add(data []byte, endErr error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.endErr == nil {
		p.data.Write(data)
		p.endErr = endErr
	}
	p.readable.Signal()
}

// Read implements [io.Reader].
func (p *pipe) Read(buf []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	for p.data.Len() == 0 && p.endErr == nil {
		p.readable.Wait()
	}
	if p.data.Len() == 0 {
		return 0, p.endErr
	}
	return p.data.Read(buf)
}
