package fetch

import (
	"context"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// serviceNameSymbol is the hidden property in which the object that service(name) returns stores that name.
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
	_, ok := native.GoData[*Request](v)
	return ok
}

// RestrictedScope is the scope of a hook whose outgoing calls may need permission; see [PermitOf]. Package hook
// implements it. Other scopes are not restricted.
type RestrictedScope interface {
	Permit() func(context.Context) error
}

// PermitOf returns nil unless the running hook is restricted in its outgoing calls. Otherwise it returns a function
// that must be called, on any goroutine, before each outgoing call. That function may block, and if it returns an
// error, the outgoing call must fail with that error.
func PermitOf(vm *js.VM) func(context.Context) error {
	if hook, ok := vm.Scope().(RestrictedScope); ok {
		return hook.Permit()
	}
	return nil
}
