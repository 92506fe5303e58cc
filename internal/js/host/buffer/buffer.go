// Package buffer implements Node's Buffer, as a global and as the module "buffer": a Uint8Array with string encodings
// and binary number accessors. Methods operate on the bytes in place, in Go, and are created on first use. The BigInt
// accessors, blobs, memory pools and transcode are not implemented.
package buffer

import (
	"fmt"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// Global returns the global Buffer.
func Global() js.Global {
	return js.Global{Name: "Buffer", New: func(vm *js.VM) goja.Value { return classOf(vm).ctor }}
}

// Module returns the module "buffer". extra lists additional exports, such as atob.
func Module(extra ...js.Export) js.Module {
	constants := func(vm *js.VM) goja.Value {
		obj := vm.Runtime().NewObject()
		native.DefineMember(vm, obj, "MAX_LENGTH", maxLength(vm))
		native.DefineMember(vm, obj, "MAX_STRING_LENGTH", vm.Runtime().ToValue(maxDecodedLength))
		return obj
	}
	return js.Module{Name: "buffer", Exports: append([]js.Export{
		Global(),
		{Name: "constants", New: constants},
		{Name: "kMaxLength", New: maxLength},
		{Name: "SlowBuffer", New: Global().New}, // old npm packages check that this export exists
	}, extra...)}
}

func maxLength(vm *js.VM) goja.Value { return vm.Runtime().ToValue(vm.Limits().Heap) }

const (
	// maxDecodedLength is the maximum length of a string that is decoded from bytes.
	maxDecodedLength = 32 << 20
	// maxItems is the maximum array length that Buffer.from reads or toJSON creates.
	maxItems = 5_000_000
)

// class is the Buffer class of one VM.
type class struct {
	vm         *js.VM
	ctor       *goja.Object
	uint8Array goja.Constructor // the Uint8Array constructor
}

type classKey struct{}

func classOf(vm *js.VM) *class {
	return vm.CachedValue(classKey{}, func(vm *js.VM) any { return newClass(vm) }).(*class)
}

// newClass creates the Buffer constructor and its prototype. Each inherits from an object that creates its methods on
// first use, which in turn inherits from Uint8Array or its prototype.
func newClass(vm *js.VM) *class {
	rt := vm.Runtime()
	c := &class{vm: vm}
	uint8Array := rt.Get("Uint8Array").(*goja.Object)
	c.uint8Array, _ = goja.AssertConstructor(uint8Array)
	c.ctor = rt.ToValue(c.construct).(*goja.Object)

	staticMethods := native.LazyMethods(vm, c, statics)
	instanceMethods := native.LazyMethods(vm, c, methods)
	proto := rt.CreateObject(instanceMethods)

	native.DefineMember(vm, proto, "constructor", c.ctor)
	native.DefineMember(vm, c.ctor, "name", rt.ToValue("Buffer"))
	// The property is not writable, configurable or enumerable.
	c.vm.Must(c.ctor.DefineDataProperty("prototype", proto, goja.FLAG_FALSE, goja.FLAG_FALSE, goja.FLAG_FALSE))

	c.vm.Must(instanceMethods.SetPrototype(uint8Array.Get("prototype").(*goja.Object)))
	c.vm.Must(staticMethods.SetPrototype(uint8Array))
	c.vm.Must(c.ctor.SetPrototype(staticMethods))
	return c
}

// construct implements new Buffer(…), which accepts a string or the arguments of Uint8Array.
func (c *class) construct(call goja.ConstructorCall) *goja.Object {
	if goja.IsString(call.Argument(0)) {
		call.Arguments = []goja.Value{c.vm.ArrayBuffer(c.encode(call.Argument(0), call.Argument(1)))}
	}

	target := call.NewTarget
	if target == nil {
		target = c.ctor
	}
	return native.Rethrow(c.uint8Array(target, call.Arguments...))
}

// newBuffer returns a Buffer backed by b. The script takes ownership of b.
func (c *class) newBuffer(b []byte) goja.Value { return c.newView(c.vm.ArrayBuffer(b)) }

// newView returns a Buffer over an existing ArrayBuffer. args holds the ArrayBuffer, and optionally an offset and a
// length.
func (c *class) newView(args ...goja.Value) goja.Value {
	return native.Rethrow(c.uint8Array(c.ctor, args...))
}

// thisBytes returns the bytes of a method's receiver.
func (c *class) thisBytes(call goja.FunctionCall) []byte { return c.bytesOf("this method", call.This) }

// bytesOf returns the bytes of v, which must be a Buffer or another binary type, such as a typed array. It throws for
// other values, including strings.
func (c *class) bytesOf(what string, v goja.Value) []byte {
	if obj, ok := v.(*goja.Object); ok {
		if b, ok := c.vm.BytesOf(obj); ok && obj.ClassName() != "String" {
			return b
		}
	}
	c.vm.ThrowType("%s: expected a Buffer or a Uint8Array, got %s", what, native.TypeName(v))
	return nil
}

// sizeArg validates and returns an allocation size in bytes.
func (c *class) sizeArg(what string, v goja.Value) int {
	n := v.ToFloat()
	if !goja.IsNumber(v) {
		c.vm.ThrowType("%s: expected a size in bytes, got %s", what, native.TypeName(v))
	}
	c.checkSize(what, n)
	return int(n)
}

// checkSize throws a RangeError unless n, a size in bytes, is between 0 and the VM's heap limit.
func (c *class) checkSize(what string, n float64) {
	if limit := c.vm.Limits().Heap; !(n >= 0 && n <= float64(limit)) {
		c.throwRange("%s: the size %v is out of range, expected 0 to %d", what, n, limit)
	}
}

func (c *class) throwRange(format string, args ...any) {
	c.vm.Throw(&js.RangeError{Message: fmt.Sprintf(format, args...)})
}

// clampedIndexOr converts v, an optional index argument, to an integer clamped to [0, limit], as Node.js does. It
// returns fallback if v is missing.
func clampedIndexOr(v goja.Value, fallback, limit int) int {
	if native.IsNullish(v) {
		return fallback
	}
	f := v.ToFloat()
	if !(f > 0) { // also true for NaN
		return 0
	}
	return int(min(f, float64(limit)))
}
