package jsjson

import (
	"math"
	"strconv"
	"strings"

	"github.com/dop251/goja"
)

// exactDigits is how many decimal digits always survive the conversion to a float64 and back.
const exactDigits = 15

func isDigit(c byte) bool { return c-'0' <= 9 }

// number parses a JSON number into a JavaScript value. If p.keepsNumberText is set, it remembers the text of a number
// that JavaScript would format differently, so that it can be written back unchanged.
func (p *parser) number() goja.Value {
	codec := p.codec
	literal, isPlain := p.numberLiteral()
	if isPlain {
		return plainNumber(codec.rt, literal)
	}
	if !p.keepsNumberText {
		return codec.rt.ToValue(parseFloat(literal))
	}

	// The codec caches the values of recent literals. cached points to the slot for this one, which may hold another.
	cached := codec.literalCacheSlot(literal)
	if cached.literal == literal {
		return cached.value
	}

	// The text needs to be kept only if JavaScript would format the number differently.
	f := parseFloat(literal)
	v := codec.rt.ToValue(f)
	var buf [32]byte
	if string(appendFloat(buf[:0], f)) == literal {
		return v
	}

	literal = strings.Clone(literal) // so that it does not keep the whole input in memory
	v = codec.digits.remember(v, literal)
	if len(literal) <= maxInternedLen {
		*cached = recentValue{literal: literal, value: v}
	}
	return v
}

// numberLiteral consumes a number and returns its text. isPlain is true if the text has no exponent, has at most
// exactDigits digits, and is exactly how JavaScript would format the number.
func (p *parser) numberLiteral() (literal string, isPlain bool) {
	start := p.pos
	if p.peek() == '-' {
		p.pos++
	}

	firstDigit := p.pos
	if p.peek() == '0' {
		p.pos++
		isPlain = firstDigit == start // JavaScript formats -0 as 0
	} else {
		p.skipDigits("in numeric literal")
		isPlain = p.pos-firstDigit <= exactDigits
	}

	if p.peek() == '.' {
		p.pos++
		p.skipDigits("after decimal point in numeric literal")

		// The decimal point adds 1 to the length. JavaScript drops trailing zeros, and writes a number below 1e-6 with
		// an exponent.
		isPlain = p.pos-firstDigit <= exactDigits+1 && p.text[p.pos-1] != '0' &&
			!strings.HasPrefix(p.text[firstDigit:], "0.000000")
	}

	if c := p.peek(); c == 'e' || c == 'E' {
		isPlain = false
		p.pos++
		if c := p.peek(); c == '+' || c == '-' {
			p.pos++
		}
		p.skipDigits("in exponent of numeric literal")
	}
	return p.text[start:p.pos], isPlain
}

// skipDigits consumes one or more digits. where describes the position for the error message.
func (p *parser) skipDigits(where string) {
	text := p.text
	i := p.pos
	for i < len(text) && isDigit(text[i]) {
		i++
	}

	if i == p.pos {
		p.fail(where)
	}
	p.pos = i
}

// plainNumber converts a literal that has no exponent and at most exactDigits digits. It reads the digits as an integer
// and divides that by a power of ten. Both operands are exact in a float64, so the result is correctly rounded.
func plainNumber(rt *goja.Runtime, literal string) goja.Value {
	var n int64
	decimals := 0
	for i := range len(literal) {
		switch c := literal[i]; c {
		case '-':
		case '.':
			decimals = len(literal) - i - 1
		default:
			n = n*10 + int64(c-'0')
		}
	}

	if literal[0] == '-' {
		n = -n
	}
	if decimals == 0 {
		return rt.ToValue(n)
	}
	return rt.ToValue(float64(n) / math.Pow10(decimals))
}

func parseFloat(literal string) float64 {
	f, _ := strconv.ParseFloat(literal, 64) // the only error is overflow, which yields Infinity
	return f
}

// appendFloat writes a number as JSON.stringify does.
func appendFloat(buf []byte, f float64) []byte {
	switch abs := math.Abs(f); {
	case math.IsNaN(f) || math.IsInf(f, 0):
		return append(buf, "null"...)
	case f == 0:
		return append(buf, '0')
	case 1e-6 <= abs && abs < 1e21:
		return strconv.AppendFloat(buf, f, 'f', -1, 64)
	}

	buf = strconv.AppendFloat(buf, f, 'e', -1, 64)
	if n := len(buf); buf[n-4] == 'e' && buf[n-2] == '0' { // shorten e-07 to e-7
		buf = append(buf[:n-2], buf[n-1])
	}
	return buf
}

// appendShortest writes a number as JSON.stringify does, unless that would change the literal's value: 1.50 becomes
// 1.5, but 9007199254740993 is kept.
func appendShortest(buf []byte, literal string) []byte {
	f := parseFloat(literal)
	shortest := appendFloat(buf, f)
	if math.IsInf(f, 0) || significantDigits(string(shortest[len(buf):])) != significantDigits(literal) {
		return append(buf, literal...)
	}
	return shortest
}

// significantDigits returns the digits of a number without the zeros at either end.
func significantDigits(literal string) string {
	if i := strings.IndexAny(literal, "eE"); i >= 0 {
		literal = literal[:i]
	}
	return strings.Replace(strings.Trim(literal, "-0."), ".", "", 1)
}
