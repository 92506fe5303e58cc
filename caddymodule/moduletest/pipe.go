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
	mu    sync.Mutex
	more  *sync.Cond
	data  bytes.Buffer
	ended error
}

func newPipe() *pipe {
	p := new(pipe)
	p.more = sync.NewCond(&p.mu)
	return p
}

// fill pumps a script-generated response body into the pipe. It runs on the VM's event loop.
func (p *pipe) fill(vm *js.VM, a *fetch.Answer) goja.Value {
	sent := a.Pump(vm, func(data []byte) error {
		p.add(data, nil)
		return nil
	}).ToObject(vm.Runtime())
	context.AfterFunc(vm.Context(), func() { p.add(nil, io.ErrUnexpectedEOF) })
	end := func(err error) goja.Value {
		return vm.Func("end", 0, func(goja.FunctionCall) goja.Value {
			p.add(nil, err)
			return goja.Undefined()
		})
	}
	native.Invoke(native.Callback(vm, "then", sent.Get("then")), sent, end(io.EOF), end(io.ErrUnexpectedEOF))
	return goja.Undefined()
}

func (p *pipe) add(data []byte, end error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended == nil {
		p.data.Write(data)
		p.ended = end
	}
	p.more.Signal()
}

// Read implements [io.Reader].
func (p *pipe) Read(to []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.data.Len() == 0 && p.ended == nil {
		p.more.Wait()
	}
	if p.data.Len() == 0 {
		return 0, p.ended
	}
	return p.data.Read(to)
}
