// Package text decodes text files as editors save them: Windows writes UTF-16, or puts a byte-order mark in front.
// Everything that takes the content of a file as text decodes it here, so that a file means the same everywhere.
package text

import (
	"bytes"
	"fmt"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"

	"github.com/dgate-io/caddy-dgate/internal/lib/text/pemfile"
)

// byteOrderMark is a byte-order mark, and the encoding that it stands for.
type byteOrderMark struct {
	bytes    string
	encoding encoding.Encoding
}

// byteOrderMarks has the longer marks first, because that of UTF-32 begins like that of UTF-16.
//
//nolint:gochecknoglobals // a constant table
var byteOrderMarks = []byteOrderMark{
	{"\xff\xfe\x00\x00", utf32.UTF32(utf32.LittleEndian, utf32.IgnoreBOM)},
	{"\x00\x00\xfe\xff", utf32.UTF32(utf32.BigEndian, utf32.IgnoreBOM)},
	{"\xff\xfe", utf16LE},
	{"\xfe\xff", utf16BE},
}

//nolint:gochecknoglobals // constants
var (
	utf16LE = unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	utf16BE = unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
)

const utf8Mark = "\xef\xbb\xbf"

// derPrefix is how a certificate, a key or an archive of both begins in its binary form, DER.
const derPrefix = "\x30\x82"

// DecodeToUTF8 returns the text of a file as UTF-8 without a byte-order mark. The file may be UTF-8, UTF-16 or UTF-32.
// Nothing else is changed: line breaks stay as they are. For anything else, such as binary data or text in an older
// encoding, it returns an [*Error].
func DecodeToUTF8(data []byte) ([]byte, error) {
	if nul := bytes.IndexByte(data, 0); nul >= 0 && pemfile.MixesEncodings(string(data)) {
		return nil, &Error{Line: 1 + bytes.Count(data[:nul], []byte("\n")), isMixedPEM: true}
	}

	for _, m := range byteOrderMarks {
		if rest, ok := bytes.CutPrefix(data, []byte(m.bytes)); ok {
			if decoded, ok := decode(m.encoding, rest); ok {
				return decoded, nil
			}
		}
	}
	if enc := guessUTF16(data); enc != nil {
		if decoded, ok := decode(enc, data); ok {
			return decoded, nil
		}
	}

	data = bytes.TrimPrefix(data, []byte(utf8Mark))
	if err := checkUTF8(data); err != nil {
		return nil, err
	}
	return data, nil
}

// checkUTF8 returns an [*Error] unless data is valid UTF-8 without NUL bytes.
func checkUTF8(data []byte) error {
	line := 1
	for i := 0; i < len(data); {
		r, size := utf8.DecodeRune(data[i:])
		switch {
		case r == utf8.RuneError && size <= 1, r == 0:
			return &Error{Line: line, Byte: data[i], looksLikeDER: bytes.HasPrefix(data, []byte(derPrefix))}
		case r == '\n':
			line++
		}
		i += size
	}
	return nil
}

// guessUTF16 recognizes UTF-16 without a byte-order mark, or returns nil. More than half of the characters must have a
// zero byte, as ASCII does, so that a key of random bytes is not taken for text.
func guessUTF16(data []byte) encoding.Encoding {
	var zeros [2]int // counts zeros in the first and in the second byte of the characters
	for i, b := range data {
		if b == 0 {
			zeros[i%2]++
		}
	}

	switch half := len(data) / 4; { // half of the characters, which have two bytes each
	case zeros[1] > half:
		return utf16LE
	case zeros[0] > half:
		return utf16BE
	}
	return nil
}

// decode converts data to UTF-8, and reports whether it is valid text in that encoding. The library replaces invalid
// input without an error, so the result is encoded again and compared.
func decode(enc encoding.Encoding, data []byte) ([]byte, bool) {
	decoded, err := enc.NewDecoder().Bytes(data)
	if err != nil || bytes.IndexByte(decoded, 0) >= 0 {
		return nil, false
	}
	reencoded, err := enc.NewEncoder().Bytes(decoded)
	return decoded, err == nil && bytes.Equal(reencoded, data)
}

// Error says where a file is not text.
type Error struct {
	Line         int  // 1-based
	Byte         byte // the first invalid byte
	looksLikeDER bool // whether it begins as certificates and keys in DER do
	isMixedPEM   bool // see [pemfile.MixesEncodings]
}

func (e *Error) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Problem()) }

// Problem returns the error's message without the line number, for callers that show that elsewhere.
func (e *Error) Problem() string {
	if e.isMixedPEM {
		return "this file " + pemfile.MixedEncodings
	}
	if e.looksLikeDER {
		return "this is not text, but looks like a certificate or a key in DER or PKCS #12; save it as PEM"
	}
	return fmt.Sprintf("this is not valid UTF-8 (it has the byte 0x%02x); save the file as UTF-8", e.Byte)
}

// CleanCredential cleans up a key or token. It removes surrounding space, a byte-order mark, and the quotes that
// Docker's --env-file leaves around values. It decodes s as [DecodeToUTF8] does.
func CleanCredential(s string) string {
	if decoded, err := DecodeToUTF8([]byte(s)); err == nil {
		s = string(decoded)
	}

	s = strings.TrimSpace(s)
	n := len(s)
	opensQuote := n > 1 && (s[0] == '"' || s[0] == '\'')
	if opensQuote && s[n-1] == s[0] {
		return strings.TrimSpace(s[1 : n-1])
	}
	return s
}

// PercentEncode escapes spaces, control characters, non-ASCII bytes and the bytes in extra.
func PercentEncode(s, extra string) string {
	var b strings.Builder
	for i := range len(s) {
		if c := s[i]; c <= ' ' || c >= 0x7f || strings.IndexByte(extra, c) >= 0 {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}
