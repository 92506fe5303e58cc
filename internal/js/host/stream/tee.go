package stream

import (
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// tee passes the chunks of a readable to two others.
//
// It calls its source through [js.AsScript]. That source may be a branch itself, and so the stack limit has to bound
// the recursion.
type tee struct {
	vm         *js.VM
	source     *readable
	branches   [2]branch
	copyChunks bool // the second branch gets its own buffers
	reading    bool
	readAgain  bool // a branch has asked for more during the current read
}

// branch is the [source] of one of a tee's streams.
type branch struct {
	tee          *tee
	stream       *readable
	cancelReason goja.Value // nil until the stream is canceled
}

// startTee locks source, and returns its two branches.
func startTee(source *readable, copyChunks bool) (first, second *readable) {
	lock := source.lock()
	t := &tee{vm: source.vm, source: source, copyChunks: copyChunks}

	for i := range t.branches {
		b := &t.branches[i]
		b.tee = t
		b.stream = newReadable(t.vm, b)
		if !source.disturbed {
			b.stream.length = source.length
		}
		settled(t.vm, nil).then(b.stream.start)
	}

	lock.closed.then(t.endBranches)
	return t.branches[0].stream, t.branches[1].stream
}

func (b *branch) pull() (takesTime bool) {
	b.tee.read()
	return false
}

// cancel cancels the source once both branches are canceled. Unlike in the standard, the first does not wait for that.
func (b *branch) cancel(reason goja.Value) *future {
	t := b.tee
	b.cancelReason = reason
	first, second := t.branches[0].cancelReason, t.branches[1].cancelReason
	if first == nil || second == nil {
		return settled(t.vm, nil)
	}

	var canceled *future
	js.AsScript(t.vm, func() { canceled = t.source.cancel(t.vm.Runtime().NewArray(first, second)) })
	return canceled
}

func (t *tee) read() {
	t.readAgain = t.reading
	if !t.reading {
		t.reading = true
		js.AsScript(t.vm, func() { t.source.read(t) })
	}
}

func (t *tee) receive(chunk, err goja.Value) {
	if err != nil { // endBranches gets it too
		return
	}

	later(t.vm, func() {
		if thrown := try(t.vm, func() { t.deliver(chunk) }); thrown != nil { // the chunk could not be copied
			t.endBranches(thrown)
		}
	})
}

// deliver gets nil at the end of the source.
func (t *tee) deliver(chunk goja.Value) {
	t.readAgain = false
	for i, b := range t.branches {
		if chunk == nil || !b.stream.acceptsChunks() {
			continue
		}
		if t.copyChunks && i == 1 {
			chunk = helpers.Call(t.vm, "copy", chunk)
		}
		b.stream.enqueue(chunk)
	}

	t.reading = false
	if t.source.state == closed {
		t.endBranches(nil)
	} else if t.readAgain {
		t.read()
	}
}

// endBranches fails or closes both branches. During a read, it leaves closing to deliver, which has the last chunk.
func (t *tee) endBranches(err goja.Value) {
	for _, b := range t.branches {
		if err != nil {
			b.stream.fail(err)
		} else if !t.reading {
			b.stream.close()
		}
	}
}
