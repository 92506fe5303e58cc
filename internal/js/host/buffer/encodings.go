package buffer

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// encoding is a Buffer string encoding.
type encoding struct {
	names        []string
	toBytes      func(goja.String) []byte        // string to bytes; stops at or skips invalid input
	toString     func(*js.VM, []byte) goja.Value // bytes to string
	unitsPerByte float64                         // maximum UTF-16 code units that toString produces per byte
	// charSize is the size of a character in bytes, or 0 if it varies. class.write uses it to avoid writing only part
	// of a character.
	charSize int
}

// encodings lists the supported encodings. The first, UTF-8, is the default.
var encodings = []encoding{
	{
		names:        []string{"utf8", "utf-8"},
		toBytes:      func(s goja.String) []byte { return []byte(s.String()) },
		toString:     asJSString(native.DecodeUTF8),
		unitsPerByte: 1,
	},
	{names: []string{"hex"}, toBytes: fromHex, toString: asJSString(hex.EncodeToString), unitsPerByte: 2, charSize: 1},
	{
		names:        []string{"base64"},
		toBytes:      fromBase64,
		toString:     asJSString(base64.StdEncoding.EncodeToString),
		unitsPerByte: 1.4,
		charSize:     1,
	},
	{
		names:        []string{"base64url"},
		toBytes:      fromBase64,
		toString:     asJSString(base64.RawURLEncoding.EncodeToString),
		unitsPerByte: 1.4,
		charSize:     1,
	},
	{names: []string{"latin1", "binary"}, toBytes: lowBytes, toString: maskedUnits(0xff), unitsPerByte: 1, charSize: 1},
	{names: []string{"ascii"}, toBytes: lowBytes, toString: maskedUnits(0x7f), unitsPerByte: 1, charSize: 1},
	{
		names:        []string{"utf16le", "utf-16le", "ucs2", "ucs-2"},
		toBytes:      toUTF16,
		toString:     fromUTF16,
		unitsPerByte: 0.5,
		charSize:     2,
	},
}

// findEncoding returns the named encoding, or nil.
func findEncoding(name goja.Value) *encoding {
	lower := strings.ToLower(name.String())
	for i := range encodings {
		if slices.Contains(encodings[i].names, lower) {
			return &encodings[i]
		}
	}
	return nil
}

// encodingOf returns the encoding that v names, or UTF-8 if v is missing.
func (c *class) encodingOf(v goja.Value) *encoding {
	if native.IsNullish(v) {
		return &encodings[0]
	}
	e := findEncoding(v)
	if e == nil {
		c.vm.ThrowType("Unknown encoding: %s, expected utf8, hex, base64, base64url, latin1, ascii or utf16le", v)
	}
	return e
}

// encode converts the string v to bytes in the named encoding. As in Node.js, a name that is empty or a number,
// such as the index in list.map(Buffer.from), means UTF-8.
func (c *class) encode(v, name goja.Value) []byte {
	s, ok := v.ToString().(goja.String)
	if !ok {
		c.vm.ThrowType("Buffer: expected a string, got %s", native.TypeName(v))
	}

	if goja.IsNumber(name) || !native.Truthy(name) {
		name = goja.Undefined()
	}
	return c.encodingOf(name).toBytes(s)
}

// asJSString wraps fn, which returns a Go string, so that it returns a JavaScript string.
func asJSString(fn func([]byte) string) func(*js.VM, []byte) goja.Value {
	return func(vm *js.VM, b []byte) goja.Value { return vm.Runtime().ToValue(fn(b)) }
}

// lowBytes returns the low byte of each UTF-16 code unit of s.
func lowBytes(s goja.String) []byte {
	b := make([]byte, s.Length())
	for i := range b {
		b[i] = byte(s.CharAt(i))
	}
	return b
}

// maskedUnits returns a toString function that converts each byte b to the UTF-16 code unit b&mask.
func maskedUnits(mask byte) func(*js.VM, []byte) goja.Value {
	return func(_ *js.VM, b []byte) goja.Value {
		units := make([]uint16, len(b))
		for i, x := range b {
			units[i] = uint16(x & mask)
		}
		return goja.StringFromUTF16(units)
	}
}

func toUTF16(s goja.String) []byte {
	b := make([]byte, 0, 2*s.Length())
	for i := range s.Length() {
		b = binary.LittleEndian.AppendUint16(b, s.CharAt(i))
	}
	return b
}

func fromUTF16(_ *js.VM, b []byte) goja.Value {
	units := make([]uint16, len(b)/2)
	for i := range units {
		units[i] = binary.LittleEndian.Uint16(b[2*i:])
	}
	return goja.StringFromUTF16(units)
}

// fromHex decodes up to the first character that is not a hexadecimal digit.
func fromHex(s goja.String) []byte {
	digits := s.String()
	b := make([]byte, len(digits)/2)
	n, _ := hex.Decode(b, []byte(digits[:len(digits)/2*2]))
	return b[:n]
}

// fromBase64 decodes standard or URL-safe base64. It stops at the first '=' and skips invalid characters.
func fromBase64(s goja.String) []byte {
	digits := s.String()
	if i := strings.IndexByte(digits, '='); i >= 0 {
		digits = digits[:i]
	}

	digits = strings.Map(func(r rune) rune {
		switch {
		case r == '-':
			return '+'
		case r == '_':
			return '/'
		case r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z', r >= '0' && r <= '9', r == '+', r == '/':
			return r
		}
		return -1
	}, digits)

	if len(digits)%4 == 1 { // a single trailing digit has only six bits, too few for a byte
		digits = digits[:len(digits)-1]
	}
	b, _ := base64.RawStdEncoding.DecodeString(digits) // cannot fail: invalid characters were removed above
	return b
}
