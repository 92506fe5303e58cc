package regex

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// goja matches by backtracking, which takes exponential time to reject an input for a pattern such as ^(\w+\s?)*$. Go's
// regexp package rejects such input in linear time, so it is tried first.

// The characters of JavaScript's \s and \S, as the contents of a character class in Go's syntax.
const (
	spaces    = `\t-\r \xa0\x{1680}\x{2000}-\x{200a}\x{2028}\x{2029}\x{202f}\x{205f}\x{3000}\x{feff}`
	notSpaces = `\x00-\x08\x0e-\x1f!-\x9f\xa1-\x{167f}\x{1681}-\x{1fff}\x{200b}-\x{2027}\x{202a}-\x{202e}\x{2030}-\x{205e}` +
		`\x{2060}-\x{2fff}\x{3001}-\x{fefe}\x{ff00}-\x{10ffff}`
)

// CompileLinear returns a Go regexp that matches the same inputs as pattern in a search from index 0. There are two
// exceptions. The y flag is ignored, so the result may match more inputs. With the i flag, the results may differ for
// inputs that contain U+017F or U+212A.
//
// Only a pattern that risks exponential backtracking is translated: it must repeat a group that contains a quantifier
// or an alternation. CompileLinear returns nil for other patterns, and for syntax that Go lacks or interprets
// differently.
func CompileLinear(pattern OriginalPattern) *regexp.Regexp {
	source := linearSource(pattern)
	if source == "" {
		return nil
	}
	re, _ := regexp.Compile(source) // re is nil if a repeat count exceeds 1000
	return re
}

// linearSource translates pattern to Go's syntax for [CompileLinear]. It returns "" if pattern is not eligible.
func linearSource(pattern OriginalPattern) string {
	repeatsGroup := strings.Contains(pattern.Source, ")*") || strings.Contains(pattern.Source, ")+") ||
		strings.Contains(pattern.Source, "){")
	if pattern.HasFlag('v') || !repeatsGroup {
		return ""
	}

	var out strings.Builder
	if pattern.HasFlag('i') {
		out.WriteString("(?i)")
	}

	t := linearTranslator{pattern: pattern}
	for rest := pattern.Source; rest != ""; {
		piece, n := t.translateToken(rest, out.String())
		if n == 0 {
			return ""
		}
		out.WriteString(piece)
		rest = rest[n:]
	}

	if !t.repeatsChoice {
		return ""
	}
	return out.String()
}

// linearTranslator holds the state of [linearSource]. A choice is a quantifier or an alternation.
type linearTranslator struct {
	pattern       OriginalPattern
	inClass       bool
	hasChoice     []bool // for each open group, whether it contains a choice
	repeatsChoice bool   // whether a repeated group contains a choice
}

// translateToken translates the token at the start of s. before is the output so far. n is the number of bytes
// consumed, or 0 if there is no translation.
func (t *linearTranslator) translateToken(s, before string) (piece string, n int) {
	c := s[0]
	switch {
	case c == '\\' || c >= utf8.RuneSelf:
		piece, n = linearCharacter(s, t.inClass, t.pattern.HasFlag('i'))
		if t.inClass && n > 0 && isClassEscape(s) && looksLikeRange(before, s[n:]) {
			return "", 0 // in JavaScript, a hyphen next to a class escape does not form a range
		}
		return piece, n
	case !t.inClass:
		return t.translateOutsideClass(s)
	case c == '[':
		return `\[`, 1
	case c == ']':
		t.inClass = false
	}
	return s[:1], 1
}

// looksLikeRange reports whether Go would take a member of a class for the end or the start of a range, given the text
// around it.
func looksLikeRange(before, after string) bool {
	return strings.HasSuffix(before, "-") || (strings.HasPrefix(after, "-") && !strings.HasPrefix(after, "-]"))
}

// translateOutsideClass is translateToken for an unescaped ASCII character that is not in a class.
func (t *linearTranslator) translateOutsideClass(s string) (piece string, n int) {
	switch s[0] {
	case '[':
		if strings.HasPrefix(s, "[]") || strings.HasPrefix(s, "[^]") {
			return "", 0 // Go has no empty classes
		}
		t.inClass = true
	case '(':
		t.hasChoice = append(t.hasChoice, false)
		return "(?:", groupOpeningLength(s)
	case ')':
		isRepeated := len(s) > 1 && strings.IndexByte("*+{", s[1]) >= 0
		t.closeGroup(isRepeated)
	case '.':
		if t.pattern.HasFlag('s') {
			return "(?s:.)", 1
		}
		return `[^\n\r\x{2028}\x{2029}]`, 1
	case '^', '$':
		if t.pattern.HasFlag('m') {
			return "", 0 // Go has other line terminators
		}
	case '{':
		if leadingZero.MatchString(s) {
			return "", 0 // Go would take the count for a literal
		}
		if strings.Contains(s[:quantifierLength(s)], ",") {
			t.noteChoice()
		}
	case '*', '+', '?', '|':
		t.noteChoice()
	}
	return s[:1], 1
}

// noteChoice records a choice in the innermost open group, if there is one.
func (t *linearTranslator) noteChoice() {
	if len(t.hasChoice) > 0 {
		t.hasChoice[len(t.hasChoice)-1] = true
	}
}

// closeGroup ends the innermost open group, if there is one. Its choices also count for the group around it.
func (t *linearTranslator) closeGroup(isRepeated bool) {
	if len(t.hasChoice) == 0 {
		return
	}

	last := len(t.hasChoice) - 1
	hadChoice := t.hasChoice[last]
	t.hasChoice = t.hasChoice[:last]
	if hadChoice {
		t.noteChoice()
		t.repeatsChoice = t.repeatsChoice || isRepeated
	}
}

var (
	// leadingZero matches a repeat count that Go treats as a literal.
	leadingZero = regexp.MustCompile(`^\{(?:\d+,)?0\d`)
	plainGroup  = regexp.MustCompile(`^\((?:\?:|\?<\w+>)?`)
)

// groupOpeningLength returns the length of the group prefix at the start of s, such as "(" or "(?:". It returns 0 for a
// lookaround or a modifier group.
func groupOpeningLength(s string) int {
	n := len(plainGroup.FindString(s))
	if strings.HasPrefix(s[n:], "?") {
		return 0
	}
	return n
}

// linearCharacter translates the escape or non-ASCII character at the start of s to Go's syntax. n is the number of
// bytes consumed, or 0 if there is no translation.
func linearCharacter(s string, inClass, ignoreCase bool) (piece string, n int) {
	if s[0] != '\\' {
		r, size := utf8.DecodeRuneInString(s)
		return linearLiteral(r, size, ignoreCase)
	}
	if len(s) < 2 {
		return "", 0
	}

	switch c := s[1]; {
	case c == 's' || c == 'S':
		members := map[byte]string{'s': spaces, 'S': notSpaces}[c]
		if !inClass {
			members = "[" + members + "]"
		}
		return members, 2
	case strings.IndexByte("dDwWfnrtv", c) >= 0, !inClass && (c == 'b' || c == 'B'):
		return s[:2], 2
	case c == 'x':
		return linearHexEscape(s, len(`\xFF`), ignoreCase)
	case c == 'u':
		return linearHexEscape(s, len(`\uFFFF`), ignoreCase)
	case c < utf8.RuneSelf && !isAlphanumeric(c):
		return linearLiteral(rune(c), 2, ignoreCase)
	}
	return "", 0
}

// linearHexEscape is [linearCharacter] for a hexadecimal escape of the given size in bytes.
func linearHexEscape(s string, size int, ignoreCase bool) (piece string, n int) {
	if len(s) < size {
		return "", 0
	}
	code, err := strconv.ParseUint(s[2:size], 16, 16)
	if err != nil {
		return "", 0
	}
	return linearLiteral(rune(code), size, ignoreCase)
}

// linearLiteral is [linearCharacter] for the character r, which takes size bytes in the pattern.
func linearLiteral(r rune, size int, ignoreCase bool) (piece string, n int) {
	needsSurrogates := r > 0xffff || !utf8.ValidRune(r)
	needsUnicodeFolding := ignoreCase && r >= utf8.RuneSelf
	if needsSurrogates || needsUnicodeFolding {
		return "", 0
	}
	return fmt.Sprintf(`\x{%x}`, r), size
}

// isAlphanumeric reports whether c is an ASCII digit or letter. c|0x20 is the lower case of a letter.
func isAlphanumeric(c byte) bool { return ('0' <= c && c <= '9') || ('a' <= c|0x20 && c|0x20 <= 'z') }
