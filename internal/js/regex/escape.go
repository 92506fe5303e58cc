package regex

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// With the u flag, ECMA-262 rejects unnecessary escapes such as \_, an unmatched "]", "{" or "}", and ranges that start
// or end with \w. Earlier releases of DGate accepted this syntax. For compatibility, it is rewritten to have the same
// meaning as without the flag.

// syntaxCharacters lists the characters that are special outside a character class. Escaping them is always valid.
const syntaxCharacters = `^$\.*+?()[]{}|/`

// strictEscape returns the form of a character or escape that is valid with the u flag.
func strictEscape(c string, inClass bool) string {
	if len(c) < 2 || c[0] != '\\' {
		return c
	}

	r, _ := utf8.DecodeRuneInString(c[1:])
	switch {
	case r >= utf8.RuneSelf, unicode.IsLetter(r) && !strings.ContainsRune("bBcdDfknpPrsStuvwWx", r):
		// The backslash is unnecessary.
		return c[1:]
	case unicode.IsLetter(r), unicode.IsDigit(r), strings.ContainsRune(syntaxCharacters, r), r == '-' && inClass:
		return c
	}
	return fmt.Sprintf(`\x%02x`, r)
}

// isClassEscape reports whether s starts with an escape that stands for a set, such as \d or \p{L}.
func isClassEscape(s string) bool {
	return len(s) > 1 && s[0] == '\\' && strings.IndexByte("dDsSwWpP", s[1]) >= 0
}

// quantifierLength returns the length of the {n}, {n,} or {n,m} that s starts with, or 0.
func quantifierLength(s string) int {
	const digits = "0123456789"
	rest := strings.TrimLeft(s[1:], digits)
	if len(rest) == len(s)-1 {
		return 0
	}

	if upper, ok := strings.CutPrefix(rest, ","); ok {
		rest = strings.TrimLeft(upper, digits)
	}
	if !strings.HasPrefix(rest, "}") {
		return 0
	}
	return len(s) - len(rest) + 1
}

// consumeRawCharacter consumes a character or an escape, and returns it as it is written.
func (t *translator) consumeRawCharacter() string {
	rest := t.src[t.pos:]
	_, n := utf8.DecodeRuneInString(rest)
	if rest[0] == '\\' && len(rest) > 1 {
		_, escapedLen := utf8.DecodeRuneInString(rest[1:])
		n += escapedLen
		if t.unicodeMode && strings.IndexByte("upP", rest[1]) >= 0 && strings.HasPrefix(rest[2:], "{") {
			if end := strings.IndexByte(rest, '}'); end > 0 {
				n = end + 1
			} else {
				n = len(rest) // goja rejects the unterminated escape
			}
		}
	}

	t.pos += n
	return rest[:n]
}

// readCharacter reads a character or an escape in a pattern with the flag u or v. It reports only errors for which it
// can suggest a fix, and leaves other validation to goja.
func (t *translator) readCharacter(inClass bool) (string, error) {
	c := t.consumeRawCharacter()
	if !isClassEscape(c) || len(c) == 2 {
		return strictEscape(c, inClass), nil
	}

	switch name := strings.TrimSuffix(c[3:], "}"); { // c is \p{name} or \P{name}
	case unicode.Scripts[name] != nil:
		return "", fmt.Errorf(`\p{%s} is not supported; write \p{Script=%[1]s}`, name)
	case strings.HasPrefix(name, "RGI_"), name == "Basic_Emoji", name == "Emoji_Keycap_Sequence":
		return "", fmt.Errorf(
			`\p{%s} is not supported; write \p{Emoji_Presentation} or \p{Extended_Pictographic}`, name,
		)
	}
	return c, nil
}
