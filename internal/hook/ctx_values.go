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

// kept holds a ctx.set value as Go data, because objects cannot move between VMs.
type kept struct {
	kind keptKind
	data []byte // JSON, or the bytes of a buffer
	v    any    // a primitive value, a time.Time or a class name
}

type keptKind uint8

const (
	keptPlain  keptKind = iota // v is a primitive
	keptJSON                   // data is JSON
	keptBuffer                 // data is the content of an ArrayBuffer
	keptBytes                  // data is the content of a typed array or DataView, and v its class name
	keptDate                   // v is a time.Time
)

// keep converts v, the value passed to ctx.set, to Go data that any VM can use. It throws if v cannot be converted.
func (c *vmCache) keep(key string, v goja.Value) kept {
	if v == nil || goja.IsUndefined(v) {
		return kept{v: goja.Undefined()}
	}
	if goja.IsNull(v) {
		return kept{v: goja.Null()}
	}
	obj, ok := v.(*goja.Object)
	if c.vm.HasDigits(v) {
		return c.keepJSON(v)
	}
	if !ok {
		if _, symbol := v.(*goja.Symbol); symbol {
			c.vm.ThrowType(
				"ctx.set(%q): a symbol cannot be kept; use a string, number, boolean, plain object, array, Date or ArrayBuffer",
				key,
			)
		}
		// Store the exported Go value rather than v. A goja string modifies itself on first use, to cache whether it is
		// ASCII, so sharing one between VMs would be a data race.
		return kept{v: v.Export()}
	}
	if data, ok := c.vm.Bytes(v); ok {
		if obj.ExportType() == reflect.TypeFor[goja.ArrayBuffer]() {
			return kept{kind: keptBuffer, data: slices.Clone(data)}
		}
		return kept{kind: keptBytes, data: slices.Clone(data), v: viewClass(obj)}
	}
	switch class := native.TypeName(v); class {
	case "Date":
		if t, ok := obj.Export().(time.Time); ok {
			return kept{kind: keptDate, v: t}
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
	return c.keepJSON(v)
}

// viewClass returns the name of the global class that recreates view from its bytes.
func viewClass(view *goja.Object) string {
	if class, ok := view.Get("constructor").(*goja.Object); ok && native.Text(class.Get("name")) == "Buffer" {
		return "Buffer"
	}
	if name := native.TypeName(view); name == "DataView" || strings.HasSuffix(name, "Array") {
		return name
	}
	return "Uint8Array"
}

func (c *vmCache) keepJSON(v goja.Value) kept {
	data, err := c.vm.WriteJSON(v)
	c.vm.Must(err)
	if data == nil {
		return kept{v: goja.Undefined()}
	}
	return kept{kind: keptJSON, data: data}
}

// value recreates the kept value on c's VM.
func (k kept) value(c *vmCache) goja.Value {
	switch k.kind {
	case keptJSON:
		// charge the memory budget, since the value may be a body that an earlier hook read
		js.CountBody(c.vm, len(k.data))
		return native.ParseJSON(c.vm, k.data)
	case keptBuffer:
		return c.vm.ArrayBuffer(slices.Clone(k.data))
	case keptBytes:
		return native.Construct(c.vm, k.v.(string), c.vm.ArrayBuffer(slices.Clone(k.data)))
	case keptDate:
		return native.Construct(c.vm, "Date", c.rt.ToValue(k.v.(time.Time).UnixMilli()))
	}
	if v, ok := k.v.(goja.Value); ok {
		return v // undefined and null, the same on every VM
	}
	return c.rt.ToValue(k.v)
}
