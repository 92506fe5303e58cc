package native

import (
	"encoding/hex"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/dop251/goja"
	"golang.org/x/text/encoding/unicode"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// DecodeUTF8 decodes b as the Encoding standard specifies: each maximal invalid subsequence becomes one U+FFFD.
func DecodeUTF8(b []byte) string {
	if utf8.Valid(b) {
		return string(b)
	}
	text, _ := unicode.UTF8.NewDecoder().Bytes(b) // cannot fail: invalid bytes become U+FFFD
	return string(text)
}

// WarnOfLossyEdit warns, once, that a script replaces a body that it has read as text, although it is not UTF-8.
func WarnOfLossyEdit(vm *js.VM) {
	js.WarnOnce(vm, "a body that is not valid UTF-8 was read as text and then replaced, so characters may be lost: "+
		"to keep another charset, edit the bytes of arrayBuffer(), or use HTMLRewriter")
}

// WellFormed reports whether a string has no lone surrogates.
func WellFormed(v goja.Value) bool {
	s, ok := v.ToString().(goja.String)
	if !ok {
		return true
	}

	for i := 0; i < s.Length(); i++ {
		unit := rune(s.CharAt(i))
		if !utf16.IsSurrogate(unit) {
			continue
		}
		i++ // a surrogate must be the first of a pair
		if i == s.Length() || utf16.DecodeRune(unit, rune(s.CharAt(i))) == utf8.RuneError {
			return false
		}
	}
	return true
}

// FormDecode decodes a name or a value of application/x-www-form-urlencoded. A malformed escape stays as it is.
func FormDecode(s string) string {
	if !strings.ContainsAny(s, "%+") && utf8.ValidString(s) {
		return s
	}

	b := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		switch {
		case s[i] == '+':
			b = append(b, ' ')
		case s[i] == '%' && i+2 < len(s):
			if decoded, err := hex.AppendDecode(b, []byte(s[i+1:i+3])); err == nil {
				b = decoded
				i += 2
				continue
			}
			b = append(b, '%')
		default:
			b = append(b, s[i])
		}
	}
	return DecodeUTF8(b)
}
