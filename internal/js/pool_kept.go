package js

import (
	"context"
	"time"
)

// keptVM is the [holder] for a VM that its borrower keeps between two calls, while it waits for its own service.
type keptVM struct {
	overdueAt time.Time
	cancel    context.CancelCauseFunc // ends that wait
	gaveWay   error                   // written under evictables.mu
}

func (k *keptVM) rank() rank {
	if time.Now().Before(k.overdueAt) {
		return rankNone
	}
	return rankOverdue
}

func (k *keptVM) heldBodies() *Bodies { return nil }

func (k *keptVM) giveWay(s shortage) {
	k.gaveWay = gaveWayError(s)
	k.cancel(k.gaveWay)
}

// Keep notes that the borrower of vm waits for its own service before the next call, until [StopKeeping] or [Pool.Put].
// After Limits.Timeout, it gives way like an overdue call: cancel is called, and must end the wait.
//
// It sets no timer, because most of these waits are short.
func Keep(vm *VM, cancel context.CancelCauseFunc) {
	vm.kept = keptVM{overdueAt: time.Now().Add(vm.limits.Timeout), cancel: cancel}
	vm.offer(&vm.kept, vm.kept.overdueAt)
}

// StopKeeping undoes [Keep], if that has been called. If the borrower has had to give way, it returns an error of the
// kind [Busy].
func StopKeeping(vm *VM) error {
	vm.withdraw()
	cause := vm.kept.gaveWay
	vm.kept = keptVM{}

	if cause == nil {
		return nil
	}
	return &Error{Kind: Busy, Module: vm.borrowerLoans.pool.prog.entryName, Message: cause.Error(), Err: cause}
}
