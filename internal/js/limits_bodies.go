package js

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

const (
	// smallBody is the number of body bytes that a call may buffer without a reservation in the memory budget. The
	// total of these bytes is still bounded, because Limits.VMs limits the number of concurrent calls.
	smallBody = memory.SmallBody
	// maxQueueWait is the longest time that a call waits for other calls to release a resource.
	maxQueueWait = 10 * time.Second
	// maxPermitTime is the longest time that a call may hold one of the permits to process a large body
	// (Engine.bodyPermits). Permits expire so that runaway scripts cannot block the processing of all large bodies.
	maxPermitTime = 5 * time.Second
)

// Cancellation causes for a call that has waited too long.
var (
	errNoMemory = &LimitError{
		Kind: Busy, Message: "timed out waiting for memory: other requests hold too many large bodies (limit heap)",
	}
	errNodeIsShort = &LimitError{
		Kind: Busy, Message: "no memory for a large body: " + memory.ErrShort.Error(), cause: memory.ErrShort,
	}
	errNoPermit = &LimitError{
		Kind: Busy, Message: "timed out waiting for a processor: all are busy with the large bodies of other requests",
	}
)

// budget limits the total size of the bodies that running calls hold in memory.
//
// A call normally reserves bytes as they arrive, so a slow sender cannot reserve memory for data that it has not sent.
// These partial reservations may use up to half of the budget. Once that half is used, a call must instead wait for a
// full reservation, which covers Limits.Body. A call with a full reservation never waits again, so calls cannot
// deadlock with partly read bodies. Large uploads first try to get a turn; see [uploadTurns].
type budget struct {
	capacity        int64
	fullReservation int64 // size of a full reservation
	bytes           *semaphore.Weighted
	partial         atomic.Int64 // sum of the partial reservations
	turns           uploadTurns
}

// budgetFor returns the budget that all VMs with the same heap and body limits share.
func (e *Engine) budgetFor(lim Limits) *budget {
	const huge = 1 << 50 // prevents overflows
	full := min(lim.Body, huge)
	capacity := max(int64(min(lim.Heap, huge)), 2*full)
	key := [2]int64{capacity, full}

	b, ok := e.budgets.Load(key)
	if !ok {
		created := &budget{capacity: capacity, fullReservation: full, bytes: semaphore.NewWeighted(capacity)}
		created.turns.init(capacity, full)
		b, _ = e.budgets.LoadOrStore(key, created)
	}
	return b.(*budget)
}

// addPartial adds n bytes to b.partial. If the sum would exceed half of the budget, it adds nothing and returns false.
func (b *budget) addPartial(n int64) bool {
	if b.partial.Add(n) > b.capacity/2 {
		b.partial.Add(-n)
		return false
	}
	return true
}

// Bodies accounts for the bodies that one call buffers. Its methods may be called from any goroutine.
type Bodies struct {
	budget   *budget
	others   *evictables
	ctx      context.Context // context of the call
	failCall context.CancelCauseFunc
	maxWait  time.Duration
	clock    *callClock   // nil outside a call
	claim    memory.Claim // the share of the node's memory, which lasts longer than that of the budget

	size     atomic.Int64 // total bytes buffered so far
	hasGrown atomic.Bool  // whether a large body has grown since VM.prepareToProcessBodies last ran

	claimed   atomic.Int64 // the size of claim
	displaced atomic.Int64 // bytes of other calls that have given way to it; see growClaim

	claimedOutput int // the largest size that ClaimOutput has got; belongs to the VM's goroutine

	// These are set only if the call has a large message; see CountMessage.
	messageSize      atomic.Int64 // the part of size that needs no reservation
	waitedForPermits time.Duration

	lock               *semaphore.Weighted // guards the fields below; stays held while Reserve waits for the budget
	reserved           int64
	hasFullReservation bool
	turnSize           atomic.Int64 // its part of budget.turns; written under lock
}

// Bodies returns the tracker for the bodies that the running call buffers.
func (vm *VM) Bodies() *Bodies {
	if vm.bodies == nil {
		ctx := vm.Context()
		b := &Bodies{
			budget:   vm.engine.budgetFor(vm.limits),
			others:   &vm.engine.evictables,
			lock:     semaphore.NewWeighted(1),
			ctx:      ctx,
			failCall: vm.cancel,
			maxWait:  min(maxQueueWait, vm.limits.Timeout/3),
		}
		vm.describeClaim(&b.claim)
		if !vm.inCall {
			return b // outside a call, ctx is canceled, so b reserves nothing
		}
		b.clock = vm.clock
		vm.bodies = b
		vm.clock.bodies.Store(b)
	}
	return vm.bodies
}

// RequestScope is an optional interface for the scope argument of [VM.Start].
type RequestScope interface {
	// MemoryLifetime returns the fields Request and Lifetime for the [memory.Claim] of the call's bodies. If lifetime
	// is nil, the claim ends with the call.
	MemoryLifetime() (request any, lifetime context.Context)
}

// describeClaim sets the fields of the running call's claim.
func (vm *VM) describeClaim(claim *memory.Claim) {
	claim.Signal = vm.engine.memory
	if loans := vm.borrowerLoans; loans != nil {
		claim.Owner = loans.pool.Owner
	}

	if scope, ok := vm.scope.(RequestScope); ok {
		claim.Request, claim.Lifetime = scope.MemoryLifetime()
	}
	if claim.Lifetime == nil {
		claim.Lifetime = vm.Context()
	} else {
		claim.Began = vm.watchdogSlot.began
	}
}

// ClaimOutput claims the node's memory for a body that the running script has made, and that stays in memory until a
// peer has received it. It may wait, and throws if there is no memory.
func ClaimOutput(vm *VM, size int) {
	if size <= smallBody {
		return
	}

	// The claim for the bodies that the call has read covers an edited copy of them.
	b := vm.Bodies()
	more := size - max(b.claimedOutput, 2*int(b.size.Load()))
	if more <= 0 {
		return
	}
	b.claimedOutput = size

	// The body is in memory already, so waiting for long would only let more of them pile up.
	patience := b.maxWait
	if vm.engine.memory.Read().Level() >= memory.Critical {
		patience = 0
	}

	if slot := &vm.watchdogSlot; slot.isInScript() { // the wait is not the script's CPU time
		slot.leaveScript()
		defer slot.resumeScript()
	}
	if err := b.growClaim(more, patience); errors.Is(err, memory.ErrShort) {
		vm.engine.memory.Throttle() // the next call on this VM would make another such body at once
		vm.Throw(errNodeIsShort)
	}
}

// BodiesFor is like [VM.Bodies] for a body of the given size; pass -1 if the size is unknown. It returns nil for a
// small body, which needs no reservation. [Bodies.Reader] accepts a nil receiver.
func (vm *VM) BodiesFor(size int64) *Bodies {
	if size >= 0 && size <= smallBody {
		vm.watchdogSlot.raiseLimitsForBody(size)
		return nil
	}
	return vm.Bodies()
}

// CountBufferedBytes adds n bytes that are already in memory to the running call's total of buffered bodies. It must be
// called on the VM's goroutine, and may block.
func (vm *VM) CountBufferedBytes(n int) {
	b := vm.Bodies()
	vm.RunBlocking(func() { b.Reserve(n) })
}

// Reader returns a reader that calls [Bodies.Reserve] for everything it reads. If b is nil, it returns r.
func (b *Bodies) Reader(r io.Reader) io.Reader {
	if b == nil {
		return r
	}
	return &bufferedReader{Reader: r, bodies: b}
}

type bufferedReader struct {
	io.Reader
	bodies     *Bodies
	uploadLeft int64 // see Bodies.UploadReader
}

// Read implements [io.Reader].
func (r *bufferedReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.uploadLeft = max(r.uploadLeft-int64(n), 0)
	r.bodies.noteProgressOfTurn(n)
	r.bodies.reserve(n, r.uploadLeft)
	if r.bodies.ctx.Err() != nil && contextKind(r.bodies.ctx) == Busy {
		err = context.Cause(r.bodies.ctx)
	}
	return n, err
}

// Reserve counts n more buffered bytes, and reserves memory for them until the call ends. It waits if the budget is
// exhausted, or the node is short of memory. If the wait times out, the call fails with a [Busy] error, which the
// script cannot catch.
func (b *Bodies) Reserve(n int) {
	const uploadLeft = 0
	b.reserve(n, uploadLeft)
}

// reserve is [Bodies.Reserve] for a body that may be an upload. uploadLeft is how much of that is still to come.
func (b *Bodies) reserve(n int, uploadLeft int64) {
	b.reserveInBudget(n, uploadLeft)

	// A message is in memory already, so waiting would only keep it there.
	if b.ctx.Err() != nil || b.size.Load() <= b.messageSize.Load() {
		return
	}
	if err := b.growClaim(n, b.maxWait); errors.Is(err, memory.ErrShort) {
		b.failCall(errNodeIsShort)
	}
}

// Borrow claims size bytes of the node's memory for a buffer that is needed only until release is called. It waits and
// fails as [Bodies.Reserve] does. While the node has room, or if b is nil, it claims nothing, and release is nil.
func (b *Bodies) Borrow(size int) (release func(), err error) {
	if b == nil || b.claim.Signal.Read().HasRoom() {
		return nil, nil
	}
	return b.borrow(b.claim.Lifetime, size)
}

// BorrowForCall is [Bodies.Borrow] for a buffer that ends with the call, which can outlive its request through
// ctx.waitUntil. b must not be nil, and release never is.
func (b *Bodies) BorrowForCall(size int) (release func(), err error) {
	if b.claim.Signal.Read().HasRoom() {
		return func() {}, nil
	}
	return b.borrow(b.ctx, size)
}

// borrow claims size bytes until release is called, or lifetime ends.
func (b *Bodies) borrow(lifetime context.Context, size int) (release func(), err error) {
	claim := b.claim.Sibling()
	claim.Lifetime = lifetime

	err = claim.Grow(lifetime, size, b.maxWait)
	if errors.Is(err, memory.ErrShort) {
		b.failCall(errNodeIsShort)
		err = errNodeIsShort
	}
	return claim.Release, err
}

// reserveInBudget is the part of [Bodies.Reserve] that concerns the budget.
func (b *Bodies) reserveInBudget(n int, uploadLeft int64) {
	// One call never reserves more than a full reservation.
	limit := max(b.budget.fullReservation, smallBody)
	total := b.size.Add(int64(n))
	if min(total, limit) <= smallBody {
		return
	}
	b.hasGrown.Store(true)

	size := min(total-b.messageSize.Load(), limit)
	if size <= smallBody {
		return
	}

	if b.lock.Acquire(b.ctx, 1) != nil {
		return // the call has ended
	}
	defer b.lock.Release(1)

	missing := size - b.reserved
	if missing <= 0 {
		return
	}

	// Try to extend the partial reservation without waiting.
	if b.budget.addPartial(missing) {
		if b.budget.bytes.TryAcquire(missing) {
			b.reserved = size
			return
		}
		b.budget.partial.Add(-missing)
	}

	if uploadLeft > 0 && b.reserveInTurn(min(size+uploadLeft, limit)) {
		return
	}

	// No partial reservation is available, so wait for a full one.
	needed := b.budget.fullReservation - b.reserved
	stopEvicting := b.evictForBudget(needed)
	defer stopEvicting()

	if b.acquireOrFailCall(b.budget.bytes, needed, errNoMemory) {
		b.budget.partial.Add(-b.reserved) // the earlier reservation is no longer a partial one
		b.reserved = b.budget.fullReservation
		b.hasFullReservation = true
	}
}

// acquireOrFailCall waits for n units of s, and fails the call with cause if that takes too long.
func (b *Bodies) acquireOrFailCall(s *semaphore.Weighted, n int64, cause error) bool {
	if s.TryAcquire(n) {
		return true
	}
	timer := time.AfterFunc(b.maxWait, func() { b.failCall(cause) })
	defer timer.Stop()
	return s.Acquire(b.ctx, n) == nil
}

// returnUnusedReservation returns memory to the budget if b has reserved the whole of Limits.Body but buffered less. It
// does nothing if the smaller reservation would raise budget.partial above half of the budget.
func (b *Bodies) returnUnusedReservation() {
	if !b.lock.TryAcquire(1) { // Reserve is reserving memory for another body of this call
		return
	}
	defer b.lock.Release(1)
	if size := min(b.size.Load(), b.reserved); b.hasFullReservation && b.budget.addPartial(size) {
		b.budget.bytes.Release(b.reserved - size)
		b.reserved = size
		b.hasFullReservation = false
	}
}

// release returns the reserved bytes to the budget. The call's context must already be canceled.
func (b *Bodies) release() {
	// Acquire cannot fail. The lock stays held, so that Reserve reserves no more.
	_ = b.lock.Acquire(context.Background(), 1)
	if !b.hasFullReservation {
		b.budget.partial.Add(-b.reserved)
	}
	b.budget.bytes.Release(b.reserved)
	b.endTurn()
}

// prepareToProcessBodies raises the call's CPU and heap limits in proportion to its buffered bodies. It is called just
// before a script receives the result of asynchronous or blocking Go code, while the watchdog that enforces these
// limits counts the script as running.
//
// If a large body has grown, prepareToProcessBodies also waits for a permit from Engine.bodyPermits. There is one
// permit per processor. Parsed bodies are many times larger than their text, so more concurrency would only use more
// memory. If the call's context is done after the wait, prepareToProcessBodies interrupts the script and returns false.
func (vm *VM) prepareToProcessBodies() bool {
	b := vm.bodies
	if b == nil {
		return true
	}

	vm.watchdogSlot.raiseLimitsForBody(min(b.size.Load(), b.budget.fullReservation))
	if !b.hasGrown.Swap(false) {
		return true
	}

	vm.watchdogSlot.leaveScript() // the wait below is not the script's CPU time
	b.returnUnusedReservation()
	vm.watchdogSlot.heapGrowth.chargeBodies(uint64(b.size.Load()))
	vm.takeBodyPermit(b)
	// The permit may come from a call that has just filled the memory.
	if b.ctx.Err() == nil && vm.watchdogSlot.mustStopBefore(0) {
		b.failCall(errNodeIsShort)
	}

	vm.watchdogSlot.enterScript()
	if b.ctx.Err() != nil {
		vm.watchdogSlot.interrupt(contextKind(b.ctx))
		return false
	}
	return true
}

// takeBodyPermit waits for a permit to process a large body, unless the call has ended or already holds one. The call
// holds it while vm.permitTimer is set. If the wait takes too long, the call fails.
func (vm *VM) takeBodyPermit(b *Bodies) {
	if vm.permitTimer != nil || b.ctx.Err() != nil {
		return
	}
	permits := vm.engine.bodyPermits

	var acquired bool
	if b.messageSize.Load() > 0 {
		acquired = vm.awaitPermitForMessage(b)
	} else {
		acquired = b.acquireOrFailCall(permits, 1, errNoPermit)
	}

	if acquired {
		vm.permitTimer = time.AfterFunc(maxPermitTime, func() { permits.Release(1) })
	}
}

// releaseBodyPermit releases the call's permit to process a large body, if it holds one.
func (vm *VM) releaseBodyPermit() {
	if vm.permitTimer != nil && vm.permitTimer.Stop() { // otherwise the timer has released the permit
		vm.engine.bodyPermits.Release(1)
	}
	vm.permitTimer = nil
}
