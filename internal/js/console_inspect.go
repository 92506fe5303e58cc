package js

import (
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/inspect"
)

// Inspect formats a value for display; see [inspect.Value].
func (vm *VM) Inspect(v goja.Value) string { return inspect.Value(inspectHost{vm}, v) }

// InspectDepth is like Inspect with the given depth, capped at 100.
func (vm *VM) InspectDepth(v goja.Value, depth int) string {
	return inspect.ValueToDepth(inspectHost{vm}, v, depth)
}

// Format formats values as console.log does; see [inspect.Format]. The result is truncated to 16 KiB.
func (vm *VM) Format(args []goja.Value) string { return vm.FormatUpTo(args, inspect.MaxLine) }

// FormatUpTo is like Format, but truncates to limit bytes.
func (vm *VM) FormatUpTo(args []goja.Value, limit int) string {
	return inspect.Format(inspectHost{vm}, args, limit)
}

// inspectHost implements [inspect.VM]. It holds only a pointer, so converting it to the interface does not allocate.
type inspectHost struct{ *VM }

func (h inspectHost) Builtin(name string) *goja.Object { return h.realm.Original(name) }

func (inspectHost) InstanceData(obj *goja.Object) goja.DynamicObject { return InstanceData(obj) }

func (inspectHost) CleanStack(stack string) string { return cleanStack(stack) }
