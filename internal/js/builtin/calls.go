package builtin

import (
	"fmt"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// maxArguments is the maximum length of an argument list that is passed as an array.
const maxArguments = 1_000_000

// arrayMethods lists the array methods that loop up to the receiver's length property. On an array-like object, this
// loop cannot be interrupted, so the length must be checked first. Real arrays need no check: a huge array is sparse,
// and reading a missing element checks for an interrupt (see lazyBuiltins.Get).
var arrayMethods = map[string]bool{
	"concat": true, "copyWithin": true, "every": true, "fill": true, "filter": true, "find": true, "findIndex": true,
	"findLast": true, "findLastIndex": true, "flatMap": true, "forEach": true, "includes": true, "indexOf": true,
	"lastIndexOf": true, "map": true, "reduce": true, "reduceRight": true, "reverse": true, "shift": true,
	"slice": true, "some": true, "splice": true, "toLocaleString": true, "unshift": true,
	"entries": true, "keys": true, "values": true,
}

// checkCall checks the receiver that Function.prototype.call, apply or bind passes to a function.
func (r *Realm) checkCall(_ string, call *goja.FunctionCall) {
	r.checkReceiver(call.This, call.Argument(0))
}

// checkApply is like checkCall, but also checks the argument list.
func (r *Realm) checkApply(name string, call *goja.FunctionCall) {
	r.checkCall(name, call)
	r.checkArguments(call.Argument(1))
}

// newReflect creates Reflect, with the same checks as its counterparts on Function.prototype and Object. Reflect is an
// ordinary built-in object, so adding them cannot fail.
func newReflect(r *Realm) goja.Value {
	obj := r.Original("Reflect")
	_ = r.limitRecursion(obj, "apply", func(_ string, call *goja.FunctionCall) {
		r.checkReceiver(call.Argument(0), call.Argument(1))
		r.checkArguments(call.Argument(2))
	})
	_ = r.addCheckToMethod(obj, "setPrototypeOf", func(_ string, call *goja.FunctionCall) {
		r.checkPrototype(call.Argument(0), call.Argument(1))
	})
	_ = r.addCheckToMethod(obj, "ownKeys", r.revealAll)
	_ = r.addCheckToMethod(obj, "getOwnPropertyDescriptor", r.revealOne)
	_ = r.skipLazyBuiltins(obj, "getPrototypeOf")
	_ = r.addCheckToMethod(
		obj,
		"construct",
		func(_ string, call *goja.FunctionCall) { r.checkArguments(call.Argument(1)) },
	)
	return obj
}

// checkArguments throws if an argument list is too long.
func (r *Realm) checkArguments(list goja.Value) {
	if obj, ok := list.(*goja.Object); ok {
		if n := obj.Get("length"); n != nil && n.ToFloat() > maxArguments {
			r.host.Throw(&RangeError{fmt.Sprintf("more than %d arguments", maxArguments)})
		}
	}
}

// checkReceiver throws if fn is an array method and its receiver is a non-array object with too large a length.
func (r *Realm) checkReceiver(fn, this goja.Value) {
	obj, ok := this.(*goja.Object)
	if !ok || obj.ClassName() == "Array" {
		return
	}

	if f, ok := fn.(*goja.Object); ok {
		if name := f.Get("name"); name != nil && arrayMethods[name.String()] {
			r.CheckLengthProperty(name.String(), obj)
		}
	}
}

// newProxy returns the global Proxy, after it has installed the check for prototype cycles that proxies make necessary.
func newProxy(r *Realm) goja.Value {
	if err := r.RejectProxyPrototypeCycles(); err != nil {
		panic(err) // only possible with an incompatible version of goja
	}
	return r.Original("Proxy")
}

// RejectProxyPrototypeCycles makes assignments to __proto__ reject prototype cycles that pass through a proxy; see
// checkPrototype.
func (r *Realm) RejectProxyPrototypeCycles() error {
	object := r.Original("Object")
	proto := object.Get("prototype").(*goja.Object)
	describe := jsval.NativeFunc(object.Get("getOwnPropertyDescriptor"))
	accessor := describe(goja.FunctionCall{Arguments: []goja.Value{proto, r.rt.ToValue("__proto__")}}).(*goja.Object)

	checkSetter := func(_ string, call *goja.FunctionCall) { r.checkPrototype(call.This, call.Argument(0)) }
	if err := r.addCheckToMethod(accessor, "set", checkSetter); err != nil {
		return err
	}

	const configurable, enumerable = goja.FLAG_TRUE, goja.FLAG_FALSE
	return proto.DefineAccessorProperty("__proto__", accessor.Get("get"), accessor.Get("set"), configurable, enumerable)
}

// checkPrototype throws if making proto the prototype of v would create a cycle through the target or handler of a
// proxy. A property lookup would then recurse forever without running any JavaScript. goja itself rejects only cycles
// that contain no proxy.
func (r *Realm) checkPrototype(v, proto goja.Value) {
	firstProxy := firstProxyInChain(proto)
	target := objectBehindProxies(v)

	// Visit every object that a lookup through firstProxy can reach. Reaching target means a cycle.
	seen := map[*goja.Object]bool{}
	queue := []*goja.Object{firstProxy}
	for len(queue) > 0 {
		obj := queue[0]
		queue = queue[1:]
		r.stopIfInterrupted()
		if obj == nil || seen[obj] {
			continue
		}
		seen[obj] = true

		if obj == target {
			r.host.ThrowType("cyclic prototype: the target or handler of a proxy cannot inherit from that proxy")
		}
		if p, ok := jsval.ProxyOf(obj); ok {
			queue = append(queue, p.Target(), p.Handler())
		} else {
			queue = append(queue, obj.Prototype())
		}
	}
}

// firstProxyInChain returns the first proxy among v and its prototypes, or nil.
func firstProxyInChain(v goja.Value) *goja.Object {
	obj, _ := v.(*goja.Object)
	for obj != nil && obj.ExportType() != jsval.ProxyType {
		obj = obj.Prototype()
	}
	return obj
}

// objectBehindProxies follows the targets of proxies from v to an ordinary object. It returns nil if there is none.
func objectBehindProxies(v goja.Value) *goja.Object {
	obj, _ := v.(*goja.Object)
	for obj != nil && obj.ExportType() == jsval.ProxyType {
		p, _ := jsval.ProxyOf(obj)
		obj = p.Target()
	}
	return obj
}
