package builtin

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
	// MaxArrayLength is the maximum number of elements that one call of a built-in may process. [Host.ArrayLimit]
	// raises it for large bodies.
	MaxArrayLength = 5_000_000
)

// RangeError is an error that [Host.Throw] turns into a JavaScript RangeError.
type RangeError struct{ Message string }

// Error returns the message.
func (e *RangeError) Error() string { return e.Message }

// TooLong returns the error for a result of the function what that is longer than n.
func TooLong(what string, n int) error {
	return &RangeError{fmt.Sprintf("%s: result is longer than %d", what, n)}
}

// addCheckToMethod wraps the named method of o so that the check function runs first. The check function may throw or
// modify the arguments.
func (r *Realm) addCheckToMethod(o *goja.Object, name string, check func(name string, call *goja.FunctionCall)) error {
	fn := o.Get(name).(*goja.Object)
	return r.defineChecked(o, name, int(fn.Get("length").ToInteger()), jsval.NativeFunc(fn), check)
}

// defineChecked defines a method on o that runs the check function and then the original implementation.
func (r *Realm) defineChecked(
	o *goja.Object,
	name string,
	arity int,
	original func(goja.FunctionCall) goja.Value,
	check func(name string, call *goja.FunctionCall),
) error {
	return r.defineMethod(o, name, arity, func(call goja.FunctionCall) goja.Value {
		check(name, &call)
		return original(call)
	})
}

// limitRecursion is like [Realm.addCheckToMethod], but also limits recursion through the method. goja's own stack limit
// counts only JavaScript frames. All wrapped methods share one depth counter, so indirect recursion is covered too.
// check may be nil.
func (r *Realm) limitRecursion(o *goja.Object, name string, check func(name string, call *goja.FunctionCall)) error {
	fn := o.Get(name).(*goja.Object)
	original := jsval.NativeFunc(fn)
	return r.defineMethod(o, name, int(fn.Get("length").ToInteger()), func(call goja.FunctionCall) goja.Value {
		if check != nil {
			check(name, &call)
		}

		if r.nativeDepth >= r.stackLimit {
			r.host.Throw(&RangeError{name + ": calls are nested too deeply"})
		}
		r.nativeDepth++
		defer func() { r.nativeDepth-- }()
		return original(call)
	})
}

// ToString implements ToString of ECMA-262. It throws for a symbol.
func (r *Realm) ToString(v goja.Value) goja.String {
	v = v.ToString()
	if _, ok := v.(*goja.Symbol); ok {
		r.host.ThrowType("Cannot convert a Symbol value to a string")
	}
	return jsval.Text(r.rt, v)
}

// thisString returns the receiver of a String.prototype method as a string.
func (r *Realm) thisString(method string, call goja.FunctionCall) goja.String {
	if call.This == nil || goja.IsUndefined(call.This) || goja.IsNull(call.This) {
		r.host.ThrowType("String.prototype.%s called on null or undefined", method)
	}
	return r.ToString(call.This)
}

// CheckLengthProperty throws if the length property of v is too large.
func (r *Realm) CheckLengthProperty(what string, v goja.Value) {
	if obj, ok := v.(*goja.Object); ok {
		r.checkElementCount(what, jsval.OrUndefined(obj.Get("length")).ToFloat())
	}
}

// checkElementCount throws if n elements are too many for one call of a built-in.
func (r *Realm) checkElementCount(what string, n float64) {
	if n <= MaxArrayLength { // the limit is never lower
		return
	}
	if limit := r.host.ArrayLimit(); n > float64(limit) {
		r.host.Throw(&RangeError{fmt.Sprintf("%s: more than %d elements", what, limit)})
	}
}

// newFunction returns a native function of this realm's runtime.
func (r *Realm) newFunction(name string, arity int, fn func(goja.FunctionCall) goja.Value) *goja.Object {
	return jsval.NewFunction(r.rt, name, arity, fn)
}

// defineMethod defines a method with the property attributes of a built-in.
func (r *Realm) defineMethod(o *goja.Object, name string, arity int, fn func(goja.FunctionCall) goja.Value) error {
	return o.DefineDataProperty(name, r.newFunction(name, arity, fn), goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_FALSE)
}
