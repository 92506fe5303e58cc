package urlpattern

import (
	"strconv"
	"strings"
	"unicode"
)

// group is a capture group of a pattern. Groups are parsed from the pattern text because the results of go-urlpattern
// are incomplete: it reports unmatched groups as empty, and omits some empty groups.
type group struct {
	name     string
	optional bool   // whether an empty match is reported as undefined
	source   string // the group's text in the pattern
}

// groupsOf lists the capture groups in pattern, the normalized pattern for one URL component. isPath is true for the
// pathname, where a slash directly before a group is optional or repeated together with that group, as in "/:id*".
func groupsOf(pattern string, isPath bool) []group {
	var groups []group
	unnamedCount := 0
	inBraces := false
	for i := 0; i < len(pattern); {
		switch pattern[i] {
		case '\\':
			i += 2
		case '{':
			inBraces = true
			i++
		case '}': // closes braces that contain only fixed text
			inBraces = false
			_, i = modifierAt(pattern, i+1)
		case ':', '(', '*':
			var g group
			g, i = readGroup(pattern, i, isPath, inBraces)
			inBraces = false
			if g.name == "" {
				g.name = strconv.Itoa(unnamedCount)
				unnamedCount++
			}
			groups = append(groups, g)
		default:
			i++
		}
	}
	return groups
}

// readGroup reads the group at pattern[start], whose name is "" if it has none. It also returns the index after the
// group's closing brace and modifier, if it has those.
func readGroup(pattern string, start int, isPath, inBraces bool) (g group, end int) {
	switch pattern[start] {
	case ':': // a named group, as in :id or :id(\d+)
		rest := pattern[start+1:]
		g.name = rest[:len(rest)-len(strings.TrimLeftFunc(rest, isNameRune))]
		end = skipRegexp(pattern, start+1+len(g.name))
	case '(': // a regular expression
		end = skipRegexp(pattern, start)
	default: // a wildcard
		end = start + 1
	}
	g.source = pattern[start:end]

	// An affix is fixed text that is optional or repeated together with the group.
	hasAffix := isPath && start > 0 && pattern[start-1] == '/'
	if inBraces { // as in "{-:id.txt}?", where the modifier follows the braces
		hasAffix = pattern[start-1] != '{' || !strings.HasPrefix(pattern[end:], "}")
		end = skipToClosingBrace(pattern, end) + 1
	}

	modifier, end := modifierAt(pattern, end)
	// Without an affix, a group with * matches the empty string rather than nothing.
	g.optional = modifier == '?' || (modifier == '*' && hasAffix)
	return g, end
}

// skipToClosingBrace returns the index of the first unescaped } at or after pattern[i]. Without one, the result is at
// least len(pattern).
func skipToClosingBrace(pattern string, i int) int {
	for ; i < len(pattern) && pattern[i] != '}'; i++ {
		if pattern[i] == '\\' {
			i++
		}
	}
	return i
}

// isNameRune reports whether go-urlpattern accepts r in a group name.
func isNameRune(r rune) bool {
	return unicode.In(
		r, unicode.L, unicode.Nl, unicode.Nd, unicode.Mn, unicode.Mc, unicode.Pc, unicode.Other_ID_Start,
		unicode.Other_ID_Continue,
	)
}

// modifierAt returns the modifier (?, * or +) at pattern[i] and the index after it. If there is none, it returns 0 and
// i.
func modifierAt(pattern string, i int) (byte, int) {
	if i < len(pattern) && strings.IndexByte("?*+", pattern[i]) >= 0 {
		return pattern[i], i + 1
	}
	return 0, i
}

// skipRegexp returns the index after the parenthesized expression that starts at pattern[i], or i if none starts there.
func skipRegexp(pattern string, i int) int {
	if !strings.HasPrefix(pattern[i:], "(") {
		return i
	}
	for depth := 0; i < len(pattern); i++ {
		switch pattern[i] {
		case '\\':
			i++
		case '(':
			depth++
		case ')':
			depth--
			if depth == 0 {
				return i + 1
			}
		}
	}
	return len(pattern)
}
