package native

import (
	"bytes"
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

// ErrLossyEdit refuses a new body that was made from the text of one that is not UTF-8.
var ErrLossyEdit error = &js.TypeError{
	Message: "the body is not UTF-8, so writing its text would destroy characters: " +
		"edit the bytes of arrayBuffer(), decode them with TextDecoder, or use HTMLRewriter",
}

// HasReplacementCharacter reports whether a body has U+FFFD, which decoding puts in place of invalid UTF-8. In a form,
// it is percent-encoded.
func HasReplacementCharacter(body []byte) bool {
	return bytes.Contains(body, []byte("\ufffd")) || bytes.Contains(body, []byte("%EF%BF%BD"))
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
