// Package secret implements the module "dgate/secret", which lets modules read the secrets of their namespace. It
// neither writes nor caches secrets.
//
// secret.go has getSecret. reads.go has the pool discard a VM after a secret that it has read changes, so that no
// module variable keeps the old value.
package secret

import (
	"context"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// Source provides secrets.
type Source interface {
	// Secret returns the plaintext of a secret, or false if it does not exist. It reads this node's local state without
	// waiting for other nodes. The error never contains the secret.
	Secret(ctx context.Context, namespace, name string) (value string, ok bool, err error)
	// SecretGeneration returns a positive number that grows whenever a secret may have changed. It must be cheap.
	SecretGeneration(ctx context.Context) (uint64, error)
}

// Observer is called for each secret that a script reads.
type Observer func(vm *js.VM, namespace, name string, exists bool)

const moduleName = "dgate/secret"

// Module returns the module "dgate/secret". If src is nil, getSecret returns null for every name. observe may be nil.
func Module(src Source, observe Observer) js.Module {
	get := func(vm *js.VM, call goja.FunctionCall) goja.Value {
		return getSecret(vm, src, observe, call.Argument(0))
	}
	return js.Module{
		Name:      moduleName,
		Exports:   []js.Export{native.Function("getSecret", 1, get)},
		HasSecret: func(vm *js.VM, name string) bool { return exists(vm, src, name) },
	}
}

// exists reports whether the running script's namespace has a readable secret. It records the read, so that the VM is
// discarded when the secret is created.
func exists(vm *js.VM, src Source, name string) (found bool) {
	if scope, ok := vm.Scope().(native.NamespacedScope); ok && src != nil && scope.Namespace() != "" {
		id := secretID{scope.Namespace(), name}
		ctx := vm.Context()
		reads := readRecordOf(vm, src)
		vm.RunBlocking(func() { _, found, _ = reads.readAndRecord(ctx, id) })
	}
	return found
}

// getSecret implements getSecret(name), which returns the secret or null. It records the read, so that the VM is
// discarded when the secret changes. src and observe may be nil.
func getSecret(vm *js.VM, src Source, observe Observer, name goja.Value) goja.Value {
	if !goja.IsString(name) {
		vm.ThrowType("getSecret: expected the name of a secret, a string, got %s", native.TypeName(name))
	}

	namespace := native.RequireNamespace(vm, "getSecret")
	ctx := vm.Context()
	if src == nil {
		return goja.Null()
	}

	var value string
	var found bool
	var err error
	reads := readRecordOf(vm, src)
	id := secretID{namespace, name.String()}
	vm.RunBlocking(func() { value, found, err = reads.readAndRecord(ctx, id) })
	if observe != nil {
		observe(vm, namespace, id.name, found)
	}

	switch {
	case err != nil:
		vm.Throw(native.WithErrorCode(err))
	case !found:
		return goja.Null()
	}
	return vm.Runtime().ToValue(value)
}

// Prototype returns a prototype object that exposes the secrets of the running script's namespace as properties. The
// properties exist only while visible returns true, and each access reads the current value. They are not enumerable,
// so logging, serializing or spreading an object does not reveal inherited secrets.
func Prototype(vm *js.VM, visible func() bool) *goja.Object {
	return vm.Runtime().NewDynamicObject(&properties{vm: vm, visible: visible})
}

// properties is the object that [Prototype] returns.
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
