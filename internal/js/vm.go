package js

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/dop251/goja"
	"go.uber.org/zap"
)

// VM is a goja runtime with a program loaded. It belongs to one goroutine at a
// time: whoever got it from the pool, until it is put back. Only the functions
// that Pending returns may be called from elsewhere.
type VM struct {
	scriptMemory

	engine *Engine
	prog   *Program
	limits Limits
	log    *zap.Logger

	slot   slot
	loop   loop
	run    Run
	member uint32 // by bit: found under one of Options.Members

	ctx     context.Context // of the caller
	scope   any
	call    uint64 // counts the calls
	active  bool   // a call has begun and not ended
	foreign bool   // whether a continuation of an earlier call is running
	token   *callToken

	own       context.Context // derived from ctx on demand, with the time limit
	cancel    context.CancelCauseFunc
	deadline  *time.Timer // ends own
	streaming bool        // the call has sent a part of a response since its stretch began
	bodies    *Bodies     // nil until the call buffers a body that may be large
	turn      *time.Timer // ends the call's turn to process a large body; nil without one
	share     *share      // of the route that has borrowed the VM

	nested    int  // calls that limitDepth counts
	jsonDepth int  // of what is being written as JSON, or revived
	typed     bool // what typed arrays have in common is limited
	uses      int
	idleSince time.Time
	exceeded  string      // the limit of a match for which it was interrupted
	halt      atomic.Bool // it was interrupted
	data      []byte      // of a program that is tried; see Program.Data
	abandoned bool        // the top level has left timers or work behind
	dead      bool        // interrupted, overflowed or panicked: must not run again
}

// scriptMemory has the fields of a VM that refer to the runtime, and so to everything that its script has allocated.
type scriptMemory struct {
	rt       *goja.Runtime
	hooks    []goja.Callable // by bit; nil where the entry has none
	values   map[any]any
	original *goja.Object      // goja's own global object
	regex    *goja.Object      // RegExp, once regular expressions are used
	written  *writtenRegex     // nil until there is one that goja does not know as it is written
	curtains []*curtain        // of the objects with guarded built-ins
	held     []*weakRef        // whose targets the running call has seen
	joining  []*goja.Object    // arrays that are being joined
	interned map[string]string // keys of JSON objects
	json     *jsonState        // nil until JSON is parsed or written
	causes   []cause           // Go errors that this call has seen as objects
	rejected []*goja.Promise   // rejected without a handler, in this call
	context  *asyncContext     // nil until a script sets one
	args     [4]goja.Value
}

// Runtime returns the goja runtime. While a script is running, its RunString and
// RunScript panic as eval does: scripts compile nothing from strings. Host code
// that needs a piece of JavaScript compiles it once per process with
// goja.Compile, and calls RunProgram.
func (vm *VM) Runtime() *goja.Runtime { return vm.rt }

// Limits returns the limits of the VM's pool, with defaults filled in.
func (vm *VM) Limits() Limits { return vm.limits }

// Member reports whether the hook with that number was found under one of the
// names of Options.Members, and may thus have other parameters.
func (vm *VM) Member(hook int) bool { return vm.member&(1<<hook) != 0 }

// Logger returns where the console of this VM goes.
func (vm *VM) Logger() *zap.Logger { return vm.log }

// Scope returns what the running call was given in Start; nil while the top
// level runs, after the call has ended, and while code of an earlier call runs
// because this one has settled a promise that the earlier one waits for.
func (vm *VM) Scope() any {
	if vm.foreign {
		return nil
	}
	return vm.scope
}

// Call returns the number of the running call on this VM, from 1, or 0 where
// Scope returns nil because no call is running. A host object that remembers
// the number of the call that made it can tell that this call has ended.
func (vm *VM) Call() uint64 {
	if !vm.active || vm.foreign {
		return 0
	}
	return vm.call
}

// Context returns the context of the running call. It ends with the call, when
// the time limit has passed and when the caller's context ends. Outside of a
// call it is a context that has ended.
func (vm *VM) Context() context.Context {
	if !vm.active {
		return ended
	}
	if vm.own == nil {
		ctx, cancel := context.WithCancelCause(vm.ctx)
		vm.own, vm.cancel = ctx, cancel
		vm.deadline = time.AfterFunc(vm.limits.Timeout, func() { cancel(context.DeadlineExceeded) })
	}
	return vm.own
}

// ContextValue returns a value of the running call's context, or nil. It is cheaper than [VM.Context].
func (vm *VM) ContextValue(key any) any {
	if !vm.active {
		return nil
	}
	return vm.ctx.Value(key)
}

// Progress restarts the time limit of a call that has sent a part of its response. The CPU limit restarts when the
// script next yields, or at once if it already has, as the source of a stream does after each chunk.
func (vm *VM) Progress(yielded bool) {
	if vm.deadline != nil {
		vm.deadline.Reset(vm.limits.Timeout)
	}
	if !vm.slot.entered() {
		return
	}
	vm.slot.leave()
	vm.slot.seen.at = 0
	if vm.streaming = !yielded; yielded {
		vm.slot.enter()
	} else {
		vm.slot.resume()
	}
}

// ended is a context that is done.
var ended = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// Value returns the value stored under key on this VM, made on first use. Host
// packages keep prototypes, method objects and interned keys in it; keys
// should be of a type of their own, as with context.WithValue.
func (vm *VM) Value(key any, make func(*VM) any) any {
	if v, ok := vm.values[key]; ok {
		return v
	}
	v := make(vm)
	if vm.values == nil {
		vm.values = map[any]any{}
	}
	vm.values[key] = v
	return v
}

// Func returns a native function. Each costs 0.75 KiB, so it should be made
// once per VM and on demand; see Value.
func (vm *VM) Func(name string, arity int, fn func(goja.FunctionCall) goja.Value) *goja.Object {
	f := vm.rt.ToValue(fn).(*goja.Object)
	_ = f.DefineDataProperty("name", vm.rt.ToValue(name), goja.FLAG_FALSE, goja.FLAG_TRUE, goja.FLAG_FALSE)
	if arity > 0 {
		_ = f.DefineDataProperty("length", vm.rt.ToValue(arity), goja.FLAG_FALSE, goja.FLAG_TRUE, goja.FLAG_FALSE)
	}
	return f
}

// HostExport returns what a script would import from a host module under that name, or undefined.
func (vm *VM) HostExport(module, name string) goja.Value {
	if vm.engine.modules[module] == nil {
		return goja.Undefined()
	}
	return vm.hostExport(goja.FunctionCall{Arguments: []goja.Value{vm.rt.ToValue(module), vm.rt.ToValue(name)}})
}
