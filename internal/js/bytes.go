package js

import (
	"reflect"

	"github.com/dop251/goja"
)

// Bytes returns the bytes of a string (as UTF-8), an ArrayBuffer, a typed array or a DataView, and false for any other
// value. Buffer contents are not copied: the caller must not modify them or retain them beyond the call.
func (vm *VM) Bytes(v goja.Value) ([]byte, bool) {
	if s, ok := v.(goja.String); ok {
		return []byte(s.String()), true
	}
	obj, ok := v.(*goja.Object)
	if !ok {
		return nil, false
	}
	if isBuffer(obj) {
		return bufferBytes(obj)
	}
	if obj.ClassName() == "String" {
		return []byte(obj.String()), true
	}
	view, ok := obj.Get("buffer").(*goja.Object)
	if !ok || !isBuffer(view) {
		return nil, false
	}
	data, ok := bufferBytes(view)
	if !ok {
		return nil, false
	}
	offset, length := integer(obj.Get("byteOffset")), integer(obj.Get("byteLength"))
	if offset < 0 || length < 0 || offset > int64(len(data)) || length > int64(len(data))-offset {
		return nil, false
	}
	return data[offset : offset+length : offset+length], true
}

var arrayBufferType = reflect.TypeFor[goja.ArrayBuffer]()

// isBuffer reports whether obj is an ArrayBuffer. ClassName cannot tell, because goja returns "Object".
func isBuffer(obj *goja.Object) bool { return obj.ExportType() == arrayBufferType }

func bufferBytes(obj *goja.Object) ([]byte, bool) {
	b, ok := obj.Export().(goja.ArrayBuffer)
	if !ok || b.Detached() {
		return nil, false
	}
	return b.Bytes(), true
}

func integer(v goja.Value) int64 {
	if v == nil {
		return -1
	}
	return v.ToInteger()
}

// ArrayBuffer returns an ArrayBuffer backed by b. The script takes ownership of b, which is not copied.
func (vm *VM) ArrayBuffer(b []byte) goja.Value {
	vm.rt.Get("ArrayBuffer") // the lookup installs the size-limited constructor
	vm.capTransfer()
	return vm.rt.ToValue(vm.rt.NewArrayBuffer(b))
}
