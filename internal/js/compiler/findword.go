package compiler

import (
	"bytes"
	"regexp"
	"unicode/utf8"
)

// findWord returns the start and end of the first match of re that continues neither a name nor a member access, or
// nil. re should begin with a literal: package regexp then skips to it, whereas a leading \b or character class makes
// it step through every byte of a large bundle.
func findWord(re *regexp.Regexp, code []byte) []int {
	for from := 0; ; {
		at := re.FindIndex(code[from:])
		if at == nil {
			return nil
		}
		start := from + at[0]
		member := bytes.HasSuffix(code[:start], []byte(".")) && !bytes.HasSuffix(code[:start], []byte("..."))
		if start == 0 || !isASCIIName(code[start-1]) && !member {
			return []int{start, from + at[1]}
		}
		from = start + 1
	}
}

// isASCIIName reports whether c is an ASCII character of a name. Other bytes may end a space or a byte order mark.
func isASCIIName(c byte) bool { return c < utf8.RuneSelf && isWordByte(c) || '0' <= c && c <= '9' }
