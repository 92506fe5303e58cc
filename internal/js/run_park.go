package js

// Park lets the running call stay open for an event that may never come, at no cost to other calls. Until unpark is
// called, which must happen before the call ends, it does not count against Limits.VMs.
//
// Instead, it is evicted when a borrower needs its place, the oldest first. onEviction then runs on the event loop, and
// should let the call end. An evicted call does not count again.
func Park(vm *VM, onEviction func()) (unpark func()) {
	pool := vm.borrowerLoans.pool
	route := vm.borrowerLoans.route
	runOnEventLoop := Subscribe(vm)

	call := pool.park(vm, func(cause error) {
		runOnEventLoop(func() {
			if pool.OnEviction != nil {
				pool.OnEviction(route, cause)
			}
			onEviction()
		})
	})

	return func() {
		if evicted := pool.unpark(vm, call); !evicted {
			runOnEventLoop(func() {}) // otherwise it would count as pending for the rest of the call
		}
	}
}

// WaitWithoutTimers runs the completions of Go work until isOver returns true, but no timers, as if the call had ended.
// Call it between [Run.Wait] and [Run.End]. The call's timeout still applies.
func (r *Run) WaitWithoutTimers(isOver func() bool) error {
	timers := &r.vm.loop.timers
	timers.areHeld = true
	defer func() { timers.areHeld = false }()
	return r.runLoopUntil(isOver)
}

// runLoopUntil runs the event loop of a run that is done, until isOver returns true or the call fails.
func (r *Run) runLoopUntil(isOver func() bool) error {
	vm := r.vm
	if vm.unusable {
		return errUnusable
	}

	// The run waits for a promise that never settles, which is an error unless something is pending.
	never, _, _ := vm.rt.NewPromise()
	runOnEventLoop := Subscribe(vm)
	defer runOnEventLoop(func() {})

	r.restartWith(never)
	r.WaitUntil(isOver)

	r.done = true
	if r.err != nil {
		return r.err
	}
	return nil
}
