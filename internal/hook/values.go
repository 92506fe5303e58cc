package hook

import (
	"reflect"
	"slices"
	"time"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// kept holds a ctx.set value as Go data, because objects cannot move between VMs.
type kept struct {
	kind keptKind
	data []byte // JSON, or the bytes of a buffer
	v    any    // a primitive value or a time.Time
}

type keptKind uint8

const (
	keptPlain  keptKind = iota // v is a primitive
	keptJSON                   // data is JSON
	keptBuffer                 // data is the content of an ArrayBuffer
	keptBytes                  // data is the content of a typed array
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
			c.vm.ThrowType("ctx.set(%q): a symbol cannot be kept; use a string, number, boolean, plain object, array, Date or ArrayBuffer", key)
		}
		// Store the exported Go value rather than v. A goja string modifies itself on first use, to cache whether it is
		// ASCII, so sharing one between VMs would be a data race.
		return kept{v: v.Export()}
	}
	if data, ok := c.vm.Bytes(v); ok {
		kind := keptBytes
		if obj.ExportType() == reflect.TypeFor[goja.ArrayBuffer]() {
			kind = keptBuffer
		}
		return kept{kind: kind, data: slices.Clone(data)}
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
		c.vm.ThrowType("ctx.set(%q): a %s cannot be kept%s; use a string, number, boolean, plain object, array, Date or ArrayBuffer", key, class, hint)
	}
	return c.keepJSON(v)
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
		js.CountBody(c.vm, len(k.data)) // charge the memory budget, since the value may be a body that an earlier hook read
		return native.ParseJSON(c.vm, k.data)
	case keptBuffer:
		return c.vm.ArrayBuffer(slices.Clone(k.data))
	case keptBytes:
		return native.Uint8Array(c.vm, slices.Clone(k.data))
	case keptDate:
		return native.Construct(c.vm, "Date", c.rt.ToValue(k.v.(time.Time).UnixMilli()))
	}
	if v, ok := k.v.(goja.Value); ok {
		return v // undefined and null, the same on every VM
	}
	return c.rt.ToValue(k.v)
}
