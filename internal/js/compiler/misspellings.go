package compiler

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// Misspelling is a word in the entry module that is almost the name of a hook. It may be anything, such as a type.
// Only the runtime can tell whether it is an exported function.
type Misspelling struct {
	Word string
	Hook string
}

// plainName excludes names such as _errorHandler and errorHandler2, which differ from a hook on purpose.
var plainName = regexp.MustCompile(`^[A-Za-z][A-Za-z_]*[A-Za-z]$`)

// findMisspellings returns the distinct words of code that differ from one of the hooks only by case and one typo.
func findMisspellings(code []byte, hooks []string) []Misspelling {
	isSeparator := func(r rune) bool { return r >= utf8.RuneSelf || !isASCIIName(byte(r)) }
	seen := map[string]bool{}

	var found []Misspelling
	for field := range bytes.FieldsFuncSeq(code, isSeparator) {
		if seen[string(field)] {
			continue
		}
		word := string(field)
		seen[word] = true

		i := slices.IndexFunc(hooks, func(hook string) bool { return isWithinOneTypo(word, hook) })
		if i >= 0 && word != hooks[i] && plainName.MatchString(word) {
			found = append(found, Misspelling{Word: word, Hook: hooks[i]})
		}
	}
	return found
}

// isWithinOneTypo reports whether two ASCII words are equal, apart from their case and from at most one letter that is
// added, replaced, or swapped with the next.
func isWithinOneTypo(a, b string) bool {
	// Remove what they have in common at both ends.
	for a != "" && b != "" && strings.EqualFold(a[:1], b[:1]) {
		a = a[1:]
		b = b[1:]
	}
	for a != "" && b != "" && strings.EqualFold(a[len(a)-1:], b[len(b)-1:]) {
		a = a[:len(a)-1]
		b = b[:len(b)-1]
	}

	if len(a) == 2 {
		swapped := a[1:] + a[:1]
		return strings.EqualFold(swapped, b)
	}
	return len(a) <= 1 && len(b) <= 1
}
