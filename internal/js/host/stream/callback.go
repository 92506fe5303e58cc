package stream

import (
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// callback is a method of a script's object, such as the pull of a source. A missing one does nothing.
type callback struct {
	vm   *js.VM
	fn   goja.Callable // nil if the method is missing
	this goja.Value
}

// callbackOf returns the named method of object. class is for the error message.
func callbackOf(vm *js.VM, object goja.Value, name, class string) callback {
	v := property(vm, object, name)
	fn, ok := goja.AssertFunction(v)
	if !ok && !native.IsNullish(v) {
		panic(typeError(vm, class+": "+name+" is not a function"))
	}
	return callback{vm: vm, fn: fn, this: object}
}

// call returns the result of the callback, or what it has thrown.
func (c callback) call(args ...goja.Value) (result, err goja.Value) {
	if c.fn == nil {
		return goja.Undefined(), nil
	}

	js.ExpectReactions(c.vm)
	result, err = c.callInBatch(args...)
	js.ExpectReactions(c.vm)
	return result, err
}

// callInBatch is a cheaper call, for a callback that exists. If it resolves a promise that the script is already
// waiting
// for, other chunks may move before the script continues.
func (c callback) callInBatch(args ...goja.Value) (result, err goja.Value) {
	js.FlushOutput(c.vm)

	result, failure := c.fn(c.this, args...)
	if thrown, ok := failure.(*goja.Exception); ok { //nolint:errorlint // an interrupt must never match
		return nil, thrown.Value()
	}
	return native.Rethrow(result, failure), nil
}

// callOrThrow throws what the callback throws.
func (c callback) callOrThrow(args ...goja.Value) goja.Value {
	result, err := c.call(args...)
	throwIf(err)
	return result
}

// attempt is like Promise.try.
func (c callback) attempt(args ...goja.Value) *future {
	result, err := c.call(args...)
	if err != nil {
		return settled(c.vm, err)
	}
	return futureOf(c.vm, result)
}
