package hook

import (
	"reflect"
	"slices"
	"strings"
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
	storedBuffer                      // data is the content of an ArrayBuffer
	storedView                        // data is the content of a typed array or DataView, and v its class name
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
	if data, ok := c.vm.BytesOf(obj); ok {
		if obj.ExportType() == reflect.TypeFor[goja.ArrayBuffer]() {
			return storedValue{kind: storedBuffer, data: slices.Clone(data)}
		}
		return storedValue{kind: storedView, data: slices.Clone(data), v: viewClass(obj)}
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

// viewClass returns the name of the global class that recreates view from its bytes.
func viewClass(view *goja.Object) string {
	if class, ok := view.Get("constructor").(*goja.Object); ok && native.StringOrEmpty(class.Get("name")) == "Buffer" {
		return "Buffer"
	}
	if name := native.TypeName(view); name == "DataView" || strings.HasSuffix(name, "Array") {
		return name
	}
	return "Uint8Array"
}

func (c *vmCache) toStoredJSON(v goja.Value) storedValue {
	data, err := c.vm.StringifyExactly(v)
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
	case storedBuffer:
		return c.vm.ArrayBuffer(slices.Clone(sv.data))
	case storedView:
		return native.Construct(c.vm, sv.v.(string), c.vm.ArrayBuffer(slices.Clone(sv.data)))
	case storedDate:
		return native.Construct(c.vm, "Date", c.rt.ToValue(sv.v.(time.Time).UnixMilli()))
	}

	if v, ok := sv.v.(goja.Value); ok {
		return v // undefined and null, the same on every VM
	}
	return c.rt.ToValue(sv.v)
}
