package builtin

import (
	"errors"
	"slices"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// lazyBuiltins defers the installation of limits on an object's built-in methods. The methods are removed from the
// object and held here until a script first accesses them. A lazyBuiltins is inserted as the object's prototype, but is
// hidden from reflection; see [Realm.defineLazyProperties].
type lazyBuiltins struct {
	realm  *Realm
	owner  *goja.Object // the object whose methods are held
	self   *goja.Object // the JavaScript object that stands for this lazyBuiltins
	hidden []hiddenMethod
}

// hiddenMethod is a built-in that has been removed from its object until its first use.
type hiddenMethod struct {
	*builtinLimit
	original func(goja.FunctionCall) goja.Value // nil if goja does not implement the method
	arity    int
}

// installLimitsLazily removes the listed built-ins from o until they are first accessed.
func (r *Realm) installLimitsLazily(o *goja.Object, list []builtinLimit) error {
	lazy := &lazyBuiltins{realm: r, owner: o, hidden: make([]hiddenMethod, len(list))}
	for i := range list {
		limit := &list[i]
		lazy.hidden[i].builtinLimit = limit
		if fn, ok := o.Get(limit.name).(*goja.Object); ok {
			lazy.hidden[i].original = jsval.NativeFunc(fn)
			lazy.hidden[i].arity = int(fn.Get("length").ToInteger())
			if err := o.Delete(limit.name); err != nil {
				return err
			}
		}
	}

	lazy.self = r.rt.NewDynamicObject(lazy)
	r.lazyBuiltins = append(r.lazyBuiltins, lazy)
	return errors.Join(lazy.self.SetPrototype(o.Prototype()), o.SetPrototype(lazy.self))
}

// Get moves the named built-in back to its object, with its limit installed. Get also checks for an interrupt. goja
// calls it for every missing array element, so this check makes loops over sparse arrays interruptible.
func (l *lazyBuiltins) Get(name string) goja.Value {
	l.realm.stopIfInterrupted()
	i := l.index(name)
	if i < 0 { // not one of the hidden methods
		return nil
	}

	m := l.hidden[i]
	l.hidden = slices.Delete(l.hidden, i, i+1)

	if m.original != nil {
		if err := l.realm.defineMethod(l.owner, name, m.arity, m.original); err != nil {
			return nil
		}
	}
	if err := m.install(l.realm, l.owner, name); err != nil {
		return nil
	}
	return l.owner.Get(name)
}

func (l *lazyBuiltins) Has(name string) bool {
	l.realm.stopIfInterrupted()
	return l.index(name) >= 0
}

func (l *lazyBuiltins) index(name string) int {
	if name != "" && '0' <= name[0] && name[0] <= '9' { // goja asks for the index of each element that is appended
		return -1
	}
	return slices.IndexFunc(l.hidden, func(m hiddenMethod) bool { return m.name == name })
}

func (l *lazyBuiltins) Set(string, goja.Value) bool { return false }
func (l *lazyBuiltins) Delete(string) bool          { return true }
func (l *lazyBuiltins) Keys() []string              { return nil }

// defineLazyProperties defines the built-in methods or globals of v that are normally added on first access, so that
// functions such as Object.hasOwn see them as own properties. If key is a string, only that property is defined.
// Otherwise all are defined, except on the global object, which is left unchanged.
func (r *Realm) defineLazyProperties(v, key goja.Value) {
	obj, ok := v.(*goja.Object)
	if !ok {
		return
	}

	if obj == r.rt.GlobalObject() {
		if name, ok := key.(goja.String); ok && r.host.IsGlobal(name.String()) {
			obj.Get(name.String()) // the first read defines the global
		}
		return
	}

	// Reading a hidden method defines it.
	for _, lazy := range r.lazyBuiltins {
		if lazy.owner != obj {
			continue
		}

		name, isSingleKey := key.(goja.String)
		for _, m := range slices.Clone(lazy.hidden) {
			if !isSingleKey || name.String() == m.name {
				obj.Get(m.name) // calling lazy.Get directly would overwrite a value that the script has assigned
			}
		}
	}
}

// revealOne runs before a built-in that takes an object and a key, such as Object.hasOwn. It defines that property if
// it is lazy, so that the built-in sees it.
func (r *Realm) revealOne(_ string, call *goja.FunctionCall) {
	r.defineLazyProperties(call.Argument(0), call.Argument(1))
}

// revealAll is like revealOne, but defines every lazy property, for built-ins such as Object.getOwnPropertyNames.
func (r *Realm) revealAll(name string, call *goja.FunctionCall) {
	r.checkStringArguments(name, call)
	r.defineLazyProperties(call.Argument(0), nil)
}

// wrapHasOwnProperty makes Object.prototype.hasOwnProperty see lazy properties. It avoids Realm.addCheckToMethod, whose
// wrapper allocates, because scripts call hasOwnProperty very often.
func (r *Realm) wrapHasOwnProperty(proto *goja.Object) error {
	original := jsval.NativeFunc(proto.Get("hasOwnProperty"))
	return r.defineMethod(proto, "hasOwnProperty", 1, func(call goja.FunctionCall) goja.Value {
		r.defineLazyProperties(call.This, call.Argument(0))
		return original(call)
	})
}

// skipLazyBuiltins wraps getPrototypeOf so that scripts never see the lazyBuiltins objects that
// [Realm.installLimitsLazily] inserts into prototype chains.
func (r *Realm) skipLazyBuiltins(o *goja.Object, name string) error {
	original := jsval.NativeFunc(o.Get(name))
	return r.defineMethod(o, name, 1, func(call goja.FunctionCall) goja.Value {
		proto := original(call)
		if obj, ok := proto.(*goja.Object); ok {
			for _, lazy := range r.lazyBuiltins {
				if lazy.self == obj {
					return obj.Prototype()
				}
			}
		}
		return proto
	})
}
