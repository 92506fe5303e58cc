package fetch

import (
	"context"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// serviceNameSymbol is the hidden property in which the result of service(name) has that name.
var serviceNameSymbol = goja.NewSymbol("service") //nolint:gochecknoglobals // symbols are compared by identity

// ServiceName returns the name if v is a result of service(name), or else "".
func ServiceName(v goja.Value) string {
	if obj, ok := v.(*goja.Object); ok {
		if name := obj.GetSymbol(serviceNameSymbol); name != nil {
			return name.String()
		}
	}
	return ""
}

// IsRequest reports whether v is a Request.
func IsRequest(v goja.Value) bool {
	_, ok := native.Data[*Request](v)
	return ok
}

// PermitOf is called when a script makes a call. It returns nil, unless the running hook is restricted. Then the call
// must wait for the result, on any goroutine, and fail with its error.
func PermitOf(vm *js.VM) func(context.Context) error {
	type restrictedScope interface {
		Permit() func(context.Context) error
	}
	if hook, ok := vm.Scope().(restrictedScope); ok {
		return hook.Permit()
	}
	return nil
}
