package jsjson

import (
	"math/bits"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/dop251/goja"
)

// plainByte is true for the ASCII characters that need no escaping in a JSON string.
var plainByte = func() (table [256]bool) {
	for c := ' '; c < utf8.RuneSelf; c++ {
		table[c] = c != '"' && c != '\\'
	}
	return table
}()

// plainASCIIEnd returns the index of the first byte at or after i that is not in plainByte. It tests eight bytes at a
// time.
func plainASCIIEnd(text string, i int) int {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	for ; i+8 <= len(text); i += 8 {
		b := text[i : i+8]
		low := uint64(b[0]) | uint64(b[1])<<8 | uint64(b[2])<<16 | uint64(b[3])<<24
		w := low | uint64(b[4])<<32 | uint64(b[5])<<40 | uint64(b[6])<<48 | uint64(b[7])<<56
		// The four terms flag a byte that is not ASCII, a control character, a quote and a backslash. Each subtraction
		// sets the high bit of any byte that underflows. The borrow can corrupt only later bytes, so the first flagged
		// byte is correct.
		special := (w | (w - ones*' ') | ((w ^ ones*'"') - ones) | ((w ^ ones*'\\') - ones)) & highs
		if special != 0 {
			return i + bits.TrailingZeros64(special)/8
		}
	}

	for i < len(text) && plainByte[text[i]] {
		i++
	}
	return i
}

// plainEnd returns the index of the first quote, backslash, control character or invalid UTF-8 byte at or after i, or
// len(text).
func plainEnd(text string, i int) int {
	for {
		i = plainASCIIEnd(text, i)
		if byteAt(text, i) < utf8.RuneSelf {
			return i
		}
		for byteAt(text, i) >= utf8.RuneSelf {
			_, size := utf8.DecodeRuneInString(text[i:])
			if size == 1 { // invalid UTF-8
				return i
			}
			i += size
		}
	}
}

// stringValue parses a string into a JavaScript value. Short strings often repeat, so their values are cached.
func (p *parser) stringValue() goja.Value {
	start := p.pos
	s, aliasesInput := p.parseString()
	switch {
	case !aliasesInput && p.sawSurrogate: // only an escape can yield a surrogate
		return p.codec.fromWTF8(s)
	case !aliasesInput:
		return p.codec.rt.ToValue(s)
	case len(s) > maxInternedLen:
		return p.codec.rt.ToValue(strings.Clone(s)) // copy it, so that it does not retain the input
	}

	literal := p.text[start:p.pos]
	cached := p.codec.literalCacheSlot(literal)
	if cached.literal != literal {
		literal = strings.Clone(literal)
		withoutQuotes := literal[1 : len(literal)-1]
		*cached = recentValue{literal: literal, value: p.codec.rt.ToValue(withoutQuotes)}
	}
	return cached.value
}

// parseString parses the string whose opening quote is at p.pos, and returns it as WTF-8, which is UTF-8 that may have
// lone surrogates. aliasesInput reports whether s is a slice of the input, as it is if the string has no escapes.
func (p *parser) parseString() (s string, aliasesInput bool) {
	start := p.pos + 1
	p.pos = plainEnd(p.text, start)
	if p.peek() == '"' {
		p.pos++
		return p.text[start : p.pos-1], true
	}

	var b strings.Builder
	b.Grow(stringEnd(p.text, p.pos) - start)
	for {
		b.WriteString(p.text[start:p.pos])
		switch c := p.peek(); {
		case c == '"':
			p.pos++
			return b.String(), false
		case c == '\\':
			p.pos++
			p.writeRune(&b, p.parseEscape())
		case c < ' ':
			p.fail("in string literal")
		default: // not UTF-8
			b.WriteRune(utf8.RuneError)
			p.pos++
		}
		start = p.pos
		p.pos = plainEnd(p.text, start)
	}
}

// writeRune appends r to b as WTF-8, and notes whether it is a lone surrogate.
func (p *parser) writeRune(b *strings.Builder, r rune) {
	if utf16.IsSurrogate(r) {
		p.sawSurrogate = true
		writeSurrogate(b, r)
		return
	}
	b.WriteRune(r)
}

// stringEnd returns the position after the closing quote of the string that contains text[i], or len(text). text[i]
// must not follow the backslash of an escape.
func stringEnd(text string, i int) int {
	for ; i < len(text); i++ {
		if plainByte[text[i]] {
			i = plainASCIIEnd(text, i)
		}
		switch byteAt(text, i) {
		case '"':
			return i + 1
		case '\\':
			i++
		}
	}
	return len(text)
}

// parseEscape parses what follows a backslash. The result may be a lone surrogate.
func (p *parser) parseEscape() rune {
	// Each escape letter but the last, u, has its character at the same index.
	const escapeLetters, characters = `"\/bfnrtu`, "\"\\/\b\f\n\r\t"
	i := strings.IndexByte(escapeLetters, p.peek())
	if i < 0 {
		p.fail("in string escape code")
	}
	p.pos++
	if i < len(characters) {
		return rune(characters[i])
	}

	r := p.hex4()
	// Two escapes in a row may be a surrogate pair.
	if utf16.IsSurrogate(r) && strings.HasPrefix(p.text[p.pos:], `\u`) {
		afterFirst := p.pos
		p.pos += 2
		if combined := utf16.DecodeRune(r, p.hex4()); combined != utf8.RuneError {
			return combined
		}
		p.pos = afterFirst // not a pair, so the second escape is parsed on its own
	}
	return r
}

// hex4 parses the four hexadecimal digits of a \u escape.
func (p *parser) hex4() rune {
	var r rune
	for range 4 {
		c := p.peek()
		switch {
		case '0' <= c && c <= '9':
			c -= '0'
		case 'a' <= c && c <= 'f':
			c -= 'a' - 10
		case 'A' <= c && c <= 'F':
			c -= 'A' - 10
		default:
			p.fail("in \\u hexadecimal character escape")
		}
		r = r<<4 | rune(c)
		p.pos++
	}
	return r
}

const (
	maxInterned    = 512 // the number of keys that a Codec shares
	maxInternedLen = 32  // the length of the longest key or cached literal
)

// intern returns a copy of s, so that the result does not keep the whole input in memory. Equal strings may share a
// copy.
func (c *Codec) intern(s string) string {
	if t, ok := c.interned[s]; ok {
		return t
	}

	t := strings.Clone(s)
	if len(c.interned) < maxInterned && len(t) <= maxInternedLen {
		if c.interned == nil {
			c.interned = map[string]string{}
		}
		c.interned[t] = t
	}
	return t
}

// writeQuoted writes a WTF-8 string (see wtf8.go) as JSON. Lone surrogates are escaped.
func (w *writer) writeQuoted(text string) {
	w.buf = append(w.buf, '"')
	start := 0
	for i := plainASCIIEnd(text, 0); i < len(text); i++ {
		switch c := text[i]; {
		case plainByte[c]:
		case c < ' ' || c == '"' || c == '\\':
			w.buf = append(w.buf, text[start:i]...)
			w.escapeChar(rune(c))
			start = i + 1
		case c == surrogateByte && surrogateAt(text, i) != 0:
			w.buf = append(w.buf, text[start:i]...)
			w.escapeUnit(surrogateAt(text, i))
			start = i + surrogateLen
		}
	}
	w.buf = append(append(w.buf, text[start:]...), '"')
}

// escapeChar writes a character that must be escaped.
func (w *writer) escapeChar(c rune) {
	switch c {
	case '"', '\\':
		w.buf = append(w.buf, '\\', byte(c))
	case '\b':
		w.buf = append(w.buf, `\b`...)
	case '\t':
		w.buf = append(w.buf, `\t`...)
	case '\n':
		w.buf = append(w.buf, `\n`...)
	case '\f':
		w.buf = append(w.buf, `\f`...)
	case '\r':
		w.buf = append(w.buf, `\r`...)
	default:
		w.escapeUnit(c)
	}
}

// escapeUnit writes a UTF-16 code unit as a \u escape.
func (w *writer) escapeUnit(c rune) {
	const hex = "0123456789abcdef"
	w.buf = append(w.buf, '\\', 'u', hex[c>>12&15], hex[c>>8&15], hex[c>>4&15], hex[c&15])
}
