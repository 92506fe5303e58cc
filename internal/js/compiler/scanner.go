package compiler

import (
	"strings"
	"unicode/utf8"
)

// token is a lexical class.
type token uint8

const (
	tokEOF      token = iota
	tokOperand        // identifier, number, string, template without substitutions, regular expression
	tokKeyword        // a word that does not end an expression, such as typeof, in, if, class or async
	tokOperator       // any punctuator that is not one of the following
	tokPostfix        // ++, --, or ! after an operand; leaves scanner.afterOperand unchanged
	tokArrow
	tokOpen  // ( [ { and the ${ of a template
	tokClose // ) ] } and the } that ends a substitution
	tokComma
	tokSemicolon
	tokColon
	tokQuestion
)

// keywords lists the words that cannot end an expression when used as keywords. Some are also valid identifiers. After
// such a word, a slash may be either a division or the start of a regular expression.
var keywords = func() map[string]bool {
	m := map[string]bool{} // true if the word can never be an identifier
	for w := range strings.FieldsSeq(
		"await case class delete do else extends for function if in instanceof new return throw typeof void while with const var import export default enum",
	) {
		m[w] = true
	}
	for w := range strings.FieldsSeq(
		"yield async of as satisfies keyof infer is asserts readonly unique let static get set abstract declare type interface namespace module",
	) {
		m[w] = false
	}
	m["await"] = false // it is an identifier outside modules and async functions
	return m
}()

// scanner is an approximate JavaScript tokenizer, accurate enough to count tokens. It never fails. Invalid input is
// left for the parser to report.
//
// Exact tokenization would require parsing, because a slash may be a division or the start of a regular expression. The
// previous token usually decides. If it does not and the choice matters, the scanner sets its field alternative, and
// [CheckSizeAndNesting] follows both interpretations.
type scanner struct {
	src string
	pos int

	tok            token
	start          int    // offset of the token in src
	text           string // text of the token, if it is a word or a regular expression
	followsNewline bool   // a line ended before the token
	isRegex        bool   // the operand is a regular expression

	afterOperand            bool   // the previous token ended an operand
	afterOperandIsUncertain bool   // it is unknown whether the previous token ended an operand
	afterDot                bool   // the previous token is . or ?.
	prevFirstByte           byte   // first byte of the previous token
	lastWord                string // the previous token, if it is a word
	bracketIsControl        []bool // for each open bracket, whether it is the ( of if, while, for or with
	templateOpens           []bool // for each open bracket, whether it is the ${ of a template

	alternative *scanner // set if a slash may be a division or a regular expression: a copy that made the other choice
}

func (s *scanner) clone() *scanner {
	c := *s
	c.bracketIsControl = append([]bool(nil), s.bracketIsControl...)
	c.templateOpens = append([]bool(nil), s.templateOpens...)
	c.alternative = nil
	return &c
}

// next advances to the next token and returns its class.
func (s *scanner) next() token {
	s.alternative = nil
	s.isRegex = false
	s.text = ""

	s.skipSpace()
	s.start = s.pos
	if s.pos >= len(s.src) {
		s.tok = tokEOF
		return s.tok
	}

	c := s.src[s.pos]
	switch {
	case isWordByte(c):
		s.scanWord()
	case isDigit(c), c == '.' && s.pos+1 < len(s.src) && isDigit(s.src[s.pos+1]):
		s.scanNumber()
	case c == '"' || c == '\'':
		s.scanString(c)
	case c == '`':
		s.pos++
		s.scanTemplate()
	case c == '/':
		s.scanSlash()
	case strings.IndexByte("([{", c) >= 0:
		s.scanOpen(c, c == '(' && s.followsControlKeyword())
	case strings.IndexByte(")]}", c) >= 0:
		s.scanClose(c)
	default:
		s.scanPunctuator(c)
	}
	return s.tok
}

// Arguments of [scanner.setToken].
const (
	endsOperand   = true
	endsNoOperand = false
	unambiguous   = false
)

// setToken records the current token, and the state needed to interpret the next token: whether this one ends an
// operand, and whether that is uncertain.
func (s *scanner) setToken(tok token, isOperandEnd, isUncertain bool) {
	s.tok = tok
	s.afterOperand = isOperandEnd
	s.afterOperandIsUncertain = isUncertain
	s.prevFirstByte = s.src[s.start]
	s.afterDot = false
	s.lastWord = ""
}

// skipSpace skips white space and comments.
func (s *scanner) skipSpace() {
	s.followsNewline = false
	for s.pos < len(s.src) {
		c := s.src[s.pos]
		switch {
		case c == '\n' || c == '\r':
			s.followsNewline = true
			s.pos++
		case c <= ' ':
			s.pos++
		case c == '/' && strings.HasPrefix(s.src[s.pos:], "//"), s.pos == 0 && strings.HasPrefix(s.src, "#!"):
			s.pos += lineEnd(s.src[s.pos:])
		case c == '/' && strings.HasPrefix(s.src[s.pos:], "/*"):
			s.skipBlockComment()
		case c >= utf8.RuneSelf && s.atUnicodeSpace():
			r, size := utf8.DecodeRuneInString(s.src[s.pos:])
			s.followsNewline = s.followsNewline || r == '\u2028' || r == '\u2029'
			s.pos += size
		default:
			return
		}
	}
}

// skipBlockComment skips the comment that begins with /* at the current position. An unterminated one extends to the
// end of the source.
func (s *scanner) skipBlockComment() {
	body, _, terminated := strings.Cut(s.src[s.pos+len("/*"):], "*/")
	if !terminated {
		s.pos = len(s.src)
		return
	}

	if strings.ContainsAny(body, "\n\r\u2028\u2029") {
		s.followsNewline = true
	}
	s.pos += len("/*") + len(body) + len("*/")
}

// lineEnd returns the length of s up to the end of its first line.
func lineEnd(s string) int {
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case c == '\n' || c == '\r':
			return i
		// In UTF-8, both Unicode line terminators begin with 0xe2.
		case c == 0xe2 && (strings.HasPrefix(s[i:], "\u2028") || strings.HasPrefix(s[i:], "\u2029")):
			return i
		}
	}
	return len(s)
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// isWordByte reports whether c begins or continues an identifier. A backslash begins an escape, and all non-ASCII bytes
// count as letters.
func isWordByte(c byte) bool {
	return ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z') || c == '_' || c == '$' || c == '#' || c == '@' ||
		c == '\\' ||
		c >= utf8.RuneSelf
}

// scanWord reads an identifier or keyword. After a dot, a keyword is only a property name.
func (s *scanner) scanWord() {
	for s.pos < len(s.src) {
		c := s.src[s.pos]
		wideSpace := c >= utf8.RuneSelf && s.atUnicodeSpace()
		if wideSpace || (!isWordByte(c) && !isDigit(c)) {
			break
		}
		s.pos++
	}

	word := s.src[s.start:s.pos]
	previousWord := s.lastWord
	if reserved, ok := keywords[word]; ok && !s.afterDot {
		s.setToken(tokKeyword, endsNoOperand, !reserved) // a word that is not reserved may be an identifier
	} else {
		s.setToken(tokOperand, endsOperand, unambiguous)
	}

	s.text = word
	s.lastWord = word
	// The "(" after "for await" belongs to the for statement.
	if word == "await" && previousWord == "for" {
		s.lastWord = "for"
	}
}

// atUnicodeSpace reports whether the next character is a non-ASCII space or line terminator.
func (s *scanner) atUnicodeSpace() bool {
	r, _ := utf8.DecodeRuneInString(s.src[s.pos:])
	switch r {
	case '\u2028', '\u2029', '\u00a0', '\ufeff', '\u1680', '\u202f', '\u205f', '\u3000':
		return true
	}
	return '\u2000' <= r && r <= '\u200a'
}

// scanNumber reads a numeric literal. Here and in skipAlnum, c|0x20 converts an ASCII letter to lower case.
func (s *scanner) scanNumber() {
	s.skipAlnum()
	mayHaveFraction := s.src[s.start] != '0' || s.pos == s.start+1 // unlike 0x1f or 017
	if mayHaveFraction && s.pos < len(s.src) && s.src[s.pos] == '.' {
		s.pos++
		if s.pos < len(s.src) && (isDigit(s.src[s.pos]) || s.src[s.pos]|0x20 == 'e') {
			s.skipAlnum()
		}
	}
	s.setToken(tokOperand, endsOperand, unambiguous)
}

// skipAlnum skips letters and digits, and the sign of an exponent.
func (s *scanner) skipAlnum() {
	hex := s.src[s.start] == '0' && s.start+1 < len(s.src) && s.src[s.start+1]|0x20 == 'x'
	for ; s.pos < len(s.src); s.pos++ {
		c := s.src[s.pos]
		startsExponent := !hex && s.pos > s.start && s.src[s.pos-1]|0x20 == 'e'
		switch {
		case startsExponent && (c == '+' || c == '-'): // the sign of an exponent
		case isDigit(c), c == '_', 'a' <= c|0x20 && c|0x20 <= 'z':
		default:
			return
		}
	}
}

// scanString skips a string literal. An unterminated one ends at the end of the line.
func (s *scanner) scanString(quote byte) {
	for s.pos++; s.pos < len(s.src); s.pos++ {
		switch s.src[s.pos] {
		case '\\':
			s.pos++
			if strings.HasPrefix(s.src[min(s.pos, len(s.src)):], "\r\n") {
				s.pos++
			}
		case quote:
			s.pos++
			s.setToken(tokOperand, endsOperand, unambiguous)
			return
		case '\n', '\r':
			s.setToken(tokOperand, endsOperand, unambiguous)
			return
		}
	}
	s.pos = len(s.src)
	s.setToken(tokOperand, endsOperand, unambiguous)
}

// scanTemplate skips the text of a template up to its end or to a substitution.
func (s *scanner) scanTemplate() {
	for ; s.pos < len(s.src); s.pos++ {
		switch s.src[s.pos] {
		case '\\':
			s.pos++
		case '`':
			s.pos++
			s.setToken(tokOperand, endsOperand, unambiguous)
			return
		case '$':
			if s.pos+1 < len(s.src) && s.src[s.pos+1] == '{' {
				s.pos++
				const isControl = false
				s.scanOpen('$', isControl)
				return
			}
		}
	}
	s.pos = len(s.src)
	s.setToken(tokOperand, endsOperand, unambiguous)
}

// followsControlKeyword reports whether a "(" at the current position follows if, while, for or with. If so, a slash
// after the matching ")" begins a regular expression.
func (s *scanner) followsControlKeyword() bool {
	switch s.lastWord {
	case "if", "while", "for", "with":
		return s.tok == tokKeyword
	}
	return false
}

// scanOpen reads an opening bracket. c is '$' for the "${" of a template, and control is true for the "(" of if, while,
// for or with.
func (s *scanner) scanOpen(c byte, control bool) {
	s.pos++
	s.bracketIsControl = append(s.bracketIsControl, control)
	s.templateOpens = append(s.templateOpens, c == '$')
	s.setToken(tokOpen, endsNoOperand, unambiguous)
}

// scanClose reads a closing bracket. If it ends a substitution, the rest of the template is read too.
func (s *scanner) scanClose(c byte) {
	s.pos++
	wasControl := false
	if innermost := len(s.bracketIsControl) - 1; innermost >= 0 {
		endsSubstitution := s.templateOpens[innermost]
		wasControl = s.bracketIsControl[innermost]
		s.bracketIsControl = s.bracketIsControl[:innermost]
		s.templateOpens = s.templateOpens[:innermost]
		if endsSubstitution && c == '}' {
			s.scanTemplate()
			if s.tok == tokOperand { // the template has ended, without another substitution
				s.tok = tokClose
			}
			return
		}
	}

	// The ")" of a control statement ends no operand. A "}" may end either a block or an object literal.
	endsControl := c == ')' && wasControl
	isAmbiguous := c == '}'
	s.setToken(tokClose, !endsControl, isAmbiguous)
}
