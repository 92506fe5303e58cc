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
		start := i
		name := ""
		switch pattern[i] {
		case '\\':
			i += 2
			continue
		case '{':
			inBraces = true
			i++
			continue
		case '}': // closes braces that contain only fixed text
			inBraces = false
			_, i = modifierAt(pattern, i+1)
			continue
		case ':': // a named group, as in :id or :id(\d+)
			rest := pattern[i+1:]
			name = rest[:len(rest)-len(strings.TrimLeftFunc(rest, isNameRune))]
			i = skipRegexp(pattern, i+1+len(name))
		case '(': // a regular expression
			i = skipRegexp(pattern, i)
		case '*': // a wildcard
			i++
		default:
			i++
			continue
		}

		// A group has just been read. Those without a name are numbered.
		if name == "" {
			name = strconv.Itoa(unnamedCount)
			unnamedCount++
		}

		source := pattern[start:i]
		// An affix is fixed text that is optional or repeated together with the group.
		hasAffix := isPath && start > 0 && pattern[start-1] == '/'
		// The group is in braces, as in "{-:id.txt}?". Skip to their end, where its modifier is.
		if inBraces {
			hasAffix = pattern[start-1] != '{' || !strings.HasPrefix(pattern[i:], "}")
			i = skipToClosingBrace(pattern, i) + 1
			inBraces = false
		}

		var groupModifier byte
		groupModifier, i = modifierAt(pattern, i)
		// Without an affix, a group with * matches the empty string rather than nothing.
		optional := groupModifier == '?' || (groupModifier == '*' && hasAffix)
		groups = append(groups, group{name: name, optional: optional, source: source})
	}
	return groups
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
