package js

import (
	"container/list"
	"fmt"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// routeLoans counts the VMs that one route has borrowed from a pool. Routes with the same modules use the same pool.
// Counting per route prevents a route with a hanging upstream from taking all the VMs.
type routeLoans struct {
	pool         *Pool
	route        string
	lent         int
	inBackground int // of those that are lent; see Pool.MoveToBackground
	starved      int // of those that are lent; see Pool.starved
	waiting      waitQueue
	waits        routeWaits
	parked       list.List // the route's parked calls, which have no loan; see parkedCalls
}

// describeWait says why a caller has got no VM in the given time. Pool.mu must be held.
func (l *routeLoans) describeWait(waited time.Duration) string {
	text := fmt.Sprintf("all %d VMs of the route were busy for %s (limit vms)", l.lent, waited)
	if l.inBackground > 0 {
		text += fmt.Sprintf("; background work of ctx.waitUntil holds %d of them", l.inBackground)
	}
	return text
}

// loansOf returns the loans of a route, and creates the entry on first use. p.mu must be held.
func (p *Pool) loansOf(route string) *routeLoans {
	loans := p.loansByRoute[route]
	if loans == nil {
		if p.loansByRoute == nil {
			p.loansByRoute = map[string]*routeLoans{}
		}
		loans = &routeLoans{pool: p, route: route}
		p.loansByRoute[route] = loans
	}
	return loans
}

// tryAddLoan reserves a VM for a route, and reports whether the limits allowed it. A route always gets its first VM.
// After that, its VM count must be below both Limits.VMs and the engine's remaining capacity. The second condition
// keeps some VMs available even when several routes are overloaded. Parked calls do not count, but are evicted if the
// limits leave no room for them. p.mu must be held.
func (p *Pool) tryAddLoan(loans *routeLoans) bool {
	remaining := p.engine.maxVMs.Load() - p.engine.lentVMs.Load()
	if loans.lent > 0 && (loans.lent >= p.limits.VMs || int64(loans.lent) >= remaining) {
		return false
	}

	loans.lent++
	p.engine.lentVMs.Add(1)
	if parked := &p.engine.parked; parked.count.Load() > 0 {
		parked.trim(loans, p.limits.VMs-loans.lent, int(remaining-1))
	}
	return true
}

// endLoanOf ends the loan of a borrowed VM, unless it has none because it was parked. p.mu must be held.
func (p *Pool) endLoanOf(vm *VM) {
	if !vm.hasLoan.Load() {
		return
	}
	vm.hasLoan.Store(false)

	if vm.isInBackground {
		vm.isInBackground = false
		vm.borrowerLoans.inBackground--
	}
	p.endLoan(vm.borrowerLoans)
}

// endLoan undoes one call of tryAddLoan for a route, and wakes as many of its waiting callers as the limits now allow.
// p.mu must be held.
func (p *Pool) endLoan(loans *routeLoans) {
	loans.lent--
	p.engine.lentVMs.Add(-1)
	for len(loans.waiting) > 0 && p.tryAddLoan(loans) {
		loans.waiting.handToOldest(nil) // nil: the caller may now borrow a VM
	}
}

// countVMAndMakeRoom counts a VM that p is about to create, and adds p to the engine's list of pools. If the count then
// exceeds the engine's limit, it discards idle VMs from any pool.
func (e *Engine) countVMAndMakeRoom(p *Pool) {
	for _, other := range e.countVM(p) {
		excess := e.liveVMs.Load() - e.maxVMs.Load()
		if excess <= 0 {
			return
		}
		other.mu.Lock()
		other.discardOldestIdle(min(len(other.idle), int(excess)))
		other.mu.Unlock()
	}
}

// countVM counts a new VM of p, and lists p in e.pools. If the engine then has too many VMs, it returns a copy of that
// list, and otherwise nil.
func (e *Engine) countVM(p *Pool) (poolsToShrink []*Pool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	e.poolsMu.Lock()
	defer e.poolsMu.Unlock()

	if !p.isListedInEngine && !p.closed {
		p.isListedInEngine = true
		e.pools = append(e.pools, p)
		e.memory.Register(p, memory.VMs, p.Owner)
	}
	if e.liveVMs.Add(1) > e.maxVMs.Load() {
		return slices.Clone(e.pools)
	}
	return nil
}

// removePool removes a closed pool from the engine's list.
func (e *Engine) removePool(p *Pool) {
	e.poolsMu.Lock()
	defer e.poolsMu.Unlock()
	if i := slices.Index(e.pools, p); i >= 0 {
		e.pools = slices.Delete(e.pools, i, i+1)
	}
}

// VMs returns how many VMs the engine has, in all pools.
func (e *Engine) VMs() int { return int(e.liveVMs.Load()) }

// Idle returns the number of idle VMs in all pools.
func (e *Engine) Idle() (idle int) {
	e.poolsMu.Lock()
	pools := slices.Clone(e.pools)
	e.poolsMu.Unlock()

	for _, p := range pools { // poolsMu is released first, because the lock order is Pool.mu, then poolsMu
		_, n := p.Stats()
		idle += n
	}
	return idle
}
