package compiler

import (
	"bytes"
	"regexp"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// FindName returns the position of name in src. It prefers an export, then a declaration, then the first occurrence. It
// returns zeros if the name does not occur.
func FindName(src Source, name string) (line, column int) {
	// The contexts in which the name can occur, from least to most preferred.
	const (
		mentioned = iota
		declared
		exported
	)

	bestOffset := -1
	bestContext := -1
	context := mentioned
	openBraces := 0

	s := scanner{src: string(src.Code)}
	for s.next() != tokEOF {
		// The cases without statements are tokens that keep the current context. s.prevFirstByte is the first byte of
		// the token that s.next has just read.
		switch {
		case s.text == "export", s.text == "exports":
			context = exported
			openBraces = 0
		case s.text == "const", s.text == "let", s.text == "var", s.text == "function", s.text == "class":
			context = max(context, declared)
		case s.tok == tokOperand && s.text == name:
			if context > bestContext {
				bestOffset = s.start
				bestContext = context
			}
			context = mentioned
		case s.tok == tokKeyword: // a keyword such as "default", "async" or "as"
		case s.tok == tokOperator && (s.prevFirstByte == '.' || s.prevFirstByte == '*'):
			// This is the operator in "exports.name" or "function* name".
		case s.tok == tokOpen && s.prevFirstByte == '{':
			openBraces++
		case context == exported && openBraces == 1 && (s.tok == tokOperand || s.tok == tokComma):
			// This is a list such as export { other, name }.
		default:
			context = mentioned
			openBraces = 0
		}
	}

	if bestOffset < 0 {
		return 0, 0
	}
	at := src.errorAt(0, bestOffset, "") // only its position is used, so it needs no kind or message
	return at.Line, at.Column
}

// superCall matches super() calls. It also matches the same text in comments and strings.
var superCall = regexp.MustCompile(`super\s*\(`)

// superCalls returns the positions of a module's super calls in goja's format: columns count UTF-16 code units.
func superCalls(src Source) []string {
	var list []string
	rest := src.Code
	line := 1
	column := 1
	for {
		at := findWord(superCall, rest)
		if at == nil {
			break
		}
		line, column = advance(line, column, rest[:at[0]])
		list = append(list, src.File()+":"+strconv.Itoa(line)+":"+strconv.Itoa(column))
		line, column = advance(line, column, rest[at[0]:at[1]])
		rest = rest[at[1]:]
	}
	return list
}

// advance returns the line and column at the end of text, given those at its start.
func advance(line, column int, text []byte) (int, int) {
	if i := bytes.LastIndexByte(text, '\n'); i >= 0 {
		line += bytes.Count(text, []byte("\n"))
		column = 1
		text = text[i+1:]
	}
	for _, r := range string(text) {
		column += utf16.RuneLen(r)
	}
	return line, column
}

// findWord returns the start and end of the first match of re, or nil. It skips matches that follow an identifier
// character or the dot of a member access. re should begin with a literal, which package regexp can search for quickly.
// A leading \b or character class would make it step through every byte of a large bundle.
func findWord(re *regexp.Regexp, code []byte) []int {
	for from := 0; ; {
		at := re.FindIndex(code[from:])
		if at == nil {
			return nil
		}

		start := from + at[0]
		member := bytes.HasSuffix(code[:start], []byte(".")) && !bytes.HasSuffix(code[:start], []byte("..."))
		if start == 0 || (!isASCIIName(code[start-1]) && !member) {
			return []int{start, from + at[1]}
		}
		from = start + 1
	}
}

// isASCIIName reports whether c is an ASCII identifier character. Non-ASCII bytes are excluded, because they may belong
// to a Unicode space or a byte order mark.
func isASCIIName(c byte) bool { return (c < utf8.RuneSelf && isWordByte(c)) || isDigit(c) }
