package jsjson

import (
	"strings"
	"sync"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// JavaScript strings may contain lone surrogates, for example after slicing through an emoji. UTF-8 cannot encode them.
// Where they must be preserved, this package uses WTF-8, which encodes a lone surrogate like an ordinary code point.

const (
	surrogateByte = 0xed // first byte of an encoded surrogate, and of some Hangul syllables
	surrogateLen  = 3
)

// writeSurrogate encodes a lone surrogate.
func writeSurrogate(b *strings.Builder, c rune) {
	b.Write([]byte{surrogateByte, 0x80 | byte(c>>6&0x3f), 0x80 | byte(c&0x3f)})
}

// surrogateAt returns the lone surrogate at text[i], or 0.
func surrogateAt(text string, i int) rune {
	if i+surrogateLen > len(text) || text[i] != surrogateByte || text[i+1] < 0xa0 {
		return 0
	}
	return 0xd000 | rune(text[i+1]&0x3f)<<6 | rune(text[i+2]&0x3f)
}

// hasSurrogate reports whether a WTF-8 string contains a lone surrogate.
func hasSurrogate(text string) bool {
	for i := strings.IndexByte(text, surrogateByte); i >= 0 && i < len(text); i++ {
		if surrogateAt(text, i) != 0 {
			return true
		}
	}
	return false
}

// toWTF8 encodes s as WTF-8.
func toWTF8(s goja.String) string {
	text := s.String()
	if !strings.ContainsRune(text, utf8.RuneError) {
		return text
	}

	var b strings.Builder
	eachCharacter(s, func(c rune, surrogate bool) {
		if surrogate {
			writeSurrogate(&b, c)
		} else {
			b.WriteRune(c)
		}
	})
	return b.String()
}

// eachCharacter calls f for each code point of s. surrogate is true for a lone surrogate.
func eachCharacter(s goja.String, f func(c rune, surrogate bool)) {
	for i := 0; i < s.Length(); i++ {
		c := rune(s.CharAt(i))
		if !utf16.IsSurrogate(c) {
			f(c, false)
			continue
		}
		if i+1 < s.Length() {
			if r := utf16.DecodeRune(c, rune(s.CharAt(i+1))); r != utf8.RuneError {
				f(r, false)
				i++
				continue
			}
		}
		f(c, true)
	}
}

// fromWTF8 converts a WTF-8 string to a JavaScript string.
func (c *Codec) fromWTF8(text string) goja.String {
	if !hasSurrogate(text) {
		return c.rt.ToValue(text).(goja.String)
	}

	units := make([]uint16, 0, len(text))
	for i := 0; i < len(text); {
		if unit := surrogateAt(text, i); unit != 0 {
			units = append(units, uint16(unit))
			i += surrogateLen
			continue
		}
		r, size := utf8.DecodeRuneInString(text[i:])
		units = utf16.AppendRune(units, r)
		i += size
	}
	return goja.StringFromUTF16(units)
}

// Input converts the argument of JSON.parse to UTF-8, escaping lone surrogates.
func Input(s goja.String) string {
	text := s.String()
	if !strings.ContainsRune(text, utf8.RuneError) {
		return text
	}

	const hex = "0123456789abcdef"
	var b strings.Builder
	escaped := false // whether the previous character was a backslash that starts an escape
	eachCharacter(s, func(c rune, surrogate bool) {
		// A surrogate after a backslash is not escaped, so that the text stays invalid.
		if surrogate && !escaped {
			b.Write([]byte{'\\', 'u', hex[c>>12], hex[c>>8&15], hex[c>>4&15], hex[c&15]})
		} else {
			b.WriteRune(c)
		}
		escaped = c == '\\' && !escaped
	})
	return b.String()
}

// properties holds property operations that accept any string as a key. goja's Go API accepts only UTF-8.
type properties struct{ get, define, remove, keys goja.Callable }

var propertiesProgram = sync.OnceValue(func() *goja.Program {
	return goja.MustCompile("properties.js", `(({ defineProperty, keys }) => [
	(o, k) => o[k],
	(o, k, value) => { defineProperty(o, k, { __proto__: null, value, writable: true, enumerable: true, configurable: true }) },
	(o, k) => { delete o[k] },
	keys,
])`, false)
})

// properties returns the property operations, created on first use.
func (c *Codec) properties() *properties {
	if c.propertyOps == nil {
		factory, _ := goja.AssertFunction(jsval.Must(c.rt.RunProgram(propertiesProgram())))
		list := jsval.Must(factory(goja.Undefined(), c.host.Builtin("Object"))).(*goja.Object)
		fn := func(i string) goja.Callable {
			f, _ := goja.AssertFunction(list.Get(i))
			return f
		}
		c.propertyOps = &properties{get: fn("0"), define: fn("1"), remove: fn("2"), keys: fn("3")}
	}
	return c.propertyOps
}

func (c *Codec) getWTF8(o *goja.Object, key string) goja.Value {
	if hasSurrogate(key) {
		return jsval.Must(c.properties().get(goja.Undefined(), o, c.fromWTF8(key)))
	}
	return o.Get(key)
}

// defineWTF8 defines a data property, like CreateDataProperty in ECMA-262. It avoids Object.Set, which would call
// inherited setters such as __proto__.
func (c *Codec) defineWTF8(o *goja.Object, key string, v goja.Value) {
	if hasSurrogate(key) {
		jsval.Must(c.properties().define(goja.Undefined(), o, c.fromWTF8(key), v))
		return
	}
	_ = o.DefineDataProperty(key, v, goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_TRUE)
}

func (c *Codec) deleteWTF8(o *goja.Object, key string) {
	if hasSurrogate(key) {
		jsval.Must(c.properties().remove(goja.Undefined(), o, c.fromWTF8(key)))
		return
	}
	_ = o.Delete(key)
}

// keysWTF8 returns Object.keys(o) as WTF-8.
func (c *Codec) keysWTF8(o *goja.Object) []string {
	keys := o.Keys()
	// U+FFFD may stand for a lone surrogate. If a key has one, read all keys again through JavaScript.
	mayHaveSurrogate := false
	for _, key := range keys {
		if strings.ContainsRune(key, utf8.RuneError) {
			mayHaveSurrogate = true
			break
		}
	}
	if !mayHaveSurrogate {
		return keys
	}

	list := jsval.Must(c.properties().keys(goja.Undefined(), o)).(*goja.Object)
	keys = keys[:0]
	for i := range list.Get("length").ToInteger() {
		keys = append(keys, toWTF8(jsval.Text(c.rt, list.Get(c.rt.ToValue(i).String()))))
	}
	return keys
}
