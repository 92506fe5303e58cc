package text

import (
	"strings"
	"unicode"
)

// Printable replaces the characters with which foreign text could control a terminal or appear in another order:
// control characters and bidirectional controls. It keeps line feeds and tabs.
func Printable(s string) string { return replaceControls(s, "\n\t") }

// PrintableLine is like [Printable], but also replaces line feeds and tabs.
func PrintableLine(s string) string { return replaceControls(s, "") }

func replaceControls(s, except string) string {
	return strings.Map(func(r rune) rune {
		if unicode.In(r, unicode.Cc, unicode.Bidi_Control) && !strings.ContainsRune(except, r) {
			return unicode.ReplacementChar
		}
		return r
	}, s)
}
