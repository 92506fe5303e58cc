package js

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/inspect"
)

// maxFrames is how many lines of a stack are kept.
const maxFrames = 20

// framePC matches the position and bytecode offset at the end of a goja stack frame.
var framePC = regexp.MustCompile(`:(\d+):(\d+)\(\d+\)`)

// framePosition matches a line of a stack trace. It captures the whole position, and then its file, line and column.
var framePosition = regexp.MustCompile(`^\s*at (?:.* \()?(([^()\s]+):(\d+):(\d+))\)?$`)

// thrownError converts a thrown value or rejection reason to an error. The position comes from the value's stack
// property, or else from frames, which may be nil. Reading the value may run JavaScript; if that exceeds a limit, the
// error reports the limit instead.
func (vm *VM) thrownError(v goja.Value, frames []goja.StackFrame, kind Kind) *Error {
	result := &Error{Kind: kind, Value: v}
	if err := vm.runRecovering(func() { vm.describeThrown(result, v) }); err != nil {
		if _, ok := errors.AsType[*goja.Exception](err); !ok { // a limit or a Go panic
			return vm.convertError(err, kind)
		}
		result.Message = "unreadable exception"
	}

	if result.Line == 0 { // the value had no usable stack
		vm.setErrorPosition(result, frames)
	}

	// If v was made from a Go error, keep that error, its kind of limit and its call site.
	if cause := vm.goCauseOf(v); cause != nil {
		result.Err = cause.err
		if limit, ok := errors.AsType[*LimitError](cause.err); ok {
			result.Kind = limit.Kind
		}
		if gaveUp, ok := errors.AsType[*gaveUpError](cause.err); ok {
			result.awaited = ", waiting for " + gaveUp.name
		}
		if expired, ok := errors.AsType[*expiredError](cause.err); ok {
			result.Kind = Timeout
			result.Message = vm.timeoutMessage()
			result.awaited = expired.awaited
		}
		if result.Line == 0 {
			vm.setErrorPosition(result, cause.caller)
		}
	}

	readDetails := func() {
		result.properties = vm.primitiveProperties(v)
		appendCauses(vm, result)
	}
	if err := vm.runRecovering(readDetails); err != nil {
		if _, ok := errors.AsType[*goja.Exception](err); !ok { // a limit or a Go panic
			return vm.convertError(err, kind)
		}
	}
	return result
}

// maxCauseChain is how many causes of an exception are shown. The chain may be a cycle.
const maxCauseChain = 5

// appendCauses adds the chain of the thrown value's cause properties to e.Stack. It may run JavaScript.
func appendCauses(vm *VM, e *Error) {
	v := e.Value
	for range maxCauseChain {
		obj, ok := v.(*goja.Object)
		if !ok || obj.ClassName() != "Error" {
			return
		}
		v = presentProperty(obj, "cause")
		if v == nil {
			return
		}

		var inner Error
		vm.describeThrown(&inner, v)
		if c := vm.goCauseOf(v); c != nil {
			vm.setErrorPosition(&inner, c.caller)
		}
		e.Stack = strings.TrimSpace(e.Stack + "\ncaused by: " + inner.Message + "\n" + inner.Stack)
	}
}

// describeThrown sets the message and stack trace of e from the thrown value v.
func (vm *VM) describeThrown(e *Error, v goja.Value) {
	obj, ok := v.(*goja.Object)
	if !ok || obj.ClassName() != "Error" {
		e.Message = vm.Inspect(v)
		return
	}

	e.Message = inspect.Truncate(obj.String(), inspect.MaxLine)
	if isFrozenArrayError(obj) {
		e.Message = "TypeError: Cannot assign to an element of a frozen array; change a copy, as from slice() or toSorted()"
	}
	if stack, ok := obj.Get("stack").(goja.String); ok {
		vm.parseStack(e, cleanStack(stack.String()))
	}
}

// isFrozenArrayError recognizes the only error that goja throws with an empty message. A script's own new TypeError()
// has no such property. It may run JavaScript.
func isFrozenArrayError(err *goja.Object) bool {
	equals := func(name, want string) bool {
		value, ok := err.Get(name).(goja.String)
		return ok && value.String() == want
	}
	return equals("message", "") && equals("name", "TypeError") && slices.Contains(err.GetOwnPropertyNames(), "message")
}

// cleanStack removes goja's bytecode offsets from a stack trace.
func cleanStack(s string) string { return framePC.ReplaceAllString(s, ":$1:$2") }

// parseStack sets the stack and position of e from a stack trace. The position comes from the first frame that is in a
// module. For a subclass of Error, the trace begins with the super() calls of its constructors. Those frames are
// skipped, so that the position is that of the code that created the error.
func (vm *VM) parseStack(e *Error, stack string) {
	var frames []string
	inSuperCalls := true // whether every frame so far is a super() call
	for line := range strings.Lines(stack) {
		line = strings.TrimSpace(line)
		if !strings.HasPrefix(line, "at ") {
			continue
		}

		if len(frames) < maxFrames {
			frames = append(frames, line)
		}

		if e.Line != 0 && !inSuperCalls { // the position is already known
			continue
		}
		m := framePosition.FindStringSubmatch(line)
		if m == nil {
			continue
		}

		position, file, lineNumber, column := m[1], m[2], m[3], m[4]
		inSuperCalls = inSuperCalls && slices.Contains(vm.prog.SuperCalls, position)
		if _, isModule := vm.prog.Files[file]; isModule {
			e.File = file
			e.Line, _ = strconv.Atoi(lineNumber)
			e.Column, _ = strconv.Atoi(column)
		}
	}

	e.Stack = strings.Join(frames, "\n")
}

// setErrorPosition sets the position of e from the first frame in a module, and its stack trace from all frames. It
// keeps what e already has.
func (vm *VM) setErrorPosition(e *Error, frames []goja.StackFrame) {
	var lines []string
	for i := range frames {
		f := &frames[i]
		pos := f.Position()
		if _, ok := vm.prog.Files[pos.Filename]; ok && e.Line == 0 {
			e.File = pos.Filename
			e.Line = pos.Line
			e.Column = pos.Column
		}

		if len(lines) == maxFrames {
			break
		}
		if pos.Filename == "" {
			lines = append(lines, "at "+f.FuncName()+" (native)")
		} else {
			lines = append(lines, "at "+f.FuncName()+" ("+pos.String()+")")
		}
	}

	if e.Stack == "" {
		e.Stack = strings.Join(lines, "\n")
	}
}

// goCauseOf returns the record of the Go error from which [VM.Error] created v during this call, or nil.
func (vm *VM) goCauseOf(v goja.Value) *goCause {
	if obj, ok := v.(*goja.Object); ok {
		for i := range vm.goCauses {
			if vm.goCauses[i].obj == obj {
				return &vm.goCauses[i]
			}
		}
	}
	return nil
}

// CallSite is the top two stack frames: a native function and its caller.
type CallSite []goja.StackFrame

// CallSite returns where the script has called the running native function.
func (vm *VM) CallSite() CallSite {
	return vm.rt.CaptureCallStack(2, make([]goja.StackFrame, 0, 2))
}

// ErrorAt is [VM.Error] for an asynchronous function, which fails when the script is no longer on the stack. An
// uncaught error is reported at site, which may be nil.
func (vm *VM) ErrorAt(site CallSite, err error) *goja.Object {
	obj := vm.Error(err)
	vm.attachCallSite(obj, site)
	return obj
}

// attachCallSite records where the script called the asynchronous function that has thrown a value, if that is an
// object.
func (vm *VM) attachCallSite(thrown goja.Value, caller CallSite) {
	obj, ok := thrown.(*goja.Object)
	if !ok {
		return
	}

	if vm.goCauseOf(obj) == nil {
		vm.rememberCause(obj, nil) // no Go error, but a record to hold the call site
	}
	if c := vm.goCauseOf(obj); c != nil && c.caller == nil {
		c.caller = caller
	}
}

// goCause pairs a Go error with its JavaScript error object.
type goCause struct {
	obj    *goja.Object
	err    error
	caller CallSite // of an asynchronous failure; may be nil
}

// maxCauses is the maximum length of VM.goCauses. Further error objects in the same call lose the link to their Go
// error.
const maxCauses = 32

// rememberCause records that the JavaScript error obj was created from err, so that the call's error can wrap err if
// the script does not catch obj. The record is dropped when the call ends.
func (vm *VM) rememberCause(obj *goja.Object, err error) {
	if len(vm.goCauses) < maxCauses && vm.inCall {
		vm.goCauses = append(vm.goCauses, goCause{obj: obj, err: err})
	}
}
