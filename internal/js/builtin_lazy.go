package js

import (
	"errors"
	"slices"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// lazyBuiltins defers the installation of limits on an object's built-in methods. The methods are removed from the
// object and held here until a script first accesses them. A lazyBuiltins is inserted as the object's prototype, but is
// hidden from reflection; see [VM.reveal].
type lazyBuiltins struct {
	vm          *VM
	owner, self *goja.Object
	hidden      []hiddenMethod
}

type hiddenMethod struct {
	*builtinLimit
	original func(goja.FunctionCall) goja.Value // nil if goja does not implement the method
	arity    int
}

// hide removes the listed built-ins from o until they are first accessed.
func (vm *VM) hide(o *goja.Object, list []builtinLimit) error {
	c := &lazyBuiltins{vm: vm, owner: o, hidden: make([]hiddenMethod, len(list))}
	for i := range list {
		g := &list[i]
		c.hidden[i].builtinLimit = g
		if fn, ok := o.Get(g.name).(*goja.Object); ok {
			c.hidden[i].original, c.hidden[i].arity = jsval.Native(fn), int(fn.Get("length").ToInteger())
			if err := o.Delete(g.name); err != nil {
				return err
			}
		}
	}
	c.self = vm.rt.NewDynamicObject(c)
	vm.lazyBuiltins = append(vm.lazyBuiltins, c)
	return errors.Join(c.self.SetPrototype(o.Prototype()), o.SetPrototype(c.self))
}

// Get moves the named built-in back to its object, with its limit installed. Get also checks for an interrupt. goja
// calls it for every missing array element, so this check makes loops over sparse arrays interruptible.
func (c *lazyBuiltins) Get(name string) goja.Value {
	c.vm.checkpoint()
	i := c.index(name)
	if i < 0 {
		return nil
	}
	m := c.hidden[i]
	c.hidden = slices.Delete(c.hidden, i, i+1)
	if (m.original != nil && c.vm.method(c.owner, name, m.arity, m.original) != nil) ||
		m.install(c.vm, c.owner, name) != nil {
		return nil
	}
	return c.owner.Get(name)
}

func (c *lazyBuiltins) Has(name string) bool {
	c.vm.checkpoint()
	return c.index(name) >= 0
}

func (c *lazyBuiltins) index(name string) int {
	return slices.IndexFunc(c.hidden, func(m hiddenMethod) bool { return m.name == name })
}

func (c *lazyBuiltins) Set(string, goja.Value) bool { return false }
func (c *lazyBuiltins) Delete(string) bool          { return true }
func (c *lazyBuiltins) Keys() []string              { return nil }

// reveal defines the built-in methods or globals of v that are normally added on first access, so that functions such
// as Object.hasOwn see them as own properties. If key is a string, only that property is defined. Otherwise all are
// defined, except on the global object, which is left unchanged.
func (vm *VM) reveal(v, key goja.Value) {
	obj, ok := v.(*goja.Object)
	if !ok {
		return
	}
	if obj == vm.rt.GlobalObject() {
		if name, ok := key.(goja.String); ok && vm.isGlobal(name.String()) {
			obj.Get(name.String())
		}
		return
	}
	for _, c := range vm.lazyBuiltins {
		if c.owner != obj {
			continue
		}
		name, one := key.(goja.String)
		for _, m := range slices.Clone(c.hidden) {
			if !one || name.String() == m.name {
				obj.Get(m.name) // calling c.Get directly would overwrite a value that the script has assigned
			}
		}
	}
}

// revealOne runs before a built-in that takes an object and a key, such as Object.hasOwn. It calls reveal so that the
// built-in sees that property. revealAll reveals every property, for built-ins such as Object.getOwnPropertyNames.
func (vm *VM) revealOne(_ string, call *goja.FunctionCall) {
	vm.reveal(call.Argument(0), call.Argument(1))
}

func (vm *VM) revealAll(name string, call *goja.FunctionCall) {
	vm.checkText(name, call)
	vm.reveal(call.Argument(0), nil)
}

// revealOwn wraps Object.prototype.hasOwnProperty to call reveal. It avoids VM.limit, whose wrapper allocates, because
// scripts call hasOwnProperty very often.
func (vm *VM) revealOwn(proto *goja.Object) error {
	original := jsval.Native(proto.Get("hasOwnProperty"))
	return vm.method(proto, "hasOwnProperty", 1, func(call goja.FunctionCall) goja.Value {
		vm.reveal(call.This, call.Argument(0))
		return original(call)
	})
}

// skipLazyBuiltins wraps getPrototypeOf so that scripts never see the lazyBuiltins objects that [VM.hide] inserts into
// prototype chains.
func (vm *VM) skipLazyBuiltins(o *goja.Object, name string) error {
	original := jsval.Native(o.Get(name))
	return vm.method(o, name, 1, func(call goja.FunctionCall) goja.Value {
		proto := original(call)
		if obj, ok := proto.(*goja.Object); ok {
			for _, c := range vm.lazyBuiltins {
				if c.self == obj {
					return obj.Prototype()
				}
			}
		}
		return proto
	})
}
