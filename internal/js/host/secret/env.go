package secret

import (
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// Prototype returns a prototype that has the secrets of the running call's namespace as properties, whenever visible
// reports true. Each access reads the current value. They are not enumerable, so logging, serializing or spreading an
// object that inherits them shows none.
func Prototype(vm *js.VM, visible func() bool) *goja.Object {
	return vm.Runtime().NewDynamicObject(&properties{vm: vm, visible: visible})
}

type properties struct {
	native.Opaque
	vm      *js.VM
	visible func() bool
}

// Get implements [goja.DynamicObject]. It throws if the secret cannot be decrypted.
func (p *properties) Get(name string) goja.Value {
	if native.IsObjectMember(name) || !p.visible() {
		return nil
	}
	get, ok := goja.AssertFunction(p.vm.HostExport(moduleName, "getSecret"))
	if !ok {
		return nil
	}
	if v := native.Invoke(get, goja.Undefined(), p.vm.Runtime().ToValue(name)); !goja.IsNull(v) {
		return v
	}
	return nil
}

// Has implements [goja.DynamicObject].
func (p *properties) Has(name string) bool { return p.Get(name) != nil }
