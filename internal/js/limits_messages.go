package js

import "time"

// CountMessage is [CountBody] for a WebSocket message. Its connection has reserved the memory already, so the call
// takes none from the budget of [Bodies], where requests would queue behind it.
func CountMessage(vm *VM, size int) {
	b := vm.BodiesFor(int64(size))
	if b == nil {
		return
	}

	if b.messageSize.Load() == 0 {
		vm.clock.restart()
	}
	b.messageSize.Store(max(b.messageSize.Load(), int64(size)))
	CountBody(vm, size)
}

// awaitPermitForMessage waits for one of Engine.bodyPermits, and reports whether it got one. A broadcast brings
// thousands of messages at once, so each call may wait for Limits.Timeout in all, during which its own timeout pauses.
func (vm *VM) awaitPermitForMessage(b *Bodies) bool {
	began := time.Now()
	vm.clock.pause()
	defer vm.clock.resume()

	timer := time.AfterFunc(vm.limits.Timeout-b.waitedForPermits, func() { b.failCall(errNoPermit) })
	defer timer.Stop()

	// Messages queue among themselves first, so that a request finds at most one of them ahead of it.
	if vm.engine.messageTurn.Acquire(b.ctx, 1) != nil {
		return false
	}
	defer vm.engine.messageTurn.Release(1)
	if vm.engine.bodyPermits.Acquire(b.ctx, 1) != nil {
		return false
	}

	b.waitedForPermits += time.Since(began)
	return true
}
