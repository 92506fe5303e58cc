package js

import (
	"context"
	"slices"
	"time"

	"github.com/dop251/goja"
)

// A call can end while its script still has a pending promise. If the promise is stored in a module variable, the next
// call would find it pending forever, or rejected because of another client. A VM is therefore reused only if its
// unfinished work can still complete. Timers can, so they are kept. Any other unfinished work retires the VM, which
// means that the pool discards it.

const (
	// maxKeptTimers and maxKeptIntervals bound the number of timers that finished calls may leave on a VM.
	maxKeptTimers    = 1000
	maxKeptIntervals = 16
)

// Warnings about unfinished work. A pool logs each of them once.
const (
	warnCanceled = "a fetch or other operation was canceled because the hook ended first, and its VM was discarded: close or await it, or pass it to ctx.waitUntil"
	warnTimer    = "a timer outlives its hook, so it runs only when its VM is used again: if it does more than change variables, pass a promise for it to ctx.waitUntil"
	warnTimerIO  = "a timer that outlived its hook failed or needed a request, and its VM was discarded: clear it, or pass a promise for it to ctx.waitUntil"
	warnTimers   = "too many timers outlived their hooks, and their VM was discarded: clear those that are no longer needed"
)

// SharedScope is implemented by scopes that let timers outlive their call. With any other scope, timers are canceled
// when the call ends.
type SharedScope interface {
	// Shared returns the result of [VM.Scope] while a timer or continuation of an earlier call runs during this call.
	Shared() any
}

// betweenCalls is the scope in which overdue timers run before a VM is lent again.
type betweenCalls struct{ vm *VM }

// Shared marks the VM to be discarded. A timer has asked for a request while there is none, so the script is about to
// get an error that would not occur on a new VM.
func (b betweenCalls) Shared() any {
	b.vm.retired = true
	return nil
}

// Retire makes the pool discard the VM after its current use. Call it if module variables may have cached a failure
// that would not occur on a new VM.
func Retire(vm *VM) { vm.retired = true }

// Leftovers counts the calls that have left timers or promise reactions, which may run during a later call.
func Leftovers(vm *VM) int { return vm.leftovers }

// handOver handles the unfinished work of a call that is ending: it keeps timers for later calls, or marks the VM to be
// discarded.
func (r *Run) handOver() {
	vm := r.vm
	l, timers := &vm.loop, &vm.loop.timers
	switch {
	case vm.share == nil: // top-level code leaves the same work on every VM, so a new VM would not help
	case vm.dead, !r.done, vm.own != nil && vm.own.Err() != nil:
		vm.retired = true
	case l.busy():
		if vm.retired = true; r.err == nil {
			vm.warning = warnCanceled
		}
	}
	if vm.reactions > 0 || len(timers.list) > 0 {
		vm.reactions = 0
		vm.leftovers++
	}
	if len(timers.list) == 0 {
		return
	}
	if _, keep := vm.scope.(SharedScope); !keep || vm.retired {
		return
	}
	var read int64
	if vm.bodies != nil {
		read = vm.bodies.size.Load()
	}
	for _, e := range slices.Backward(timers.list) {
		if !e.local {
			e.context, e.foreign, e.holds, read = nil, true, e.holds+read, 0
			timers.kept.insert(e)
			vm.warning = warnTimer
		}
	}
	if timers.kept.excessive(vm.limits.Body) {
		vm.retired, vm.warning = true, warnTimers
	}
}

// excessive reports whether q has too many timers to keep, or may retain more than maxHeld bytes of bodies.
func (q timerQueue) excessive(maxHeld int64) bool {
	intervals := 0
	for i := range q {
		if maxHeld -= q[i].holds; q[i].every > 0 {
			intervals++
		}
	}
	return len(q) > maxKeptTimers || intervals > maxKeptIntervals || maxHeld < 0
}

// catchUp runs the overdue timers of an idle VM, and reports whether the VM is still usable. The timers run in a
// separate call, so that a failing timer does not fail a request.
func catchUp(ctx context.Context, vm *VM) bool {
	timers := &vm.loop.timers
	if !timers.kept.due() {
		return true
	}
	r := vm.begin(context.WithoutCancel(ctx), "", betweenCalls{vm})
	r.start(func(goja.Value, ...goja.Value) (goja.Value, error) {
		for now := time.Now(); len(timers.kept) > 0 && !timers.kept[0].due.After(now) && !vm.retired && !vm.dead; {
			timers.fire(vm, &timers.kept)
		}
		return goja.Undefined(), nil
	}, nil)
	failed := vm.retired || vm.dead || vm.loop.busy()
	if r.End(); failed {
		vm.warning = warnTimerIO
	}
	return !vm.retired && !vm.dead
}
