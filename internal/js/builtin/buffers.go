package builtin

import (
	"fmt"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// bufferNames lists the constructors that allocate as much memory as their argument requests.
var bufferNames = []string{
	"ArrayBuffer", "Int8Array", "Uint8Array", "Uint8ClampedArray", "Int16Array", "Uint16Array",
	"Int32Array", "Uint32Array", "Float16Array", "Float32Array", "Float64Array", "BigInt64Array", "BigUint64Array",
}

// newBuffer returns a function that creates a size-limited version of the named buffer constructor.
func newBuffer(name string) func(*Realm) goja.Value {
	return func(r *Realm) goja.Value { return r.limitedBufferConstructor(name) }
}

// limitedBufferConstructor returns the named buffer constructor, wrapped so that it refuses excessive sizes.
func (r *Realm) limitedBufferConstructor(name string) goja.Value {
	r.LimitArrayBufferTransfer()
	if strings.HasPrefix(name, "Big") {
		r.rt.Get("BigInt") // initializes the lazy global, whose methods the elements can reach
	}

	// Typed arrays have the property BYTES_PER_ELEMENT, and ArrayBuffer does not.
	elementSize := 1.0
	if bytesPerElement := r.Original(name).Get("BYTES_PER_ELEMENT"); bytesPerElement != nil {
		elementSize = bytesPerElement.ToFloat()
		r.limitTypedArrayMethods(r.Original(name))
	}

	return r.checkedConstructor(name, func(call *goja.ConstructorCall) {
		elementCount := r.requestedElements(call.Argument(0))
		if elementCount*elementSize > float64(r.heapLimit) {
			r.host.Throw(&RangeError{fmt.Sprintf("%s: more than %d bytes", name, r.heapLimit)})
		}
		if elementCount > maxUninterruptedElements {
			r.makeArrayIteratorsInterruptible()
		}
		if elementCount > maxElements {
			r.host.Throw(&RangeError{fmt.Sprintf("%s: more than %d elements", name, maxElements)})
		}
		if size := elementCount * elementSize; size > 0 { // false for NaN
			r.host.BeforeAllocating(int(size))
		}
	})
}

// LimitArrayBufferTransfer bounds the size of the ArrayBuffer that transfer and transferToFixedLength create. Only its
// first call on a VM does anything.
func (r *Realm) LimitArrayBufferTransfer() {
	if r.transferLimited {
		return
	}

	proto := r.Original("ArrayBuffer").Get("prototype").(*goja.Object)
	for _, name := range [...]string{"transfer", "transferToFixedLength"} {
		_ = r.addCheckToMethod(proto, name, func(name string, call *goja.FunctionCall) {
			if goja.IsUndefined(call.Argument(0)) {
				return
			}

			newLength := call.Argument(0).ToNumber()
			if newLength.ToFloat() > float64(min(r.heapLimit, maxElements)) {
				r.host.Throw(&RangeError{fmt.Sprintf("%s: more than %d bytes", name, min(r.heapLimit, maxElements))})
			}
			call.Arguments = []goja.Value{newLength} // pass the checked number, so that it is not converted again
		})
	}
	r.transferLimited = true
}

// maxElements is the maximum length of a new typed array. Several built-ins allocate a key or a value per element.
const maxElements = 32 << 20

// limitTypedArrayMethods adds limits to the methods that all typed arrays inherit from %TypedArray%. That class has no
// global name, so it is reached through constructor, which may be that of any typed array. Only the first call on a VM
// changes anything.
func (r *Realm) limitTypedArrayMethods(constructor *goja.Object) {
	sharedProto := constructor.Get("prototype").(*goja.Object).Prototype()
	if r.typedArraysLimited {
		return
	}
	r.typedArraysLimited = true

	// Get the built-in getter of length, which an own property of an array cannot override.
	getDescriptor := jsval.NativeFunc(r.Original("Object").Get("getOwnPropertyDescriptor"))
	descriptor := getDescriptor(goja.FunctionCall{Arguments: []goja.Value{sharedProto, r.rt.ToValue("length")}})
	getLength := jsval.NativeFunc(descriptor.(*goja.Object).Get("get"))

	_ = r.limitJoin(sharedProto, func(o *goja.Object) goja.Value { return getLength(goja.FunctionCall{This: o}) })
	_ = r.addCheckToMethod(sharedProto, "sort", r.keepSortStable)
	_ = r.addCheckToMethod(sharedProto, "toSorted", r.keepSortStable)
	_ = r.addCheckToMethod(constructor.Prototype(), "from", func(_ string, call *goja.FunctionCall) {
		if s, ok := call.Argument(0).(goja.String); ok { // goja cannot create a typed array from a primitive string
			call.Arguments = append([]goja.Value{s.ToObject(r.rt)}, call.Arguments[1:]...)
		}
	})
}

// checkedConstructor wraps a constructor so that check runs first. check may modify the arguments.
func (r *Realm) checkedConstructor(name string, check func(*goja.ConstructorCall)) *goja.Object {
	original := r.Original(name)
	construct, _ := goja.AssertConstructor(original)
	wrapper := r.rt.ToValue(func(call goja.ConstructorCall) *goja.Object {
		check(&call)
		obj, err := construct(call.NewTarget, call.Arguments...)
		if err != nil {
			panic(err)
		}
		return obj
	}).(*goja.Object)

	// wrapper and the prototype are ordinary objects, so the calls below cannot fail.
	_ = wrapper.SetPrototype(original.Prototype()) // inheriting from original would expose it to scripts
	copyStaticProperties(wrapper, original)

	const writable, configurable, enumerable = goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_FALSE
	if wrapper.GetSymbol(goja.SymSpecies) == nil { // typed arrays inherit Symbol.species
		returnThis := func(call goja.FunctionCall) goja.Value { return call.This }
		getter := r.newFunction("get [Symbol.species]", 0, returnThis)
		_ = wrapper.DefineAccessorPropertySymbol(goja.SymSpecies, getter, nil, configurable, enumerable)
	}

	proto := original.Get("prototype").(*goja.Object)
	_ = proto.DefineDataProperty("constructor", wrapper, writable, configurable, enumerable)
	return wrapper
}

// copyStaticProperties defines the own properties of a built-in constructor on its wrapper, with their standard
// attributes.
func copyStaticProperties(wrapper, original *goja.Object) {
	const enumerable = goja.FLAG_FALSE
	for _, name := range original.GetOwnPropertyNames() {
		writable := goja.FLAG_TRUE
		configurable := goja.FLAG_TRUE
		switch name {
		case "prototype", "BYTES_PER_ELEMENT":
			writable = goja.FLAG_FALSE
			configurable = goja.FLAG_FALSE
		case "name", "length":
			writable = goja.FLAG_FALSE
		}
		_ = wrapper.DefineDataProperty(name, original.Get(name), writable, configurable, enumerable) // it cannot fail
	}
}

// requestedElements returns the number of elements that a buffer constructor's argument specifies. An ArrayBuffer
// counts as 0, since a view of it allocates nothing. If that buffer is large, array iterators are made interruptible.
func (r *Realm) requestedElements(v goja.Value) float64 {
	obj, ok := v.(*goja.Object)
	if !ok {
		return v.ToFloat()
	}
	if length := obj.Get("length"); length != nil {
		return length.ToFloat()
	}
	if size := obj.Get("byteLength"); size != nil && size.ToFloat() > maxUninterruptedElements {
		r.makeArrayIteratorsInterruptible()
	}
	return 0
}
