package hook

import (
	"slices"
	"time"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// storedValue holds a ctx.set value as Go data, because objects cannot move between VMs.
type storedValue struct {
	kind storedKind
	data []byte // JSON, or the bytes of a buffer
	v    any    // a primitive value, a time.Time or a class name
}

type storedKind uint8

const (
	storedPrimitive storedKind = iota // v is a primitive
	storedJSON                        // data is JSON
	storedBytes                       // data is the content of a buffer or a view of one, and v its class name
	storedDate                        // v is a time.Time
)

// toStoredValue converts v, the value passed to ctx.set, to Go data that any VM can use. It throws if v cannot be
// converted.
func (c *vmCache) toStoredValue(key string, v goja.Value) storedValue {
	if v == nil || goja.IsUndefined(v) {
		return storedValue{v: goja.Undefined()}
	}
	if goja.IsNull(v) {
		return storedValue{v: goja.Null()}
	}

	if c.vm.HasOriginalDigits(v) { // a parsed number whose exact digits only JSON preserves
		return c.toStoredJSON(v)
	}

	switch v := v.(type) {
	case *goja.Object:
		return c.toStoredObject(key, v)
	case *goja.Symbol:
		c.vm.ThrowType(
			"ctx.set(%q): a symbol cannot be kept; use a string, number, boolean, plain object, array, Date or ArrayBuffer",
			key,
		)
	}
	// Store the exported Go value rather than v. A goja string modifies itself on first use, to cache whether it is
	// ASCII, so sharing one between VMs would be a data race.
	return storedValue{v: v.Export()}
}

// toStoredObject is toStoredValue for an object.
func (c *vmCache) toStoredObject(key string, obj *goja.Object) storedValue {
	if data, class := native.BytesWithClass(c.vm, obj); class != "" {
		return storedValue{kind: storedBytes, data: slices.Clone(data), v: class}
	}

	switch class := native.TypeName(obj); class {
	case "Date":
		if t, ok := obj.Export().(time.Time); ok { // fails for an invalid date
			return storedValue{kind: storedDate, v: t}
		}
	case "Function", "Promise", "Map", "Set", "WeakMap", "WeakSet", "RegExp":
		hint := ""
		if class == "Promise" {
			hint = " (is an await missing?)"
		}
		c.vm.ThrowType(
			"ctx.set(%q): a %s cannot be kept%s; use a string, number, boolean, plain object, array, Date or ArrayBuffer",
			key,
			class,
			hint,
		)
	}
	return c.toStoredJSON(obj)
}

func (c *vmCache) toStoredJSON(v goja.Value) storedValue {
	data, err := c.vm.StringifyExactlyToKeep("ctx.set", v)
	c.vm.Must(err)
	if data == nil {
		return storedValue{v: goja.Undefined()}
	}
	return storedValue{kind: storedJSON, data: data}
}

// toJS recreates the stored value on c's VM.
func (sv storedValue) toJS(c *vmCache) goja.Value {
	switch sv.kind {
	case storedJSON:
		// The memory budget is charged, since the value may be a body that an earlier hook read.
		js.CountBody(c.vm, len(sv.data))
		return native.ParseJSON(c.vm, sv.data)
	case storedBytes:
		return native.NewBytes(c.vm, sv.data, sv.v.(string))
	case storedDate:
		return native.Construct(c.vm, "Date", c.rt.ToValue(sv.v.(time.Time).UnixMilli()))
	}

	if v, ok := sv.v.(goja.Value); ok {
		return v // undefined and null, the same on every VM
	}
	return c.rt.ToValue(sv.v)
}
