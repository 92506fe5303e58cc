package js

import (
	"unicode/utf16"
	"unicode/utf8"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// BytesOf returns the bytes of a string (as UTF-8), an ArrayBuffer, a typed array or a DataView, and false for any
// other value. Buffer contents are not copied: the caller must not modify them or retain them beyond the call.
func (vm *VM) BytesOf(v goja.Value) ([]byte, bool) {
	if s, ok := v.(goja.String); ok {
		return utf8Bytes(s), true
	}

	obj, ok := v.(*goja.Object)
	if !ok {
		return nil, false
	}
	if isArrayBuffer(obj) {
		return bufferBytes(obj)
	}
	if obj.ClassName() == "String" { // a String object, as from new String("a")
		return []byte(obj.String()), true
	}

	// A typed array or a DataView is a part of its buffer.
	buffer, ok := obj.Get("buffer").(*goja.Object)
	if !ok || !isArrayBuffer(buffer) {
		return nil, false
	}
	data, ok := bufferBytes(buffer)
	if !ok {
		return nil, false
	}

	offset := jsval.Integer(obj.Get("byteOffset"))
	length := jsval.Integer(obj.Get("byteLength"))
	if offset < 0 || length < 0 || offset > int64(len(data)) || length > int64(len(data))-offset {
		return nil, false
	}
	return data[offset : offset+length : offset+length], true
}

// utf8Bytes is []byte(s.String()). For a UTF-16 string, that would grow a slice of runes and copy it twice.
func utf8Bytes(s goja.String) []byte {
	if !jsval.IsUTF16(s) {
		return []byte(s.String())
	}

	n := s.Length()
	data := make([]byte, 0, n+n/8)
	for i := 0; i < n; i++ {
		c := rune(s.CharAt(i))
		if utf16.IsSurrogate(c) && i+1 < n {
			c = utf16.DecodeRune(c, rune(s.CharAt(i+1)))
			if c != utf8.RuneError {
				i++
			}
		}
		data = utf8.AppendRune(data, c)
	}
	return data
}

// isArrayBuffer reports whether obj is an ArrayBuffer. ClassName cannot tell, because goja returns "Object".
func isArrayBuffer(obj *goja.Object) bool { return obj.ExportType() == jsval.ArrayBufferType }

func bufferBytes(obj *goja.Object) ([]byte, bool) {
	b, ok := obj.Export().(goja.ArrayBuffer)
	if !ok || b.Detached() {
		return nil, false
	}
	return b.Bytes(), true
}

// ArrayBuffer returns an ArrayBuffer backed by b. The script takes ownership of b, which is not copied.
func (vm *VM) ArrayBuffer(b []byte) goja.Value {
	vm.beforeAllocating(len(b)) // late, but it stops a loop

	vm.rt.Get("ArrayBuffer") // the lookup installs the size-limited constructor
	vm.realm.LimitArrayBufferTransfer()
	return vm.rt.ToValue(vm.rt.NewArrayBuffer(b))
}
