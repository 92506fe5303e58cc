package js

import (
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/builtin"
	"github.com/dgate-io/caddy-dgate/internal/js/jsjson"
)

// freeBodies limits how much JSON processing is exempt from the CPU limit, as a multiple of Limits.Body or DefaultBody,
// whichever is larger. The allowance is renewed each time the script waits.
const freeBodies = 8

// jsonHost implements [jsjson.Host] with a VM's limits.
type jsonHost struct {
	*VM

	resetAt int64 // the watchdog's stretchNumber when granted was last reset; it changes whenever the script waits
	granted int64 // bytes of JSON that MayExempt has counted since that reset
}

// MayExempt reports whether processing size bytes of JSON is exempt from the CPU limit. It draws on a finite allowance,
// so that a script that processes JSON in an endless loop is stopped.
func (h *jsonHost) MayExempt(size int) bool {
	if size < jsjson.MinGrant {
		return false
	}

	if h.resetAt != h.watchdogSlot.stretchNumber {
		h.resetAt = h.watchdogSlot.stretchNumber
		h.granted = 0
	}

	h.granted += int64(size)
	return h.granted/freeBodies <= max(h.limits.Body, DefaultBody)
}

// SetExempt starts or ends a period that does not count against the CPU limit, and returns the previous setting.
func (h *jsonHost) SetExempt(exempt bool) (was bool) {
	was = h.watchdogSlot.exempt
	if was != exempt && h.watchdogSlot.isInScript() {
		h.watchdogSlot.leaveScript()
		h.watchdogSlot.exempt = exempt
		h.watchdogSlot.resumeScript()
	}
	return was
}

// CheckOutput throws if the serialized JSON has outgrown the heap limit. It also checks for an interrupt.
func (h *jsonHost) CheckOutput(size int) {
	h.stopIfInterrupted()
	if uint64(size) > h.limits.Heap {
		h.Throw(builtin.TooLong("JSON.stringify", int(h.limits.Heap)))
	}
}

// AwaitMemory waits for a collector that has fallen behind. A large output leaves more garbage than its own size, and
// the node can refuse it only when it is complete.
func (h *jsonHost) AwaitMemory(size int) {
	if size <= smallBody || h.engine.memory.Limit() == 0 {
		return
	}

	if slot := &h.watchdogSlot; slot.isInScript() { // the wait is not the script's CPU time
		slot.leaveScript()
		defer slot.resumeScript()
	}
	h.engine.memory.Throttle()
}

// PrepareForProxies installs the check for prototype cycles that proxies need, and reports whether that succeeded.
func (h *jsonHost) PrepareForProxies() bool {
	return h.runRecovering(func() { h.Must(h.realm.RejectProxyPrototypeCycles()) }) == nil
}

func (h *jsonHost) StopIfInterrupted() { h.stopIfInterrupted() }
func (h *jsonHost) NoteFieldRead()     { h.watchdogSlot.lazyFieldsRead.Add(1) }
func (h *jsonHost) CheckLength(what string, array goja.Value) {
	h.realm.CheckLengthProperty(what, array)
}
func (h *jsonHost) Builtin(name string) *goja.Object { return h.realm.Original(name) }
func (h *jsonHost) ThrowRange(message string)        { h.Throw(&RangeError{Message: message}) }
