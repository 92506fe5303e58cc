package moduletest

import (
	"context"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// inbox lets other goroutines schedule functions on a VM's event loop while that VM is running a test.
type inbox struct {
	vm   *js.VM
	call uint64 // identifies the VM call that runs the current test

	mu      sync.Mutex
	ctx     context.Context //nolint:containedctx // the current test's context
	wake    func(func())    // runs its argument on the event loop; set to nil after one use
	pending []func()
}

type inboxKey struct{}

func inboxOf(vm *js.VM) *inbox {
	//nolint:forcetypeassert // it is made here
	return vm.CachedValue(inboxKey{}, func(vm *js.VM) any { return &inbox{vm: vm} }).(*inbox)
}

// attachToCurrentTest prepares the inbox for the current test.
func (b *inbox) attachToCurrentTest() {
	if b.call == b.vm.CallNumber() {
		return
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	b.call = b.vm.CallNumber()
	b.ctx = b.vm.Context()
	b.wake = js.Subscribe(b.vm)
	b.pending = nil
}

// post schedules fn on the event loop. The returned context is canceled when the test ends, after which fn may never
// run.
func (b *inbox) post(fn func()) context.Context {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.pending = append(b.pending, fn)
	if b.wake != nil {
		b.wake(b.deliver)
		b.wake = nil
	}

	if b.ctx == nil {
		return canceledContext
	}
	return b.ctx
}

// deliver runs the posted functions, on the event loop.
func (b *inbox) deliver() {
	b.mu.Lock()
	fns := b.pending
	b.pending = nil
	b.wake = js.Subscribe(b.vm)
	b.mu.Unlock()

	for _, fn := range fns {
		fn()
	}
}

// canceledContext is an already canceled context. [inbox.post] returns it if the inbox has never been attached to a
// test.
var canceledContext = func() context.Context { //nolint:gochecknoglobals // a constant
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()
