// Package util implements the module "dgate/util": small helpers for the objects that hooks receive. The helpers use
// only APIs that scripts can also call.
package util

import (
	"strings"
	"unicode/utf8"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// Module returns the module "dgate/util".
func Module() js.Module {
	return js.Module{Name: "dgate/util", Exports: []js.Export{
		{Name: "readWriteBody", New: func(vm *js.VM) goja.Value { return script.Object(vm) }},
	}}
}

// source implements readWriteBody(message, change), where message is ctx.upstream() or ctx.request(). The function
// passes the body as a string to the change callback, and replaces the body with the result. It returns a promise of
// the new body.
const source = `(function (text, check, refuseLoss) {
	return async function readWriteBody(message, change) {
		check(message, change);
		const original = await message.readBody();
		const changed = await change(text(original));
		refuseLoss(original, changed);
		message.writeBody(changed);
		return changed;
	};
})`

var script = native.NewScript("dgate/util", source, func(vm *js.VM) []goja.Value {
	text := vm.NewFunction("text", 1, func(call goja.FunctionCall) goja.Value {
		data, _ := vm.BytesOf(call.Argument(0))
		return vm.Runtime().ToValue(strings.ToValidUTF8(string(data), "\ufffd"))
	})
	check := vm.NewFunction("check", 2, func(call goja.FunctionCall) goja.Value {
		message, ok := call.Argument(0).(*goja.Object)
		if !ok || message.Get("readBody") == nil || message.Get("writeBody") == nil {
			vm.ThrowType(
				"readWriteBody: expected ctx.upstream() or ctx.request(), got %s", native.TypeName(call.Argument(0)),
			)
		}
		native.RequireFunction(vm, "readWriteBody", call.Argument(1))
		return goja.Undefined()
	})
	refuseLoss := vm.NewFunction("refuseLoss", 2, func(call goja.FunctionCall) goja.Value {
		if original, _ := vm.BytesOf(call.Argument(0)); utf8.Valid(original) {
			return goja.Undefined()
		}
		if changed, _ := vm.BytesOf(call.Argument(1)); native.HasReplacementCharacter(changed) {
			vm.Throw(native.ErrLossyEdit)
		}
		return goja.Undefined()
	})
	return []goja.Value{text, check, refuseLoss}
})
