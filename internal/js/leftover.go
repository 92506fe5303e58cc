package js

import (
	"context"
	"slices"
	"time"

	"github.com/dop251/goja"
	"go.uber.org/zap"
)

// A call can end while its script still has a pending promise. If the promise is stored in a module variable, the next
// call would find it pending forever, or rejected because of another client. A VM is therefore reused only if its
// unfinished work can still complete. Timers can, so they are kept, and so can a response body that fits in memory. Any
// other unfinished work retires the VM, which means that the pool discards it.

const (
	// maxKeptTimers and maxKeptIntervals bound the number of timers that finished calls may leave on a VM.
	maxKeptTimers    = 1000
	maxKeptIntervals = 16
	// maxRunaways is how many runaway timers a call survives. The remaining kept timers are then dropped.
	maxRunaways = 3
	// maxUnread and unreadWait bound the bytes and the time that an ending call spends on buffering unread bodies.
	maxUnread  = 1 << 20
	unreadWait = 25 * time.Millisecond
)

// Warnings about unfinished work. A pool logs each of them once.
const (
	warnCanceled = "a fetch or other operation was canceled because the hook ended first, and its VM was discarded: close or await it, or pass it to ctx.waitUntil"
	warnTimer    = "a timer outlives its hook, so it runs only when its VM is used again: if it does more than change variables, pass a promise for it to ctx.waitUntil"
	warnTimerIO  = "a timer that outlived its hook failed or needed a request, and its VM was discarded: clear it, or pass a promise for it to ctx.waitUntil"
	warnUnread   = "a hook ended without reading a large or slow response, and its VM was discarded: read the body, or call response.body.cancel()"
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

// Unread is a body that depends on the running call, but that a script may keep in a module variable.
type Unread interface {
	// Open reports whether the script can still read the body.
	Open() bool
	// Buffer moves the rest of the body to memory, and returns its size. It fails beyond limit bytes or the deadline.
	Buffer(limit int64, deadline time.Time) (int64, error)
}

// TrackUnread has b buffered if it is still open when the call ends.
func TrackUnread(vm *VM, b Unread) {
	if _, shared := vm.scope.(SharedScope); shared {
		vm.unread = append(slices.DeleteFunc(vm.unread, func(b Unread) bool { return !b.Open() }), b)
	}
}

// bufferUnread keeps the open bodies of an ending call readable, or else retires the VM.
func (vm *VM) bufferUnread() {
	room, deadline := min(maxUnread, vm.limits.Body), time.Now().Add(unreadWait)
	for _, b := range vm.unread {
		if !vm.retired && b.Open() {
			n, err := b.Buffer(room, deadline)
			if room -= n; err != nil {
				vm.retired, vm.warning = true, warnUnread
			}
		}
	}
	vm.unread = nil
}

// survive lets the call continue if a timer of an earlier call, or its continuation, has exceeded the CPU, stack or
// heap limit. goja has unwound only that code. The VM is retired, because the code may have left variables inconsistent.
func (r *Run) survive() {
	vm, timers := r.vm, &r.vm.loop.timers
	if !vm.foreign || !timers.resumed || vm.runaways == maxRunaways || r.err == nil {
		return
	}
	if !slices.Contains([]Kind{CPU, Stack, Heap, Busy}, r.err.Kind) || vm.Context().Err() != nil {
		return
	}
	vm.log.Error("a timer that outlived its hook was stopped", zap.Error(r.err))
	vm.slot.leave()
	vm.slot.growth.forgive(readHeapSize())
	vm.rt.ClearInterrupt()
	vm.halt.Store(false)
	vm.slot.fired, vm.exceeded, vm.dead, vm.foreign = 0, "", false, false
	vm.retired, vm.warning, r.err, r.done = true, warnTimerIO, nil, false
	if vm.runaways++; vm.runaways == maxRunaways {
		timers.kept = nil
	}
	vm.slot.enter()
}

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
	if vm.unread != nil {
		vm.bufferUnread()
	}
	if vm.reactions > 0 || len(timers.list) > 0 || len(timers.kept) > 0 {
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
