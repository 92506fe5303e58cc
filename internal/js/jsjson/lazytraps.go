package jsjson

import (
	"reflect"
	"strconv"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// setTraps installs the proxy traps that forward operations on string keys to lv, an array or object whose entries are
// parsed on demand. Operations on symbol keys and on the prototype go directly to the proxy's target. Some traps first
// materialize lv: they parse all its entries into that target.
func (lv *lazyValue) setTraps() {
	lv.traps = goja.ProxyTrapConfig{
		Get:                      lv.get,
		Has:                      lv.has,
		Set:                      lv.set,
		DeleteProperty:           lv.remove,
		GetOwnPropertyDescriptor: lv.describe,
		DefineProperty:           lv.define,
		OwnKeys: func(target *goja.Object) *goja.Object {
			lv.materialize()
			return lv.codec.reflector().ownKeys.Call(target).ToObject(lv.codec.rt)
		},
		PreventExtensions: func(target *goja.Object) bool {
			lv.materialize()
			return lv.codec.reflector().preventExtensions.Call(target).ToBoolean()
		},
		// goja never calls Apply, because the target is not a function. lazyOf calls it to get lv from the proxy.
		Apply: func(*goja.Object, goja.Value, []goja.Value) goja.Value {
			lv.codec.trapResult = lv
			return nil
		},
	}
	if !lv.isArray {
		return
	}

	// The index traps are an optimization: they avoid converting the index to a string and back.
	lv.traps.GetIdx = func(target *goja.Object, i int, receiver goja.Value) goja.Value {
		if lv.indexIfPresent(i) >= 0 {
			return lv.value(i)
		}
		return lv.get(target, strconv.Itoa(i), receiver)
	}
	lv.traps.HasIdx = func(target *goja.Object, i int) bool {
		return lv.indexIfPresent(i) >= 0 || lv.has(target, strconv.Itoa(i))
	}
}

func (lv *lazyValue) isLength(key string) bool { return lv.isArray && key == "length" }

func (lv *lazyValue) get(target *goja.Object, key string, receiver goja.Value) goja.Value {
	if lv.isLength(key) {
		return lv.codec.rt.ToValue(lv.length())
	}
	if i := lv.find(key); i >= 0 {
		return lv.value(i)
	}
	return lv.codec.reflector().get.Call(target, lv.codec.rt.ToValue(key), receiver)
}

func (lv *lazyValue) has(target *goja.Object, key string) bool {
	return lv.find(key) >= 0 || lv.codec.inherits(target, key)
}

func (lv *lazyValue) set(target *goja.Object, key string, v, receiver goja.Value) bool {
	if receiver == lv.proxy && lv.tryAssign(key, v) {
		return true
	}
	lv.materialize()
	return lv.codec.reflector().set.Call(target, lv.codec.rt.ToValue(key), v, receiver).ToBoolean()
}

// tryAssign tries to set a property without parsing the other entries, and reports whether it succeeded. It can reduce
// the length of an array, but not increase it.
func (lv *lazyValue) tryAssign(key string, v goja.Value) bool {
	if lv.isLength(key) {
		if !goja.IsNumber(v) {
			return false
		}
		length := v.ToInteger()
		if float64(length) != v.ToFloat() || length < 0 || length > int64(lv.length()) {
			return false
		}
		lv.truncate(int(length))
		return true
	}

	if i := lv.find(key); i >= 0 {
		lv.replace(i, v)
		return true
	}

	// The property is new. Two cases are left to Reflect.set: in an array, any key but the index just past its end, and
	// an inherited key, which may have a setter.
	if (lv.isArray && arrayIndex(key) != int64(lv.length())) || lv.codec.inherits(lv.target, key) {
		return false
	}

	lv.locateEntries()
	lv.add(key, v)
	return true
}

func (lv *lazyValue) remove(_ *goja.Object, key string) bool {
	if i := lv.find(key); i >= 0 {
		lv.replace(i, absent)
	}
	return !lv.isLength(key) // the length of an array cannot be deleted
}

func (lv *lazyValue) describe(_ *goja.Object, key string) goja.PropertyDescriptor {
	if lv.isLength(key) {
		return goja.PropertyDescriptor{Value: lv.codec.rt.ToValue(lv.length()), Writable: goja.FLAG_TRUE}
	}
	if i := lv.find(key); i >= 0 {
		return goja.PropertyDescriptor{
			Value: lv.value(i), Writable: goja.FLAG_TRUE, Enumerable: goja.FLAG_TRUE, Configurable: goja.FLAG_TRUE,
		}
	}
	return goja.PropertyDescriptor{}
}

func (lv *lazyValue) define(target *goja.Object, key string, d goja.PropertyDescriptor) bool {
	lv.materialize()
	return lv.codec.define(target, lv.codec.rt.ToValue(key), d)
}

// define calls Reflect.defineProperty.
func (c *Codec) define(target *goja.Object, key goja.Value, d goja.PropertyDescriptor) bool {
	rt := c.rt
	descriptor := rt.CreateObject(nil)

	for name, v := range map[string]goja.Value{"value": d.Value, "get": d.Getter, "set": d.Setter} {
		if v != nil {
			_ = descriptor.Set(name, v)
		}
	}
	for name, flag := range map[string]goja.Flag{
		"writable": d.Writable, "enumerable": d.Enumerable, "configurable": d.Configurable,
	} {
		if flag != goja.FLAG_NOT_SET {
			_ = descriptor.Set(name, flag.Bool())
		}
	}

	return c.reflector().defineProperty.Call(target, key, descriptor).ToBoolean()
}

// reflector holds the JavaScript Reflect functions that the proxy traps use.
type reflector struct {
	get, has, set, defineProperty, ownKeys, preventExtensions jsval.Func
}

// reflector returns the Reflect functions that lazyValue's proxy traps need. The first call looks them up and installs
// the check for prototype cycles. It returns nil if the script has frozen or removed the required built-ins, in which
// case all JSON is parsed eagerly.
func (c *Codec) reflector() *reflector {
	if c.reflectionLookedUp {
		return c.reflection
	}

	c.reflectionLookedUp = true
	r := new(reflector)
	builtin := c.host.Builtin("Reflect")
	byName := map[string]*jsval.Func{
		"get":               &r.get,
		"has":               &r.has,
		"set":               &r.set,
		"defineProperty":    &r.defineProperty,
		"ownKeys":           &r.ownKeys,
		"preventExtensions": &r.preventExtensions,
	}
	for name, f := range byName {
		fn, ok := jsval.OrUndefined(builtin.Get(name)).Export().(func(goja.FunctionCall) goja.Value)
		if !ok {
			return nil
		}
		*f = fn
	}

	if c.host.PrepareForProxies() {
		c.reflection = r
	}
	return c.reflection
}

// inherits evaluates "key in obj". Callers use it to test for inherited properties, although it also finds own
// properties.
func (c *Codec) inherits(obj *goja.Object, key string) bool {
	return c.reflector().has.Call(obj, c.rt.ToValue(key)).ToBoolean()
}

var trapsType = reflect.TypeFor[*goja.ProxyTrapConfig]()

// lazyTraps returns the proxy traps of obj if it is a lazy JSON value, or nil. A lazy value is recognized by a Go Apply
// trap on a target that is not a function. Scripts cannot create Go traps, and no other host proxy has this
// combination.
func lazyTraps(obj *goja.Object) *goja.ProxyTrapConfig {
	p, ok := jsval.ProxyOf(obj)
	if !ok {
		return nil
	}

	handler := p.Handler()
	if handler == nil || handler.ExportType() != trapsType {
		return nil
	}

	traps := handler.Export().(*goja.ProxyTrapConfig)
	if traps.Apply == nil || obj.ClassName() == "Function" {
		return nil
	}
	return traps
}

// lazyOf returns the lazyValue behind the proxy obj, or nil if there is none.
func (c *Codec) lazyOf(obj *goja.Object) (lv *lazyValue) {
	if traps := lazyTraps(obj); traps != nil {
		traps.Apply(nil, nil, nil)
		lv = c.trapResult
		c.trapResult = nil
	}
	return lv
}

// IsLazy reports whether obj is an array or object that a Codec parses on demand. Such a value is a proxy, but Go
// code must treat it as a plain array or object.
func IsLazy(obj *goja.Object) bool { return lazyTraps(obj) != nil }

// ClassName is like obj.ClassName, but also returns "Array" for a lazy array. Host code that tests for arrays must use
// it.
func ClassName(obj *goja.Object) string {
	if p, ok := jsval.ProxyOf(obj); ok && IsLazy(obj) {
		obj = p.Target()
	}
	return obj.ClassName()
}

// BackingArray returns the ordinary array behind a lazy one, on which array methods run without the cost of traps. It
// returns nil if obj is not a lazy array, or if it has unparsed elements and parseAllElements is false. The result must
// not reach a script.
func (c *Codec) BackingArray(obj *goja.Object, parseAllElements bool) *goja.Object {
	lv := c.lazyOf(obj)
	if lv == nil || !lv.isArray {
		return nil
	}

	if !lv.materialized {
		isParsed := lv.src.text == "" // as in the result of filter
		if !isParsed && !parseAllElements {
			return nil
		}
		lv.materialize()
	}
	return lv.target
}
