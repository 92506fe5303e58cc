package js

import (
	"container/list"
	"context"
	"errors"
	"time"
)

const (
	// overdueAge is the age from which a background task gives way to a request at once.
	overdueAge = time.Second
	// backgroundGrace is how long a request waits for younger tasks, which may just be part of a burst. It is shorter
	// than poolWait, so that the request still gets the VM.
	backgroundGrace = poolWait / 2
)

// errTaskEvicted is the cause with which a background task is canceled.
var errTaskEvicted = errors.New(
	"the work was canceled because a request needs its VM (limit vms): give its calls a timeout, or raise vms",
)

// backgroundTask is a call whose hook has returned, so that only the work of ctx.waitUntil keeps its VM.
type backgroundTask struct {
	began   time.Time
	request context.Context // is done once the response has ended
	cancel  context.CancelCauseFunc
	element *list.Element // in routeLoans.tasks
}

// MoveToBackground notes that the running call of a borrowed VM does only background work from now until [Pool.Put].
// request is the context of its request. Once that is done, the call is canceled if another request needs the VM.
func (p *Pool) MoveToBackground(request context.Context, vm *VM) {
	vm.Context() // sets vm.cancel

	p.mu.Lock()
	defer p.mu.Unlock()

	vm.isInBackground = true
	vm.borrowerLoans.inBackground++

	vm.task = &backgroundTask{began: time.Now(), request: request, cancel: vm.cancel}
	vm.task.element = vm.borrowerLoans.tasks.PushBack(vm)
}

// forgetTask takes vm off its route's background tasks, if it is among them. Pool.mu must be held.
func (vm *VM) forgetTask() {
	if vm.task != nil {
		vm.borrowerLoans.tasks.Remove(vm.task.element)
		vm.task = nil
	}
}

// evictFor makes background work, or else an overdue call, give way to a caller that begins to wait for a loan. The
// caller must hold p.mu, and stop the timer when its wait ends.
func (p *Pool) evictFor(loans *routeLoans) *time.Timer {
	loans.evictOldestTask(overdueAge)

	// Even if a task has just been canceled, an earlier caller may get its loan.
	return time.AfterFunc(backgroundGrace, func() {
		p.mu.Lock()
		defer p.mu.Unlock()

		if len(loans.waiting) == 0 {
			return
		}

		// An overdue call comes last, because its client still waits for it.
		if evicted := loans.evictOldestTask(0); !evicted {
			p.engine.overdue.evictForVM(loans)
		}
	})
}

// evictOldestTask cancels the oldest task whose response has ended, if it has at least the given age. Its loan ends
// when its VM is returned. Pool.mu must be held.
func (l *routeLoans) evictOldestTask(age time.Duration) (evicted bool) {
	for element := l.tasks.Front(); element != nil; element = element.Next() {
		vm := element.Value.(*VM)
		if time.Since(vm.task.began) < age {
			return false
		}

		// A task may still be writing its response. A parked one has no loan to give up.
		if vm.task.request.Err() != nil && vm.hasLoan {
			vm.task.cancel(errTaskEvicted)
			vm.forgetTask()
			return true
		}
	}
	return false
}

// reportBackgroundDelay calls p.OnBackgroundDelay if background work holds VMs of a route.
func (p *Pool) reportBackgroundDelay(loans *routeLoans) {
	p.mu.Lock()
	isHeld := loans.inBackground > 0
	cause := loans.describeWait(poolWait)
	p.mu.Unlock()

	if isHeld {
		p.OnBackgroundDelay(loans.route, errors.New(cause+loans.waits.describe()))
	}
}
