package buffer

import (
	"bytes"
	"reflect"
	"strconv"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/jsjson"
)

// statics has the methods of Buffer itself. Packages such as JSONata and cbor-x call those that create one with new.
var statics = map[string]native.Method[*class]{
	"from":            {Arity: 3, Call: (*class).from, AllowsNew: true},
	"alloc":           {Arity: 3, Call: alloc("Buffer.alloc"), AllowsNew: true},
	"allocUnsafe":     {Arity: 1, Call: alloc("Buffer.allocUnsafe"), AllowsNew: true},
	"allocUnsafeSlow": {Arity: 1, Call: alloc("Buffer.allocUnsafeSlow"), AllowsNew: true},
	"concat":          {Arity: 2, Call: (*class).concat, AllowsNew: true},
	"byteLength":      {Arity: 2, Call: (*class).byteLength},
	"compare": {Arity: 2, Call: func(c *class, call goja.FunctionCall) goja.Value {
		a := c.bytesOf("Buffer.compare", call.Argument(0))
		b := c.bytesOf("Buffer.compare", call.Argument(1))
		return c.vm.Runtime().ToValue(bytes.Compare(a, b))
	}},
	"isBuffer": {Arity: 1, Call: func(c *class, call goja.FunctionCall) goja.Value {
		return c.vm.Runtime().ToValue(c.vm.Runtime().InstanceOf(call.Argument(0), c.ctor))
	}},
	"isEncoding": {Arity: 1, Call: func(c *class, call goja.FunctionCall) goja.Value {
		return c.vm.Runtime().ToValue(goja.IsString(call.Argument(0)) && findEncoding(call.Argument(0)) != nil)
	}},
}

// from implements Buffer.from. The new Buffer shares memory with an ArrayBuffer argument. A string, a Buffer, an array
// of numbers or the result of toJSON is copied. For any other object, from tries the result of the object's valueOf
// method.
func (c *class) from(call goja.FunctionCall) goja.Value {
	if buffer := c.fromPlain(call); buffer != nil {
		return buffer
	}

	buffer := c.fromValueOf(call)
	if buffer == nil {
		c.vm.ThrowType(
			"Buffer.from: expected a string, a Buffer, an ArrayBuffer or an array, got %s",
			native.TypeName(call.Argument(0)),
		)
	}
	return buffer
}

// fromValueOf is [class.fromPlain] for the result of the first argument's valueOf method. It returns nil if there is no
// such method.
func (c *class) fromValueOf(call goja.FunctionCall) goja.Value {
	obj, ok := call.Argument(0).(*goja.Object)
	if !ok {
		return nil
	}
	valueOf, ok := goja.AssertFunction(obj.Get("valueOf"))
	if !ok {
		return nil
	}
	call.Arguments = append([]goja.Value{native.Invoke(valueOf, obj)}, call.Arguments[1:]...)
	return c.fromPlain(call) // not c.from, which could call valueOf without end
}

// fromPlain is like [class.from], but does not call valueOf. It returns nil for an unsupported value.
func (c *class) fromPlain(call goja.FunctionCall) goja.Value {
	v := call.Argument(0)
	if goja.IsString(v) {
		return c.newBuffer(c.encode(v, call.Argument(1)))
	}

	obj, ok := v.(*goja.Object)
	if !ok {
		return nil
	}

	switch obj.ExportType() {
	case reflect.TypeFor[goja.ArrayBuffer]():
		return c.newView(call.Arguments...)
	case reflect.TypeFor[[]byte]():
		return c.newBuffer(bytes.Clone(c.bytesOf("Buffer.from", obj)))
	}

	if length := obj.Get("length"); goja.IsNumber(length) && obj.ClassName() != "String" {
		return c.newBuffer(c.bytesFromList(obj, length))
	}

	// This is the form that toJSON returns.
	list, ok := obj.Get("data").(*goja.Object)
	if ok && jsjson.ClassName(list) == "Array" && native.StringOrEmpty(obj.Get("type")) == "Buffer" {
		return c.newBuffer(c.bytesFromList(list, list.Get("length")))
	}
	return nil
}

// bytesFromList converts the array-like object obj to bytes, keeping the low 8 bits of each element.
func (c *class) bytesFromList(obj *goja.Object, length goja.Value) []byte {
	n := length.ToInteger()
	if n > maxItems {
		c.throwRange("Buffer.from: more than %d elements", maxItems)
	}

	b := make([]byte, max(0, n))
	for i := range b {
		if item := obj.Get(strconv.Itoa(i)); item != nil {
			b[i] = byte(item.ToInteger())
		}
	}
	return b
}

// alloc returns the implementation of Buffer.alloc, allocUnsafe or allocUnsafeSlow. Unlike in Node.js, all three zero
// the memory.
func alloc(name string) func(*class, goja.FunctionCall) goja.Value {
	return func(c *class, call goja.FunctionCall) goja.Value {
		b := make([]byte, c.sizeArg(name, call.Argument(0)))
		if v := call.Argument(1); !native.IsNullish(v) {
			c.fillWith(b, v, call.Argument(2))
		}
		return c.newBuffer(b)
	}
}

// concat implements Buffer.concat(list, length).
func (c *class) concat(call goja.FunctionCall) goja.Value {
	var parts [][]byte
	total := 0
	list, ok := call.Argument(0).(*goja.Object)
	if !ok {
		c.vm.ThrowType("Buffer.concat: expected an array of Buffers, got %s", native.TypeName(call.Argument(0)))
	}

	c.vm.Runtime().ForOf(list, func(item goja.Value) bool {
		part := c.bytesOf("Buffer.concat", item)
		parts = append(parts, part)
		total += len(part)
		c.checkSize("Buffer.concat", float64(total))
		return true
	})

	if v := call.Argument(1); !native.IsNullish(v) {
		total = c.sizeArg("Buffer.concat", v)
	}

	b := make([]byte, total)
	at := 0
	for _, part := range parts {
		at += copy(b[at:], part)
	}
	return c.newBuffer(b)
}

// byteLength implements Buffer.byteLength(string, encoding), which also accepts a buffer.
func (c *class) byteLength(call goja.FunctionCall) goja.Value {
	v := call.Argument(0)
	if goja.IsString(v) {
		return c.vm.Runtime().ToValue(len(c.encode(v, call.Argument(1))))
	}
	return c.vm.Runtime().ToValue(len(c.bytesOf("Buffer.byteLength", v)))
}
