package js

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// errTaskEvicted is the cause with which a background task is canceled.
var errTaskEvicted = errors.New("the work was canceled")

// backgroundTask is the [holder] for a call whose hook has returned, so that only the work of ctx.waitUntil keeps its
// VM.
type backgroundTask struct {
	clock   *callClock
	request context.Context // is done once the response has ended
}

func (t *backgroundTask) rank() rank {
	if t.request.Err() == nil {
		return rankRunningTask
	}
	return rankEndedTask
}

func (t *backgroundTask) heldBodies() *Bodies { return t.clock.bodies.Load() }

func (t *backgroundTask) giveWay(s shortage) {
	t.clock.cancel(fmt.Errorf("%w because a request needs %s (limit %s): give its calls a timeout, or raise %[3]s",
		errTaskEvicted, s.needed, s.limit))
}

// MoveToBackground notes that the running call of a borrowed VM does only background work from now until [Pool.Put].
// request is the context of its request.
//
// The call is canceled if another request needs what it holds, so the response must no longer depend on it. A hook
// whose script streams the response, or a fetch's upload, ends only with the response.
func (p *Pool) MoveToBackground(request context.Context, vm *VM) {
	vm.Context() // sets vm.clock
	vm.offer(&backgroundTask{clock: vm.clock, request: request}, time.Now())

	p.mu.Lock()
	defer p.mu.Unlock()

	vm.isInBackground = true
	vm.borrowerLoans.inBackground++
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
