package js

import (
	"context"
	"io"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// smallUpload is the size up to which an upload waits like any other body, and so not behind slow ones.
	smallUpload = 1 << 20
	// turnWaitFactor is how many times Bodies.maxWait an upload waits for its turn: five minutes by default.
	turnWaitFactor = 30
)

// uploadTurns is the queue of large uploads at a [budget]. Slow uploads fill the budget with their first parts. If all
// then had the usual time to wait, all but a few would be refused together.
//
// A turn lets an upload extend its partial reservation to its whole size, beyond the half of the budget. The turns
// leave room for two full reservations, so other bodies never wait for this queue.
type uploadTurns struct {
	capacity int64 // negative if the budget is too small to have turns
	bytes    *semaphore.Weighted
	progress atomic.Int64 // grows with the bytes that uploads receive in their turns, and with each turn that ends
}

func (t *uploadTurns) init(budgetCapacity, fullReservation int64) {
	t.capacity = budgetCapacity/2 - 2*fullReservation
	t.bytes = semaphore.NewWeighted(max(t.capacity, 0))
}

// await waits for a turn of some size while the queue advances, and reports whether it got one. Waiting any longer
// could be a deadlock: over HTTP/2, an upload that is not read blocks the others of its connection.
func (t *uploadTurns) await(ctx context.Context, size int64, maxWait time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, turnWaitFactor*maxWait)
	defer cancel()

	go func() {
		t.waitUntilStalled(ctx, maxWait/2)
		cancel()
	}()
	return t.bytes.Acquire(ctx, size) == nil
}

// waitUntilStalled returns when the queue has hardly advanced for an interval, or ctx is done.
func (t *uploadTurns) waitUntilStalled(ctx context.Context, interval time.Duration) {
	for {
		before := t.progress.Load()
		select {
		case <-time.After(interval):
		case <-ctx.Done():
			return
		}
		if t.progress.Load()-before < smallBody {
			return
		}
	}
}

// UploadReader is [Bodies.Reader] for the body of the call's own client, whose size is -1 if it is unknown.
func (b *Bodies) UploadReader(r io.Reader, size int64) io.Reader {
	if b == nil {
		return r
	}

	switch {
	case size < 0:
		size = b.budget.fullReservation
	case size <= smallUpload:
		size = 0
	}
	return &bufferedReader{Reader: r, bodies: b, uploadLeft: size}
}

// reserveInTurn extends the partial reservation to size bytes once it is the call's turn. It returns false if the call
// gets no turn. The wait does not count against its timeout. b.lock must be held.
func (b *Bodies) reserveInTurn(size int64) bool {
	turns := &b.budget.turns
	needed := size - b.reserved
	if b.clock == nil || needed > turns.capacity {
		return false
	}

	b.clock.pause()
	defer b.clock.resume()
	if !turns.await(b.ctx, needed, b.maxWait) {
		return false
	}
	b.turnSize.Add(needed)

	// The calls with full reservations may have more than their share of the budget.
	stopEvicting := b.evictForBudget(needed)
	defer stopEvicting()
	if b.acquireOrFailCall(b.budget.bytes, needed, errNoMemory) {
		b.budget.partial.Add(needed)
		b.reserved = size
	}
	return true
}

func (b *Bodies) noteProgressOfTurn(n int) {
	if b.turnSize.Load() > 0 {
		b.budget.turns.progress.Add(int64(n))
	}
}

// endTurn passes the call's turn on, if it has had one.
func (b *Bodies) endTurn() {
	if size := b.turnSize.Load(); size > 0 {
		b.budget.turns.progress.Add(size)
		b.budget.turns.bytes.Release(size)
	}
}
