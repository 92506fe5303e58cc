// Package text decodes text files as editors save them: Windows writes UTF-16, or puts a byte-order mark in front.
// Everything that takes the content of a file as text decodes it here, so that a file means the same everywhere.
package text

import (
	"bytes"
	"fmt"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/dgate-io/caddy-dgate/internal/lib/text/pemfile"
)

// derPrefix is how a certificate, a key or an archive of both begins in its binary form, DER.
const derPrefix = "\x30\x82"

// DecodeToUTF8 returns the text of a file as UTF-8 without a byte-order mark. The file may be UTF-8, or UTF-16 with a
// mark. Nothing else is changed: line breaks stay as they are. For anything else, such as binary data or text in an
// older encoding, it returns an [*Error].
func DecodeToUTF8(data []byte) ([]byte, error) {
	decoded, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	if err != nil {
		return nil, err
	}
	if err := checkDecoded(data, decoded); err != nil {
		return nil, err
	}
	return decoded, nil
}

// checkDecoded returns an [*Error] unless decoded, which was made from data, is valid text.
func checkDecoded(data, decoded []byte) error {
	// A block that was appended to UTF-16 decodes as other characters, and would be lost without an error.
	if nul := bytes.IndexByte(data, 0); nul >= 0 && pemfile.MixesEncodings(string(data)) {
		return &Error{Line: lineAt(data, nul), problem: "this file " + pemfile.MixedEncodings}
	}

	isUTF16 := bytes.HasPrefix(data, []byte("\xff\xfe")) || bytes.HasPrefix(data, []byte("\xfe\xff"))
	for i := 0; i < len(decoded); {
		r, size := utf8.DecodeRune(decoded[i:])
		var problem string
		switch {
		case r == 0:
			problem = "this has a zero byte, like UTF-32 or UTF-16 without a byte order mark; save the file as UTF-8"
		case r == utf8.RuneError && isUTF16: // the decoder puts it in place of what is invalid
			problem = "this is not valid UTF-16; save the file as UTF-8"
		case r == utf8.RuneError && size == 1:
			problem = "this is not valid UTF-8; save the file as UTF-8"
		default:
			i += size
			continue
		}

		if bytes.HasPrefix(data, []byte(derPrefix)) {
			problem = "this is not text, but looks like a certificate or a key in DER or PKCS #12; save it as PEM"
		}
		return &Error{Line: lineAt(decoded, i), problem: problem}
	}
	return nil
}

func lineAt(text []byte, offset int) int { return 1 + bytes.Count(text[:offset], []byte("\n")) }

// Error says where a file is not text. It has nothing of the content, which may be a secret.
type Error struct {
	Line    int // 1-based
	problem string
}

func (e *Error) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.problem) }

// Problem returns the error's message without the line number, for callers that show that elsewhere.
func (e *Error) Problem() string { return e.problem }

// DecodeCredential is [CleanCredential] for a key or token that may come from a file. It fails if s is not text,
// because s would otherwise become another credential than its owner sees.
func DecodeCredential(s string) (string, error) {
	decoded, err := DecodeToUTF8([]byte(s))
	return trimCredential(string(decoded)), err
}

// CleanCredential cleans up a key or token. It removes surrounding space, a byte-order mark, and the quotes that
// Docker's --env-file leaves around values. It decodes s as [DecodeToUTF8] does, unless s is not text.
func CleanCredential(s string) string {
	if credential, err := DecodeCredential(s); err == nil {
		return credential
	}
	return trimCredential(s)
}

func trimCredential(s string) string {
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
