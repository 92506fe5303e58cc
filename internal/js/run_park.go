package js

// Park keeps a call open for an event that may never come, at no cost to other calls. It runs the completions of Go
// work until isOver returns true, but no timers, as if the call had ended. Call it between [Run.Wait] and [Run.End].
//
// A parked call does not count against Limits.VMs. Instead, it is evicted when a borrower needs its place, the oldest
// first. Park then returns early, and the caller should end the call.
//
// The call's timeout still applies.
func (r *Run) Park(isOver func() bool) (evicted bool, err error) {
	vm := r.vm
	if vm.unusable {
		return false, errUnusable
	}

	woken, resolve, _ := vm.rt.NewPromise()
	runOnEventLoop := Subscribe(vm)
	wake := func() {
		runOnEventLoop(func() { _ = resolve(nil) }) // only a reaction could fail, and the promise has none
	}

	pool := vm.borrowerLoans.pool
	call := pool.park(vm, wake)

	vm.loop.timers.areHeld = true
	r.restartWith(woken)
	r.WaitUntil(isOver)
	vm.loop.timers.areHeld = false
	r.done = true

	cause := pool.unpark(vm, call)
	if cause == nil {
		wake() // otherwise the subscription would count as pending for the rest of the call
	} else if pool.OnEviction != nil {
		pool.OnEviction(call.loans.route, cause)
	}

	if r.err != nil {
		return cause != nil, r.err
	}
	return cause != nil, nil
}
