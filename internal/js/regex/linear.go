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

	hasChoice := []bool{false}         // for each open group, whether it has a quantifier or alternatives
	mayBacktrackExponentially := false // a repeated group has a quantifier or alternatives
	inClass := false

	for rest := pattern.Source; rest != ""; {
		c := rest[0]
		consumed := 1
		piece := rest[:1] // the translation of the consumed bytes
		switch {
		case c == '\\' || c >= utf8.RuneSelf:
			piece, consumed = linearCharacter(rest, inClass, pattern.HasFlag('i'))
			if consumed == 0 {
				return ""
			}
			beforeHyphen := strings.HasPrefix(rest[consumed:], "-") && !strings.HasPrefix(rest[consumed:], "-]")
			looksLikeRange := beforeHyphen || strings.HasSuffix(out.String(), "-")
			if inClass && isClassEscape(rest) && looksLikeRange {
				return "" // in JavaScript, a hyphen next to a class escape does not form a range
			}
		case inClass:
			inClass = c != ']'
			if c == '[' {
				piece = `\[`
			}
		case c == '[':
			inClass = true
			if strings.HasPrefix(rest, "[]") || strings.HasPrefix(rest, "[^]") {
				return "" // Go has no empty classes
			}
		case c == '(':
			hasChoice = append(hasChoice, false)
			piece = "(?:"
			consumed = groupOpeningLength(rest)
			if consumed == 0 {
				return ""
			}
		case c == ')' && len(hasChoice) > 1:
			groupHasChoice := hasChoice[len(hasChoice)-1]
			hasChoice = hasChoice[:len(hasChoice)-1]
			hasChoice[len(hasChoice)-1] = hasChoice[len(hasChoice)-1] || groupHasChoice
			isRepeated := len(rest) > 1 && strings.IndexByte("*+{", rest[1]) >= 0
			mayBacktrackExponentially = mayBacktrackExponentially || (groupHasChoice && isRepeated)
		case c == '.' && pattern.HasFlag('s'):
			piece = "(?s:.)"
		case c == '.':
			piece = `[^\n\r\x{2028}\x{2029}]`
		case (c == '^' || c == '$') && pattern.HasFlag('m'):
			return "" // Go has other line terminators
		case c == '{' && leadingZero.MatchString(rest):
			return "" // Go would take the count for a literal
		case strings.IndexByte("*+?|", c) >= 0, c == '{' && strings.Contains(rest[:quantifierLength(rest)], ","):
			hasChoice[len(hasChoice)-1] = true
		}

		out.WriteString(piece)
		rest = rest[consumed:]
	}

	if !mayBacktrackExponentially {
		return ""
	}
	return out.String()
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
	r, n := utf8.DecodeRuneInString(s)
	if r == '\\' {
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
		case c == 'x' || c == 'u':
			n = map[byte]int{'x': 4, 'u': 6}[c] // the length of the escape
			code, err := strconv.ParseUint(s[2:min(n, len(s))], 16, 16)
			if err != nil || len(s) < n {
				return "", 0
			}
			r = rune(code)
		case c < utf8.RuneSelf && !isAlphanumeric(c):
			r = rune(c)
			n = 2
		default:
			return "", 0
		}
	}

	needsSurrogates := r > 0xffff || !utf8.ValidRune(r)
	needsUnicodeFolding := ignoreCase && r >= utf8.RuneSelf
	if needsSurrogates || needsUnicodeFolding {
		return "", 0
	}
	return fmt.Sprintf(`\x{%x}`, r), n
}

// isAlphanumeric reports whether c is an ASCII digit or letter. c|0x20 is the lower case of a letter.
func isAlphanumeric(c byte) bool { return ('0' <= c && c <= '9') || ('a' <= c|0x20 && c|0x20 <= 'z') }
