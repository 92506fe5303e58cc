package js

import (
	"fmt"
	"slices"

	"github.com/dop251/goja"
)

// Top-level code cannot read secrets. It runs when a module is validated, its result is shared by all namespaces with
// the same code, and its errors are shown to whoever stores the module. Code that takes a secret from process.env there
// would silently use its default instead. This file records such reads, so that such code can be refused.

// maxUnset bounds the names that a VM records.
const maxUnset = 1000

// unsetVariable is a name that top-level code has not found in process.env.
type unsetVariable struct {
	name string
	at   Error // only the position
}

// secretReadError describes the read, for a name that belongs to a secret.
func (u unsetVariable) secretReadError() *Error {
	return &Error{File: u.at.File, Line: u.at.Line, Column: u.at.Column, Message: fmt.Sprintf(
		`process.env.%s is undefined here, because top-level code cannot read secrets: call getSecret(%[1]q) from "dgate/secret" in a hook`,
		u.name,
	)}
}

// unsetRecorder is the prototype of process.env while the top level runs, so it sees the lookups that find no variable.
// It has no properties.
type unsetRecorder struct {
	vm   *VM
	env  *goja.Object
	self *goja.Object // the recorder as an object
}

// isRunningTopLevel reports whether the top level is running, which is a VM's first call.
func (vm *VM) isRunningTopLevel() bool { return vm.callNumber == 1 && vm.inCall }

// recordUnsetEnvReads records the names that are not found in env, until the top level ends.
func (vm *VM) recordUnsetEnvReads(env *goja.Object) {
	r := &unsetRecorder{vm: vm, env: env}
	r.self = vm.rt.NewDynamicObject(r)
	vm.recorder = r
	_ = env.SetPrototype(r.self) // cannot fail on a new object
}

// stopRecordingEnvReads makes process.env a plain object again. In a program's trial run, it also saves the recorded
// names in the program.
func (vm *VM) stopRecordingEnvReads() {
	if r := vm.recorder; r != nil && r.env.Prototype() == r.self {
		_ = r.env.SetPrototype(r.self.Prototype()) // if the script has frozen it, the recorder stays and does nothing
	}
	vm.recorder = nil
	if vm.prog.inTrialRun {
		vm.prog.unsetVariables = vm.unsetVariables
	}
}

// Get records that name was not found in process.env, and returns nil.
func (r *unsetRecorder) Get(name string) goja.Value {
	vm := r.vm
	known := func(u unsetVariable) bool { return u.name == name }
	if vm.isRunningTopLevel() && len(vm.unsetVariables) < maxUnset && !slices.ContainsFunc(vm.unsetVariables, known) {
		u := unsetVariable{name: name}
		vm.setErrorPosition(&u.at, vm.rt.CaptureCallStack(maxFrames, nil))
		vm.unsetVariables = append(vm.unsetVariables, u)
	}
	return nil
}

func (r *unsetRecorder) Has(name string) bool        { return r.Get(name) != nil }
func (r *unsetRecorder) Set(string, goja.Value) bool { return false }
func (r *unsetRecorder) Delete(string) bool          { return true }
func (r *unsetRecorder) Keys() []string              { return nil }

// checkUnsetVariables returns an error if a name that the top level has not found is that of a secret. It runs before
// a hook, because only such a call has a scope to look the names up in. A VM that has passed is not checked again: it
// is replaced when one of those secrets is created.
func (vm *VM) checkUnsetVariables() *Error {
	for _, u := range vm.unsetVariables {
		if vm.engine.hasSecret != nil && vm.engine.hasSecret(vm, u.name) {
			err := u.secretReadError()
			err.Kind = Throw
			return err
		}
	}
	vm.unsetVariables = nil
	return nil
}
