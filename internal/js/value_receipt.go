package js

import "github.com/dop251/goja"

// MarkReceipt records that v merely confirms the running call's latest write, and returns v. A hook that consists of
// that write returns v without meaning anything by it.
func MarkReceipt(vm *VM, v goja.Value) goja.Value {
	vm.receipt = v
	return v
}

// IsReceipt reports whether the running call has last passed v to [MarkReceipt].
func IsReceipt(vm *VM, v goja.Value) bool { return vm.receipt != nil && vm.receipt.SameAs(v) }
