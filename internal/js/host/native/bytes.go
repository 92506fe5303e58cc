package native

import (
	"slices"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// BytesWithClass returns the content of an ArrayBuffer, a typed array or a DataView, and the name of its class. class
// is empty for any other value. As with [js.VM.BytesOf], data is not a copy.
func BytesWithClass(vm *js.VM, v goja.Value) (data []byte, class string) {
	obj, ok := v.(*goja.Object)
	if !ok {
		return nil, ""
	}

	class = className(obj)
	isTypedArray := strings.HasSuffix(class, "Array") && class != "Array"
	if !isTypedArray && class != "ArrayBuffer" && class != "DataView" {
		return nil, ""
	}
	if data, ok = vm.BytesOf(obj); !ok {
		return nil, ""
	}

	// A Buffer reports itself as a Uint8Array.
	constructor, ok := obj.Get("constructor").(*goja.Object)
	if ok && StringOrEmpty(constructor.Get("name")) == "Buffer" {
		class = "Buffer"
	}
	return data, class
}

// NewBytes is the inverse of [BytesWithClass]. It copies data.
func NewBytes(vm *js.VM, data []byte, class string) goja.Value {
	buffer := vm.ArrayBuffer(slices.Clone(data))
	if class == "ArrayBuffer" {
		return buffer
	}
	return Construct(vm, class, buffer)
}
