package js

import (
	"fmt"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

const (
	// maxStringLength is the maximum length, in UTF-16 code units, of a string that one call of a built-in produces. It
	// also limits the input of built-ins that expand a string.
	maxStringLength = 16 << 20
	// maxNormalizedLength is the maximum length of a string to normalize. Unicode normalization takes a microsecond per
	// character.
	maxNormalizedLength = 1 << 20
	// maxArrayLength is the maximum number of elements that one call of a built-in may process. watchSlot.arrayLimit
	// raises it for large bodies.
	maxArrayLength = 5_000_000
)

// RangeError is an error that Throw turns into a JavaScript RangeError.
type RangeError struct{ Message string }

// Error returns the message.
func (e *RangeError) Error() string { return e.Message }

func tooLong(what string, n int) error {
	return &RangeError{fmt.Sprintf("%s: result is longer than %d", what, n)}
}

// addCheckToMethod wraps the named method of o so that the check function runs first. The check function may throw or
// modify the arguments.
func (vm *VM) addCheckToMethod(o *goja.Object, name string, check func(name string, call *goja.FunctionCall)) error {
	fn := o.Get(name).(*goja.Object)
	return vm.defineChecked(o, name, int(fn.Get("length").ToInteger()), jsval.NativeFunc(fn), check)
}

// defineChecked defines a method on o that runs the check function and then the original implementation.
func (vm *VM) defineChecked(
	o *goja.Object,
	name string,
	arity int,
	original func(goja.FunctionCall) goja.Value,
	check func(name string, call *goja.FunctionCall),
) error {
	return vm.defineMethod(o, name, arity, func(call goja.FunctionCall) goja.Value {
		check(name, &call)
		return original(call)
	})
}

// limitRecursion is like [VM.addCheckToMethod], but also limits recursion through the method. goja's own stack limit
// counts only JavaScript frames. All wrapped methods share one depth counter, so indirect recursion is covered too.
// check may be nil.
func (vm *VM) limitRecursion(o *goja.Object, name string, check func(name string, call *goja.FunctionCall)) error {
	fn := o.Get(name).(*goja.Object)
	original := jsval.NativeFunc(fn)
	return vm.defineMethod(o, name, int(fn.Get("length").ToInteger()), func(call goja.FunctionCall) goja.Value {
		if check != nil {
			check(name, &call)
		}

		if vm.nativeDepth >= vm.limits.Stack {
			vm.Throw(&RangeError{name + ": calls are nested too deeply"})
		}
		vm.nativeDepth++
		defer func() { vm.nativeDepth-- }()
		return original(call)
	})
}

// toString implements ToString of ECMA-262. It throws for a symbol.
func (vm *VM) toString(v goja.Value) goja.String {
	v = v.ToString()
	if _, ok := v.(*goja.Symbol); ok {
		vm.ThrowType("Cannot convert a Symbol value to a string")
	}
	return jsval.Text(vm.rt, v)
}

// thisString returns the receiver of a String.prototype method as a string.
func (vm *VM) thisString(method string, call goja.FunctionCall) goja.String {
	if call.This == nil || goja.IsUndefined(call.This) || goja.IsNull(call.This) {
		vm.ThrowType("String.prototype.%s called on null or undefined", method)
	}
	return vm.toString(call.This)
}

// checkLengthProperty throws if the length property of v is too large.
func (vm *VM) checkLengthProperty(what string, v goja.Value) {
	if obj, ok := v.(*goja.Object); ok {
		vm.checkElementCount(what, jsval.OrUndefined(obj.Get("length")).ToFloat())
	}
}

// checkElementCount throws if n elements are too many for one call of a built-in.
func (vm *VM) checkElementCount(what string, n float64) {
	if limit := vm.watchdogSlot.arrayLimit(); n > float64(limit) {
		vm.Throw(&RangeError{fmt.Sprintf("%s: more than %d elements", what, limit)})
	}
}

// defineMethod defines a method with the property attributes of a built-in.
func (vm *VM) defineMethod(o *goja.Object, name string, arity int, fn func(goja.FunctionCall) goja.Value) error {
	return o.DefineDataProperty(name, vm.NewFunction(name, arity, fn), goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_FALSE)
}
