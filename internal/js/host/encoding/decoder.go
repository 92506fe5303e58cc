package encoding

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/dop251/goja"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/transform"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// charset is a character encoding. Its decode function returns the decoded text and reports whether the input was
// valid. If a chunk ends in the middle of a character and is not the final chunk, decode also returns the leftover
// bytes.
type charset struct {
	name   string
	decode func(data []byte, final bool) (text string, rest []byte, ok bool)
	bom    bool // whether text may begin with a byte order mark
}

// newCharset returns the charset for an encoding name that the WHATWG Encoding standard defines, such as "latin1". It
// returns nil if the name is unknown or unsupported.
func newCharset(label string) *charset {
	if strings.ContainsFunc(label, func(r rune) bool { return r > unicode.MaxASCII || r == '\v' }) {
		return nil // htmlindex would trim or case-fold these characters and accept an invalid label
	}

	enc, err := htmlindex.Get(label)
	if err != nil {
		return nil
	}

	name, _ := htmlindex.Name(enc) // cannot fail for an encoding returned by Get
	switch name {
	case "replacement": // the standard's stand-in for encodings that must not be decoded
		return nil
	case "utf-8":
		return &charset{name: name, decode: decodeUTF8, bom: true}
	case "utf-16le":
		return &charset{name: name, decode: decodeUTF16(binary.LittleEndian), bom: true}
	case "utf-16be":
		return &charset{name: name, decode: decodeUTF16(binary.BigEndian), bom: true}
	case "iso-8859-8-i":
		enc = charmap.ISO8859_8
	}

	if table, ok := enc.(*charmap.Charmap); ok {
		return &charset{name: name, decode: decodeSingleByte(table)}
	}
	return &charset{name: name, decode: decodeMultiByte(enc.NewDecoder())}
}

// decodeUTF8 is the decode function of the charset UTF-8.
func decodeUTF8(data []byte, final bool) (text string, rest []byte, ok bool) {
	if !final {
		data, rest = cutIncompleteRune(data)
	}
	return native.DecodeUTF8(data), rest, utf8.Valid(data)
}

// cutIncompleteRune splits off the beginning of a UTF-8 sequence at the end of data. tail is nil if there is none.
func cutIncompleteRune(data []byte) (complete, tail []byte) {
	for n := 1; n <= min(utf8.UTFMax-1, len(data)); n++ {
		start := len(data) - n
		if !utf8.RuneStart(data[start]) {
			continue
		}
		if utf8.FullRune(data[start:]) {
			break
		}
		return data[:start], data[start:]
	}
	return data, nil
}

// decodeUTF16 returns the decode function of the charset UTF-16 with the given byte order.
func decodeUTF16(order binary.ByteOrder) func(data []byte, final bool) (text string, rest []byte, ok bool) {
	return func(data []byte, final bool) (text string, rest []byte, ok bool) {
		units := make([]uint16, len(data)/2)
		for i := range units {
			units[i] = order.Uint16(data[2*i:])
		}

		consumed := 2 * len(units)
		// Keep a high surrogate for the next chunk.
		if n := len(units); !final && n > 0 && units[n-1]&0xfc00 == 0xd800 {
			units = units[:n-1]
			consumed -= 2
		}

		runes := utf16.Decode(units)
		ok = slices.Equal(utf16.Encode(runes), units) // an unpaired surrogate does not survive the round trip
		rest = data[consumed:]
		if final && len(rest) > 0 { // an odd byte is left over
			return string(runes) + "\ufffd", nil, false
		}
		return string(runes), rest, ok
	}
}

func decodeSingleByte(table *charmap.Charmap) func(data []byte, final bool) (text string, rest []byte, ok bool) {
	return func(data []byte, _ bool) (text string, rest []byte, ok bool) {
		var b strings.Builder
		ok = true
		for _, c := range data {
			r := table.DecodeByte(c)
			if r == utf8.RuneError && c < 0xa0 { // the standard maps unassigned bytes below 0xa0 to C1 controls
				r = rune(c)
			}
			ok = ok && r != utf8.RuneError
			b.WriteRune(r)
		}
		return b.String(), nil, ok
	}
}

// decodeMultiByte returns a charset.decode function that uses t. t is reset only after the final chunk, because
// ISO-2022-JP carries state from one chunk to the next.
func decodeMultiByte(t transform.Transformer) func(data []byte, final bool) (text string, rest []byte, ok bool) {
	return func(data []byte, final bool) (text string, rest []byte, ok bool) {
		var b strings.Builder
		var buf [4096]byte
		for {
			written, read, err := t.Transform(buf[:], data, final)
			b.Write(buf[:written])
			data = data[read:]
			if !errors.Is(err, transform.ErrShortDst) { // with ErrShortSrc, data is an incomplete character
				break
			}
		}

		if final {
			t.Reset()
		}
		return b.String(), data, !strings.ContainsRune(b.String(), utf8.RuneError)
	}
}

// decoder is a TextDecoder instance.
type decoder struct {
	vm               *js.VM
	charset          *charset
	fatal, ignoreBOM bool

	incompleteTail []byte // bytes of an incomplete character at the end of the previous chunk
	started        bool   // whether the first character of the stream has been decoded
}

var _ goja.DynamicObject = (*decoder)(nil)

// newTextDecoder creates the TextDecoder class.
func newTextDecoder(vm *js.VM) any {
	rt := vm.Runtime()
	var class *goja.Object
	class = rt.ToValue(func(call goja.ConstructorCall) *goja.Object {
		d := &decoder{vm: vm, charset: charsetOf(vm, call.Argument(0))}
		if options, ok := call.Argument(1).(*goja.Object); ok {
			d.fatal = native.Truthy(options.Get("fatal"))
			d.ignoreBOM = native.Truthy(options.Get("ignoreBOM"))
		}
		return native.Instance(vm, class, call, d, decoderProperties)
	}).(*goja.Object)

	native.DefineMember(vm, class, "name", rt.ToValue("TextDecoder"))
	decode := func(call goja.FunctionCall) goja.Value {
		if d, ok := native.GoData[*decoder](call.This); ok {
			return d.decode(call)
		}
		vm.ThrowType("decode must be called on a TextDecoder")
		return nil
	}
	native.DefineMember(vm, class.Get("prototype").(*goja.Object), "decode", vm.NewFunction("decode", 1, decode))
	return class
}

// charsetOf returns the charset that the label v names, or UTF-8 if v is undefined. It throws for an unsupported label.
func charsetOf(vm *js.VM, v goja.Value) *charset {
	if goja.IsUndefined(v) {
		return &charset{name: "utf-8", decode: decodeUTF8, bom: true}
	}

	c := newCharset(v.String())
	if c == nil {
		vm.Throw(&js.RangeError{
			Message: fmt.Sprintf(
				"TextDecoder: the encoding %q is not supported, expected a label such as utf-8, latin1 or shift_jis",
				v.String(),
			),
		})
	}
	return c
}

// decode implements decode(data, {stream}). With stream, an incomplete character at the end is kept for the next call.
// Without it, the decoder starts afresh afterwards.
func (d *decoder) decode(call goja.FunctionCall) goja.Value {
	var data []byte
	if v := call.Argument(0); !goja.IsUndefined(v) {
		var ok bool
		if data, ok = d.vm.BytesOf(v); !ok || goja.IsString(v) {
			d.vm.ThrowType("decode: expected an ArrayBuffer or a typed array, got %s", native.TypeName(v))
		}
	}

	moreChunksFollow := false
	if options, ok := call.Argument(1).(*goja.Object); ok {
		moreChunksFollow = native.Truthy(options.Get("stream"))
	}
	return d.vm.Runtime().ToValue(d.decodeChunk(data, moreChunksFollow))
}

// decodeChunk decodes the next chunk of a stream. If d.fatal is set, it throws for invalid bytes and resets d.
func (d *decoder) decodeChunk(data []byte, moreChunksFollow bool) string {
	if len(d.incompleteTail) > 0 {
		data = slices.Concat(d.incompleteTail, data)
	}
	var (
		text  string
		rest  []byte
		valid bool
	)
	d.vm.RunOutsideCPULimit(len(data), func() { text, rest, valid = d.charset.decode(data, !moreChunksFollow) })

	if d.fatal && !valid {
		d.incompleteTail = nil
		d.started = false
		d.vm.ThrowType("decode: the bytes are not valid %s", strings.ToUpper(d.charset.name))
	}

	if d.charset.bom && !d.started && !d.ignoreBOM {
		text = strings.TrimPrefix(text, "\ufeff")
	}
	d.incompleteTail = slices.Clone(rest)
	decodedAny := len(data) > len(rest)
	d.started = moreChunksFollow && (d.started || decodedAny)
	return text
}

// Get implements goja.DynamicObject.
func (d *decoder) Get(name string) goja.Value {
	switch name {
	case "encoding":
		return d.vm.Runtime().ToValue(d.charset.name)
	case "fatal":
		return d.vm.Runtime().ToValue(d.fatal)
	case "ignoreBOM":
		return d.vm.Runtime().ToValue(d.ignoreBOM)
	}
	return nil
}

var decoderProperties = []string{"encoding", "fatal", "ignoreBOM"}

// Set implements goja.DynamicObject: nothing can be set.
func (d *decoder) Set(string, goja.Value) bool { return false }

// Has implements goja.DynamicObject.
func (d *decoder) Has(name string) bool { return slices.Contains(decoderProperties, name) }

// Delete implements goja.DynamicObject.
func (d *decoder) Delete(name string) bool { return !d.Has(name) }

// Keys implements goja.DynamicObject.
func (d *decoder) Keys() []string { return decoderProperties }
