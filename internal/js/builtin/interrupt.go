package builtin

// goja checks for interrupts only between JavaScript instructions, so it cannot stop a loop inside a built-in. For
// example, indexOf on a sparse array of length four billion visits every index. Such loops either read missing elements
// or advance an iterator. This package intercepts both operations and calls Realm.stopIfInterrupted, which checks for
// an interrupt.

// stopIfInterrupted stops the script if it has been interrupted. Long-running native functions call it. It costs one
// atomic load.
func (r *Realm) stopIfInterrupted() {
	if r.interrupted.Load() {
		r.host.StopIfInterrupted()
	}
}
