// Package blob implements Blob, File and FormData. The classes are written in JavaScript and loaded on first use. Go
// code can encode forms as bodies and parse bodies as forms.
package blob

import (
	"bytes"
	_ "embed" // for go:embed
	"errors"
	"io"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/host/stream"
)

//go:embed blob.js
var source string

var blobScript = native.NewScript("Blob", source, native.PassAsObject(
	native.Function("bytes", 1, toBytes),
	native.Function("join", 1, join),
	native.Function("text", 1, func(vm *js.VM, call goja.FunctionCall) goja.Value {
		return vm.Runtime().ToValue(native.DecodeUTF8(bytesOrNil(vm, call.Argument(0))))
	}),
	native.Function("stream", 1, func(vm *js.VM, call goja.FunctionCall) goja.Value {
		return stream.New(vm, io.NopCloser(bytes.NewReader(bytesOrNil(vm, call.Argument(0)))), nil)
	}),
))

// Globals returns the classes Blob, File and FormData.
func Globals() []js.Global { return blobScript.Exports("Blob", "File", "FormData") }

// toBytes converts one of the values from which a Blob is built to a Uint8Array. A value that is not a buffer is
// converted to a string first.
func toBytes(vm *js.VM, call goja.FunctionCall) goja.Value {
	data, ok := vm.BytesOf(call.Argument(0))
	if !ok {
		data = []byte(call.Argument(0).String())
	}
	return native.Uint8Array(vm, data)
}

// join concatenates a JavaScript list of byte arrays into a new Uint8Array. It throws if the total size exceeds the
// VM's heap limit.
func join(vm *js.VM, call goja.FunctionCall) goja.Value {
	var parts [][]byte
	size := 0
	vm.Runtime().ForOf(call.Argument(0), func(item goja.Value) bool {
		data := bytesOrNil(vm, item)
		size += len(data)
		if limit := vm.Limits().Heap; uint64(size) > limit {
			vm.Throw(errors.New("the parts of a Blob are larger than the memory that a script may use"))
		}
		parts = append(parts, data)
		return true
	})

	var joined []byte
	vm.RunOutsideCPULimit(size, func() { joined = bytes.Join(parts, nil) })
	return native.Uint8Array(vm, joined)
}

func bytesOrNil(vm *js.VM, v goja.Value) []byte {
	data, _ := vm.BytesOf(v)
	return data
}

// EncodeAsBody returns the content and the default Content-Type of a Blob or a form that is used as a body. ok is
// false if v is neither.
func EncodeAsBody(vm *js.VM, v goja.Value) (data []byte, contentType string, ok bool) {
	if blobScript.Is(vm, "isBlob", v) {
		obj, _ := v.(*goja.Object)
		return bytes.Clone(bytesOrNil(vm, blobScript.Call(vm, "data", v))), obj.Get("type").String(), true
	}
	return EncodeForm(vm, v)
}

// New returns a Blob with the given content and media type. The Blob takes ownership of data.
func New(vm *js.VM, data []byte, mediaType string) goja.Value {
	options := vm.Runtime().NewObject()
	native.Set(vm, options, "type", vm.Runtime().ToValue(mediaType))
	return native.Rethrow(vm.Runtime().New(
		blobScript.Object(vm).Get("Blob"), vm.Runtime().NewArray(native.Uint8Array(vm, data)), options,
	))
}
