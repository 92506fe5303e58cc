package js

import (
	"container/list"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// These say why a parked call was evicted.
var (
	errRouteNeedsVM  = errors.New("another request of the route needs its VM (limit vms)")
	errEngineNeedsVM = errors.New("all routes together use four times the limit vms, and another request needs a VM")
)

// parkedCall is a call that has used [Park]. It holds a VM but no loan, so it keeps nobody from borrowing one.
type parkedCall struct {
	loans *routeLoans
	evict func(cause error) // tells the call; does not block

	// parkedCalls.mu guards these.
	inEngine, inRoute *list.Element
	isEvicted         bool
}

// parkedCalls lists the parked calls of an engine. Its mutex comes after Pool.mu in the lock order.
type parkedCalls struct {
	count atomic.Int64 // lets borrowers skip the mutex

	mu    sync.Mutex // also guards routeLoans.parked
	calls list.List  // oldest first
}

func (p *parkedCalls) add(call *parkedCall) {
	p.mu.Lock()
	defer p.mu.Unlock()

	call.inEngine = p.calls.PushBack(call)
	call.inRoute = call.loans.parked.PushBack(call)
	p.count.Add(1)
}

// remove removes a call that no longer wants to be parked, and reports whether it was evicted first.
func (p *parkedCalls) remove(call *parkedCall) (evicted bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if !call.isEvicted {
		p.unlink(call)
	}
	return call.isEvicted
}

// unlink takes a call off both lists. p.mu must be held.
func (p *parkedCalls) unlink(call *parkedCall) {
	p.calls.Remove(call.inEngine)
	call.loans.parked.Remove(call.inRoute)
	p.count.Add(-1)
}

// trim evicts the oldest calls until those of a route fit into routeRoom, and all of them into engineRoom.
func (p *parkedCalls) trim(loans *routeLoans, routeRoom, engineRoom int) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.evictOldest(&loans.parked, routeRoom, errRouteNeedsVM)
	p.evictOldest(&p.calls, engineRoom, errEngineNeedsVM)
}

// evictOldest evicts from calls, which is one of the two lists, until at most keep are left. p.mu must be held.
func (p *parkedCalls) evictOldest(calls *list.List, keep int, cause error) {
	for calls.Len() > max(keep, 0) {
		call := calls.Front().Value.(*parkedCall)
		p.unlink(call)
		call.isEvicted = true
		call.evict(cause)
	}
}

// evictForMemory evicts up to n calls of a route, the oldest first, and reports whether there were any.
func (p *parkedCalls) evictForMemory(loans *routeLoans, n int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	count := loans.parked.Len()
	p.evictOldest(&loans.parked, count-n, memory.ErrShort)
	return count > 0
}

// hasCallsOf reports whether a route has parked calls.
func (p *parkedCalls) hasCallsOf(loans *routeLoans) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return loans.parked.Len() > 0
}

// park exchanges the loan of vm for a place among the parked calls.
func (p *Pool) park(vm *VM, evict func(cause error)) *parkedCall {
	p.mu.Lock()
	defer p.mu.Unlock()

	// The call is listed first, because a caller that has been waiting for its loan evicts it at once.
	call := &parkedCall{loans: vm.borrowerLoans, evict: evict}
	p.engine.parked.add(call)
	p.endLoanOf(vm)
	return call
}

// unpark undoes park, unless the call was evicted. The loan then stays with whoever has taken it.
func (p *Pool) unpark(vm *VM, call *parkedCall) (evicted bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	evicted = p.engine.parked.remove(call)
	if evicted {
		return true
	}

	call.loans.lent++
	p.engine.lentVMs.Add(1)
	vm.hasLoan.Store(true)

	call.loans.inBackground++
	vm.isInBackground = true
	return false
}
