package storage

import (
	"bytes"
	"slices"

	"github.com/dop251/goja"
	"github.com/dustin/go-humanize"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// A cached value is JSON, unless it is an ArrayBuffer, a typed array or a DataView. That is stored as bytesMark, the
// name of its class, bytesMark again, and its content. JSON never has that byte.
const bytesMark = "\x00"

// encodeValue returns the stored form of v, and throws if v cannot be cached.
func encodeValue(vm *js.VM, what string, v goja.Value) []byte {
	if content, class := native.BytesWithClass(vm, v); class != "" {
		checkSize(vm, what, content)
		return slices.Concat([]byte(bytesMark+class+bytesMark), content)
	}

	data := native.Rethrow(vm.StringifyToKeep(what, v))
	if data == nil {
		vm.ThrowType("%s: %s cannot be kept: it is not JSON", what, native.TypeName(v))
	}
	checkSize(vm, what, data)
	return data
}

func checkSize(vm *js.VM, what string, data []byte) {
	if len(data) > maxValue {
		vm.Throw(&js.RangeError{Message: what + ": the value is larger than " + humanize.IBytes(maxValue)})
	}
}

// decodeValue is the inverse of [encodeValue].
func decodeValue(vm *js.VM, data []byte) goja.Value {
	if !holdsBytes(data) {
		return native.ParseJSON(vm, data)
	}

	class, content, _ := bytes.Cut(data[len(bytesMark):], []byte(bytesMark))
	return native.NewBytes(vm, content, string(class))
}

// holdsBytes reports whether a stored value is bytes instead of JSON.
func holdsBytes(data []byte) bool { return bytes.HasPrefix(data, []byte(bytesMark)) }
