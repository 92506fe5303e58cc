package buffer

import (
	"encoding/binary"
	"math"
	"slices"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// numberFormat describes a binary number format.
type numberFormat struct {
	name string
	size int // in bytes; 0 if the script passes the size, as in readIntBE(offset, size)
	// read converts the raw bits of a number that is size bytes wide to its value. write does the reverse.
	read  func(bits uint64, size int) any
	write func(f float64) uint64
	// bounds returns the representable range. It is nil if any value is accepted.
	bounds func(size int) (least, greatest float64)
}

var numberFormats = []numberFormat{
	{"UInt8", 1, readUnsigned, writeUnsigned, unsignedBounds},
	{"UInt16", 2, readUnsigned, writeUnsigned, unsignedBounds},
	{"UInt32", 4, readUnsigned, writeUnsigned, unsignedBounds},
	{"UInt", 0, readUnsigned, writeUnsigned, unsignedBounds},
	{"Int8", 1, readSigned, writeSigned, signedBounds},
	{"Int16", 2, readSigned, writeSigned, signedBounds},
	{"Int32", 4, readSigned, writeSigned, signedBounds},
	{"Int", 0, readSigned, writeSigned, signedBounds},
	{"Float", 4, readFloat, writeFloat, nil},
	{"Double", 8, readDouble, math.Float64bits, nil},
}

func readUnsigned(bits uint64, _ int) any { return int64(bits) }

func writeUnsigned(f float64) uint64 { return uint64(f) }

func unsignedBounds(size int) (least, greatest float64) { return 0, math.Ldexp(1, 8*size) - 1 }

// readSigned extends the sign of a number that is size bytes wide.
func readSigned(bits uint64, size int) any { return int64(bits<<(64-8*size)) >> (64 - 8*size) }

func writeSigned(f float64) uint64 { return uint64(int64(f)) }

func signedBounds(size int) (least, greatest float64) {
	return -math.Ldexp(1, 8*size-1), math.Ldexp(1, 8*size-1) - 1
}

func readFloat(bits uint64, _ int) any { return float64(math.Float32frombits(uint32(bits))) }

func writeFloat(f float64) uint64 { return uint64(math.Float32bits(float32(f))) }

func readDouble(bits uint64, _ int) any { return math.Float64frombits(bits) }

// numberMethods returns the Buffer methods that read and write numbers, such as readUInt8 and writeDoubleBE. As in
// Node.js, "UInt" in a method name may also be spelled "Uint".
func numberMethods() map[string]native.Method[*class] {
	methods := map[string]native.Method[*class]{}
	for i := range numberFormats {
		format := &numberFormats[i]
		for _, endianness := range []string{"LE", "BE"} {
			bigEndian := endianness == "BE"
			baseName := format.name + endianness
			if format.size == 1 { // a single byte has no endianness
				baseName = format.name
			}
			for _, name := range []string{baseName, strings.Replace(baseName, "UInt", "Uint", 1)} {
				read, write := "read"+name, "write"+name
				methods[read] = native.Method[*class]{Arity: 1, Call: readMethod(read, format, bigEndian)}
				methods[write] = native.Method[*class]{Arity: 2, Call: writeMethod(write, format, bigEndian)}
			}
		}
	}
	return methods
}

// readMethod returns the implementation of a method such as readInt16BE(offset).
func readMethod(name string, format *numberFormat, bigEndian bool) func(*class, goja.FunctionCall) goja.Value {
	return func(c *class, call goja.FunctionCall) goja.Value {
		b, _ := c.numberBytes(name, c.thisBytes(call), format.size, call.Argument(0), call.Argument(1))
		var encoded [8]byte
		copy(encoded[:], b)
		if bigEndian {
			slices.Reverse(encoded[:len(b)])
		}
		return c.vm.Runtime().ToValue(format.read(binary.LittleEndian.Uint64(encoded[:]), len(b)))
	}
}

// writeMethod returns the implementation of a method such as writeInt16BE(value, offset), which returns the offset of
// the next byte.
func writeMethod(name string, format *numberFormat, bigEndian bool) func(*class, goja.FunctionCall) goja.Value {
	return func(c *class, call goja.FunctionCall) goja.Value {
		target, end := c.numberBytes(name, c.thisBytes(call), format.size, call.Argument(1), call.Argument(2))
		value := call.Argument(0).ToFloat()

		if format.bounds != nil {
			value = math.Trunc(value)
			if math.IsNaN(value) {
				value = 0
			}
			if low, high := format.bounds(len(target)); value < low || value > high {
				c.throwRange(
					"%s: the value %v is out of range, expected %.0f to %.0f", name, call.Argument(0), low, high,
				)
			}
		}

		var encoded [8]byte
		binary.LittleEndian.PutUint64(encoded[:], format.write(value))
		if bigEndian {
			slices.Reverse(encoded[:len(target)])
		}
		copy(target, encoded[:])
		return c.vm.Runtime().ToValue(end)
	}
}

// numberBytes returns the part of b that holds the number at offset, and the offset of the next byte. The number is
// size bytes wide; if size is 0, the script's length argument gives the width. It throws if the number does not fit in
// b.
func (c *class) numberBytes(name string, b []byte, size int, offset, length goja.Value) ([]byte, int) {
	if size == 0 {
		n := length.ToFloat()
		if n != math.Trunc(n) || n < 1 || n > 6 {
			c.throwRange("%s: the size %v is out of range, expected 1 to 6 bytes", name, length)
		}
		size = int(n)
	}

	at := 0.0
	if !native.IsNullish(offset) {
		at = offset.ToFloat()
	}
	if at != math.Trunc(at) || at < 0 || at+float64(size) > float64(len(b)) {
		c.throwRange("%s: the offset %v is out of range, expected an integer from 0 to %d", name, at, len(b)-size)
	}
	return b[int(at) : int(at)+size], int(at) + size
}
