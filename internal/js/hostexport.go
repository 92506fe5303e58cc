package js

import "github.com/dop251/goja"

// HostExport returns what a script would import from a host module under that name, or undefined.
func (vm *VM) HostExport(module, name string) goja.Value {
	if vm.engine.modules[module] == nil {
		return goja.Undefined()
	}
	return vm.hostExport(goja.FunctionCall{Arguments: []goja.Value{vm.rt.ToValue(module), vm.rt.ToValue(name)}})
}
