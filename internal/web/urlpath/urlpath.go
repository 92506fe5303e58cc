// Package urlpath compares, cleans and edits the paths of URLs as they are sent, with their escapes. It does not deal
// with requests or queries.
//
// A path has three forms: escaped as it is sent (/a%20b%2Fc), normal for comparing (/a b%2Fc), and fully decoded
// (/a b/c). [Readings] lists the other paths that a server may take it for. Package router explains how those keep a
// request from avoiding a guard, such as a login.
package urlpath

import (
	"net/url"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
)

// NormalOf returns the path of a URL in the form in which paths and patterns are compared. That form is decoded, except
// for %2F, which must not become a slash. A literal % that would look like the beginning of %2F or %25 is written as
// %25. Use [DecodeNormal] to decode a part of the result fully.
func NormalOf(u *url.URL) string {
	if u.RawPath != "" { // otherwise no slash is escaped
		if escaped := u.EscapedPath(); hasEscapedSlash(escaped) {
			return Normalize(escaped)
		}
	}
	if strings.IndexByte(u.Path, '%') < 0 {
		return u.Path
	}
	return escapePercents.Replace(u.Path)
}

// Normalize is [NormalOf] for an escaped path, or a part of one. A % that begins no escape stands for itself.
func Normalize(escaped string) string {
	if strings.IndexByte(escaped, '%') < 0 {
		return escaped
	}
	parts := strings.Split(strings.ReplaceAll(escaped, "%2f", "%2F"), "%2F")
	for i, part := range parts {
		parts[i] = escapePercents.Replace(decode(part))
	}
	return strings.Join(parts, "%2F")
}

// DecodeNormal decodes the escapes that remain in a part of a normal path: a%2Fb becomes a/b.
func DecodeNormal(normal string) string {
	if strings.IndexByte(normal, '%') < 0 {
		return normal
	}
	return unescapeNormal.Replace(normal)
}

//nolint:gochecknoglobals // they never change
var (
	escapePercents = strings.NewReplacer("%2F", "%252F", "%25", "%2525")
	unescapeNormal = strings.NewReplacer("%2F", "/", "%25", "%")
)

func hasEscapedSlash(escaped string) bool {
	return strings.Contains(escaped, "%2F") || strings.Contains(escaped, "%2f")
}

// decode resolves all escapes that are valid.
func decode(text string) string {
	var b strings.Builder
	for len(text) > 0 {
		n := encodedLen(text)
		if n == 1 {
			b.WriteByte(text[0])
		} else {
			b.WriteByte(unhex(text[1])<<4 | unhex(text[2]))
		}
		text = text[n:]
	}
	return b.String()
}

// encodedLen returns the length of the first character of a path: 3 for a valid escape such as %2F, and otherwise 1.
func encodedLen(escaped string) int {
	if len(escaped) >= 3 && escaped[0] == '%' && isHex(escaped[1]) && isHex(escaped[2]) {
		return 3
	}
	return 1
}

func isHex(c byte) bool { return (c >= '0' && c <= '9') || (c|0x20 >= 'a' && c|0x20 <= 'f') }

func unhex(c byte) byte {
	if c <= '9' {
		return c - '0'
	}
	return (c | 0x20) - 'a' + 10 // 0x20 makes a letter lower case
}

// SetEscaped sets the path of a URL from its escaped form. Each character is sent as it is written there, if that is
// allowed.
func SetEscaped(u *url.URL, escaped string) {
	u.Path = decode(escaped)
	u.RawPath = escaped
}

// EscapeInvalidChars escapes the characters that clients send in paths although RFC 3986 forbids them, such as |. If a
// path has one, net/url discards all of its escapes, which turns %2F into a slash.
func EscapeInvalidChars(escaped string) string { return text.PercentEncode(escaped, "\"#<>?\\^`{|}") }

// Param is a parameter of a route's pattern, with its unescaped value.
type Param struct{ Name, Value string }
