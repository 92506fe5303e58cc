package buffer

import (
	"bytes"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

var methods = func() map[string]native.Method[*class] {
	all := map[string]native.Method[*class]{
		"toString":       {Arity: 3, Call: (*class).toString},
		"toLocaleString": {Arity: 3, Call: (*class).toString},
		"toJSON":         {Call: (*class).toJSON},
		"equals":         {Arity: 1, Call: (*class).equals},
		"compare":        {Arity: 5, Call: (*class).compare},
		"write":          {Arity: 4, Call: (*class).write},
		"copy":           {Arity: 4, Call: (*class).copy},
		"fill":           {Arity: 4, Call: (*class).fill},
		"slice":          {Arity: 2, Call: (*class).slice},
		"indexOf":        {Arity: 3, Call: indexMethod(searchForward)},
		"lastIndexOf":    {Arity: 3, Call: indexMethod(searchBackward)},
		"includes": {Arity: 3, Call: func(c *class, call goja.FunctionCall) goja.Value {
			return c.vm.Runtime().ToValue(indexMethod(searchForward)(c, call).ToInteger() >= 0)
		}},
		"swap16": {Call: swapMethod(2)},
		"swap32": {Call: swapMethod(4)},
		"swap64": {Call: swapMethod(8)},
	}
	maps.Copy(all, numberMethods())
	return all
}()

// subrange returns b[start:end], where start and end are optional JavaScript arguments.
func subrange(b []byte, start, end goja.Value) []byte {
	to := clampedIndexOr(end, len(b), len(b))
	return b[min(clampedIndexOr(start, 0, len(b)), to):to]
}

// toString implements toString(encoding, start, end).
func (c *class) toString(call goja.FunctionCall) goja.Value {
	e := c.encodingOf(call.Argument(0))
	b := subrange(c.thisBytes(call), call.Argument(1), call.Argument(2))
	if float64(len(b))*e.unitsPerByte > maxDecodedLength {
		c.throwRange("toString: the string would be longer than %d", maxDecodedLength)
	}
	return e.toString(c.vm, b)
}

// toJSON returns {type: "Buffer", data: [one number per byte]}.
func (c *class) toJSON(call goja.FunctionCall) goja.Value {
	b := c.thisBytes(call)
	if len(b) > maxItems {
		c.throwRange("toJSON: more than %d elements", maxItems)
	}

	items := make([]any, len(b))
	for i, x := range b {
		items[i] = int64(x)
	}

	obj := c.vm.Runtime().NewObject()
	c.vm.Must(obj.Set("type", "Buffer"))
	c.vm.Must(obj.Set("data", c.vm.Runtime().NewArray(items...)))
	return obj
}

func (c *class) equals(call goja.FunctionCall) goja.Value {
	return c.vm.Runtime().ToValue(bytes.Equal(c.thisBytes(call), c.bytesOf("equals", call.Argument(0))))
}

// compare implements compare(target, targetStart, targetEnd, sourceStart, sourceEnd).
func (c *class) compare(call goja.FunctionCall) goja.Value {
	target := subrange(c.bytesOf("compare", call.Argument(0)), call.Argument(1), call.Argument(2))
	source := subrange(c.thisBytes(call), call.Argument(3), call.Argument(4))
	return c.vm.Runtime().ToValue(bytes.Compare(source, target))
}

// write implements write(string, offset, length, encoding); only the string is required. It writes whole characters and
// returns the number of bytes written.
func (c *class) write(call goja.FunctionCall) goja.Value {
	b := c.thisBytes(call)
	args := slices.Clone(call.Arguments)
	if len(args) == 0 || !goja.IsString(args[0]) {
		c.vm.ThrowType("write: expected a string, got %s", native.TypeName(call.Argument(0)))
	}

	// The encoding is the last argument, even if offset or length is omitted.
	encodingName := goja.Undefined()
	if last := len(args) - 1; last > 0 && goja.IsString(args[last]) {
		encodingName = args[last]
		args = args[:last]
	}
	args = append(args, goja.Undefined(), goja.Undefined()) // so that offset and length can be indexed
	text, offset, length := args[0].(goja.String), args[1], args[2]

	if !native.IsNullish(offset) {
		inRange := offset.ToFloat() >= 0 && offset.ToFloat() <= float64(len(b)) // false for NaN
		if !inRange {
			c.throwRange("write: the offset %v is out of range, expected 0 to %d", offset, len(b))
		}
	}
	b = b[clampedIndexOr(offset, 0, len(b)):]      // by default from the start
	b = b[:clampedIndexOr(length, len(b), len(b))] // by default to the end

	enc := c.encodingOf(encodingName)
	data := enc.toBytes(text)
	if len(data) > len(b) {
		data = trimPartialCharacter(data[:len(b)], enc.charSize)
	}
	return c.vm.Runtime().ToValue(copy(b, data))
}

// trimPartialCharacter drops the last character of encoded text if it is incomplete. charSize is the size of every
// character, or 0 for UTF-8.
func trimPartialCharacter(data []byte, charSize int) []byte {
	if charSize > 0 {
		return data[:len(data)-len(data)%charSize]
	}
	return data[:len(strings.ToValidUTF8(string(data), ""))]
}

// copy implements copy(target, targetStart, sourceStart, sourceEnd).
func (c *class) copy(call goja.FunctionCall) goja.Value {
	source := c.thisBytes(call)
	target := c.bytesOf("copy", call.Argument(0))
	at := clampedIndexOr(call.Argument(1), 0, len(target))
	return c.vm.Runtime().ToValue(copy(target[at:], subrange(source, call.Argument(2), call.Argument(3))))
}

// fill implements fill(value, start, end, encoding); start and end are optional.
func (c *class) fill(call goja.FunctionCall) goja.Value {
	b := c.thisBytes(call)
	start := call.Argument(1)
	end := call.Argument(2)
	encodingName := call.Argument(3)

	// The encoding may take the place of start or end.
	switch {
	case goja.IsString(start):
		start, end, encodingName = goja.Undefined(), goja.Undefined(), start
	case goja.IsString(end):
		end, encodingName = goja.Undefined(), end
	}

	c.fillWith(subrange(b, start, end), call.Argument(0), encodingName)
	return call.This
}

// fillWith fills b with a repeated string, buffer or number.
func (c *class) fillWith(b []byte, v, encodingName goja.Value) {
	pattern := c.valueAsBytes(v, encodingName)
	if len(pattern) == 0 {
		clear(b)
		return
	}
	// Each round doubles the filled part.
	for n := copy(b, pattern); n > 0 && n < len(b); n *= 2 {
		copy(b[n:], b[:n])
	}
}

// valueAsBytes converts v, the value argument of fill or indexOf, to bytes. encodingName applies if v is a string.
func (c *class) valueAsBytes(v, encodingName goja.Value) []byte {
	if goja.IsString(v) {
		return c.encode(v, encodingName)
	}
	if _, isObject := v.(*goja.Object); isObject {
		return c.bytesOf("value", v)
	}
	return []byte{byte(v.ToInteger())}
}

// slice implements Buffer.prototype.slice. As in Node.js, the result shares memory with the receiver, whereas
// Uint8Array.prototype.slice copies.
func (c *class) slice(call goja.FunctionCall) goja.Value {
	c.thisBytes(call) // throws unless the receiver is binary data
	this := call.This.(*goja.Object)
	return native.Invoke(native.RequireFunction(c.vm, "subarray", this.Get("subarray")), this, call.Arguments...)
}

// Values of the parameter fromEnd of [indexMethod].
const (
	searchForward  = false
	searchBackward = true
)

// indexMethod returns the implementation of indexOf(value, from, encoding), or of lastIndexOf if fromEnd is true.
func indexMethod(fromEnd bool) func(*class, goja.FunctionCall) goja.Value {
	return func(c *class, call goja.FunctionCall) goja.Value {
		b := c.thisBytes(call)
		from := call.Argument(1)
		encodingName := call.Argument(2)
		if goja.IsString(from) { // the encoding may take the place of from
			from, encodingName = goja.Undefined(), from
		}

		want := c.valueAsBytes(call.Argument(0), encodingName)
		position := from.ToFloat()
		if native.IsNullish(from) || math.IsNaN(position) { // search all of b
			position = 0
			if fromEnd {
				position = float64(len(b))
			}
		} else if position < 0 { // it counts from the end
			position += float64(len(b))
		}

		if fromEnd {
			return c.vm.Runtime().ToValue(lastIndexFrom(b, want, position))
		}
		return c.vm.Runtime().ToValue(indexFrom(b, want, position))
	}
}

// indexFrom returns the index of the first want in b that begins at or after position, or -1.
func indexFrom(b, want []byte, position float64) int {
	start := int(max(0, min(position, float64(len(b)))))
	if i := bytes.Index(b[start:], want); i >= 0 {
		return start + i
	}
	return -1
}

// lastIndexFrom returns the index of the last want in b that begins at or before position, or -1.
func lastIndexFrom(b, want []byte, position float64) int {
	if position < 0 {
		return -1
	}
	start := int(min(position, float64(len(b))))
	end := min(start+len(want), len(b))
	return bytes.LastIndex(b[:end], want)
}

// swapMethod returns a method that reverses each group of n bytes.
func swapMethod(n int) func(*class, goja.FunctionCall) goja.Value {
	return func(c *class, call goja.FunctionCall) goja.Value {
		b := c.thisBytes(call)
		if len(b)%n != 0 {
			c.throwRange("swap%d: the size %d is not a multiple of %d bits", 8*n, len(b), 8*n)
		}
		for group := range slices.Chunk(b, n) {
			slices.Reverse(group)
		}
		return call.This
	}
}
