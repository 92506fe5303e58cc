package wsfilter

import (
	"errors"
	"slices"
	"sync/atomic"
)

const (
	// freeBytes is the largest message that needs no reservation. Once a larger one is being written, that much of it
	// is free too.
	freeBytes = 64 << 10
	// scarceFreeBytes replaces freeBytes while memory is scarce. Thousands of connections can each hold that much.
	scarceFreeBytes = 4 << 10
)

// Why the filter closes a connection with 1013.
var (
	errNoMemory = errors.New(
		"timed out waiting for memory: other connections hold too many large messages (limit heap)",
	)
	errTooLarge = errors.New("the message is larger than the memory for all messages (limit heap)")
	errStalled  = errors.New(
		"a large message was not read in time, and other messages needed its memory (limits timeout and heap)",
	)
	errTooManyReplies = errors.New("too many replies are waiting for the end of a streamed message")
)

// Lane is one direction of a connection, which may pass several filters. The first one to reserve memory for a message
// keeps it until all have passed the message on, and the others reserve none. Otherwise they would wait for memory
// while they hold some, and could deadlock.
type Lane struct {
	inTransit atomic.Pointer[reservation] // that of a complete message
}

// reserve makes room for size bytes of the current message, and may wait for that. If there is none, it closes the
// connection, and returns false.
func (d *decoder) reserve(size int64) bool {
	if d.reserved == nil {
		d.free = d.rules.Budget.freeBytesFor(d.size)
	}
	if !d.needsReservation(size) {
		return true
	}

	budget := d.rules.Budget
	if d.size-d.free > budget.capacity {
		d.rejectForOverload(errTooLarge)
		return false
	}

	if d.reserved == nil {
		d.reserved = d.rules.Lane.inTransit.Load()
		d.isBorrowed = d.reserved != nil
	}
	if d.reserved == nil {
		d.reserved = &reservation{budget: budget, timeout: d.rules.Timeout, evict: d.evict}
	}

	// Only the header of the last frame tells the size of a message.
	largest := d.rules.MaxSize
	if d.header.Fin {
		size = d.size
		largest = d.size
	}

	hasRoom := d.isBorrowed || d.reserved.tryGrow(budget.costOf(size))
	if !hasRoom {
		d.stopTimeout() // the sender is not to blame for the wait
		hasRoom = d.reserved.await(budget.costOf(largest), d.conn.stopped)
	}
	if !hasRoom {
		d.rejectForOverload(errNoMemory)
		return false
	}

	d.message.Data = slices.Grow(d.message.Data, int(size)-len(d.message.Data))
	return true
}

// needsReservation reports whether the current message needs one when size bytes of it have arrived. A header alone
// normally reserves nothing. But if the message will have to wait, it does so before it buffers anything.
func (d *decoder) needsReservation(size int64) bool {
	if size > d.free || d.reserved != nil {
		return true
	}
	return d.size > d.free && !d.rules.Budget.hasRoomFor(d.size)
}

// handle passes a complete message to the handler, and returns the memory that it no longer needs.
func (d *decoder) handle(message Message) Verdict {
	size := int64(len(message.Data))
	isOwner := d.reserved != nil && !d.isBorrowed
	if isOwner {
		d.reserved.settle(d.rules.Budget.costOf(size))
		d.rules.Lane.inTransit.Store(d.reserved)
	}

	d.reserved.pauseProgress()
	verdict := d.conn.handler.Handle(d.sender, message)
	d.reserved.noteProgress()

	// This precedes the settling, or a waiting message would get the room that was reserved for the copy.
	if verdict.AfterUse != nil && size > d.free {
		verdict.AfterUse(d.rules.Budget.chargeCopy(size))
	}
	if isOwner {
		d.reserved.settle(max(size-d.free, 0))
	}
	return verdict
}

// noteWritten is called when a part of the output has been written. A ping amid an unfinished message does not count.
func (d *decoder) noteWritten() {
	if d.message.Data == nil {
		d.reserved.noteProgress()
	}
}

// releaseBudget is called once the last output has been written. A message that is still arriving keeps its share.
func (d *decoder) releaseBudget() {
	if d.reserved == nil || d.message.Data != nil {
		return
	}

	if !d.isBorrowed {
		d.rules.Lane.inTransit.CompareAndSwap(d.reserved, nil)
		d.reserved.settle(0)
	}
	d.reserved = nil
}

// rejectForOverload closes the connection because there is no memory for the current message, and discards that.
func (d *decoder) rejectForOverload(cause error) {
	d.takeMessage()
	d.isDiscarding = true

	select {
	case <-d.conn.stopped: // that has ended the wait
	default:
		d.conn.handler.Overloaded(cause)
		d.reject(StatusTryAgainLater, "too many large messages")
	}
}

// evict closes a connection whose stalled message has lost its reservation. It runs on a goroutine of its own.
func (d *decoder) evict() {
	if d.conn.isClosing() {
		return
	}
	d.conn.handler.Overloaded(errStalled)

	content := Close{Code: StatusTryAgainLater, Reason: "a large message was not read in time"}
	if d.sender == Client {
		d.conn.BeginClose(content)
		return
	}

	// No close frame can follow a message that is stuck, and only closing the connection frees its memory.
	d.conn.markClosing(content)
	_ = d.conn.Close() // the relay may have closed it
}
