package js

import (
	"slices"
	"time"
)

// This file ends a call that no later call may continue, such as a scheduled job.

// failUnfinished is the message of an error of kind [Unfinished].
const failUnfinished = "a fetch, write or other operation was canceled because the hook ended first: await it, pass it to ctx.waitUntil, or abort it if it is not needed"

// whileWaitingForTimers continues the message of an error of kind [Timeout].
const whileWaitingForTimers = " for its timers, after the hook had returned: clear those that are no longer needed"

// UnfinishedWork is what has become of the work that a call has not awaited.
type UnfinishedWork struct {
	// Err is set if that work has failed, or was canceled because the call ended.
	Err error
	// DroppedTimers has the delays of the timers that were due after the call's timeout.
	DroppedTimers []time.Duration
}

// RequireFinished makes [Run.End] wait for the timers that are due before the call's timeout, and for the work that
// they start. The call then fails, instead of only causing a warning, if work that it has not awaited has thrown or is
// pending. End fills in work.
func (r *Run) RequireFinished(work *UnfinishedWork) { r.unfinished = work }

// finish does what [Run.RequireFinished] asks of a call that is ending.
func (r *Run) finish() {
	vm := r.vm
	if r.unfinished == nil || r.err != nil {
		return
	}

	if vm.hasTimerBeforeTimeout() {
		isOver := func() bool { return !vm.loop.hasUnfinishedWork() && !vm.hasTimerBeforeTimeout() }
		if err := r.runLoopUntil(isOver); err != nil {
			if r.err != nil && r.err.Kind == Timeout {
				r.err.Message += whileWaitingForTimers
			}
			r.unfinished.Err = err
			return
		}
	}

	if vm.loop.hasUnfinishedWork() {
		r.unfinished.Err = r.fail(&Error{Kind: Unfinished, Message: failUnfinished}).err
		return
	}

	for _, t := range vm.loop.timers.ofCurrentCall {
		if t.isWorkOfCall() {
			r.unfinished.DroppedTimers = append(r.unfinished.DroppedTimers, t.delay)
			vm.mustNotReuse = true // a later call could wait for a promise that the timer was to settle
		}
	}
}

// failIfUnawaitedWorkThrew completes [Run.finish]. Call it after the unhandled rejections have been reported.
func (r *Run) failIfUnawaitedWorkThrew() {
	if r.unfinished != nil && r.err == nil && r.unawaitedErr != nil {
		r.unfinished.Err = r.unawaitedErr
	}
}

// hasTimerBeforeTimeout reports whether the running call has work that a timer starts before the call's timeout.
func (vm *VM) hasTimerBeforeTimeout() bool {
	timers := vm.loop.timers.ofCurrentCall
	first := slices.IndexFunc(timers, timer.isWorkOfCall)
	if first < 0 {
		return false
	}

	vm.Context() // sets vm.clock
	return timers[first].due.Before(vm.clock.deadline())
}

// isWorkOfCall is false for an interval, which never ends, for the timer of AbortSignal.timeout, and for what an
// earlier
// call has left behind.
func (t timer) isWorkOfCall() bool { return t.interval == 0 && !t.endsWithCall && !t.fromEarlierCall }
