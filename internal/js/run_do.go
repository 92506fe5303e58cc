package js

import "errors"

var errUnusable = errors.New("js: the VM has been interrupted and cannot run any more")

// Do calls fn under the CPU, heap and time limits of r. fn is Go code that may call into the script, such as a
// conversion that runs toString or toJSON. Call Do between [Run.Wait] and [Run.End]. It returns fn's error, or an
// *Error if the script throws or exceeds a limit.
func (r *Run) Do(fn func() error) error {
	vm := r.vm
	if vm.unusable {
		return errUnusable
	}

	vm.watchdogSlot.enterScript()
	var err error
	if caught := vm.runRecovering(func() { err = fn() }); caught != nil {
		e := vm.convertError(caught, Throw)
		r.fail(e)
		err = e
	}

	errBefore := r.err
	r.leaveScript() // may detect that fn exceeded a limit
	if r.err != errBefore {
		err = r.err
	}
	return err
}
