package compiler

import (
	"strings"
	"unicode/utf8"
)

// scanSlash reads a token that starts with "/": a division operator or a regular expression. If it could be either and
// the choice affects later tokens, it sets s.alternative to a scanner that made the other choice.
func (s *scanner) scanSlash() {
	regexLen, choiceMatters := regexEnd(s.src[s.pos:])
	isDivision := s.afterOperand
	mayStartStatement := s.afterOperand && s.followsNewline
	// The previous token may have ended an operand without looking like one, as in f<T> or i++.
	mayFollowOperand := s.prevFirstByte == '>' || s.prevFirstByte == '+' || s.prevFirstByte == '-' ||
		s.tok == tokPostfix
	couldBeEither := s.afterOperandIsUncertain || mayStartStatement || mayFollowOperand

	if regexLen > 0 && choiceMatters && couldBeEither {
		other := s.clone()
		if isDivision {
			other.takeRegex(regexLen)
		} else {
			other.takeDivision()
		}
		s.alternative = other
	}

	if isDivision || regexLen == 0 {
		s.takeDivision()
	} else {
		s.takeRegex(regexLen)
	}
}

func (s *scanner) takeDivision() {
	s.pos++
	if s.pos < len(s.src) && s.src[s.pos] == '=' {
		s.pos++
	}
	s.setToken(tokOperator, endsNoOperand, unambiguous)
}

// takeRegex consumes a regular expression literal of the given length, and its flags.
func (s *scanner) takeRegex(length int) {
	s.pos += length
	for s.pos < len(s.src) && isWordByte(s.src[s.pos]) && s.src[s.pos] < utf8.RuneSelf {
		s.pos++
	}
	s.setToken(tokOperand, endsOperand, unambiguous)
	s.isRegex = true
	s.text = s.src[s.start:s.pos]
}

// regexEnd returns the length of the regular expression literal at the start of s, or 0 if there is none. choiceMatters
// reports whether treating the slash as a division would change how the rest of the source is tokenized.
func regexEnd(s string) (end int, choiceMatters bool) {
	inClass := false
	for i := 1; i < len(s); i++ {
		switch c := s[i]; c {
		case '\n', '\r':
			return 0, false
		case '\\':
			i++
			choiceMatters = true
			if i < len(s) && (s[i] == '\n' || s[i] == '\r') {
				return 0, false
			}
		case '[':
			inClass = true
			choiceMatters = true
		case ']':
			inClass = false
			choiceMatters = true
		case '(', ')', '{', '}', '"', '\'', '`', ';', ',':
			choiceMatters = true
		case '*':
			choiceMatters = choiceMatters || s[i-1] == '/' // as a division, "/*" would open a comment
		case '/':
			if !inClass {
				opensComment := i+1 < len(s) && (s[i+1] == '/' || s[i+1] == '*')
				return i + 1, choiceMatters || opensComment
			}
			choiceMatters = true
		}
	}
	return 0, false
}

// scanPunctuator reads a punctuator other than a bracket or a slash.
func (s *scanner) scanPunctuator(c byte) {
	rest := s.src[s.pos:]
	switch {
	case c == ',':
		s.take(tokComma, 1)
	case c == ';':
		s.take(tokSemicolon, 1)
	case c == ':':
		s.take(tokColon, 1)
	case strings.HasPrefix(rest, "=>"):
		s.take(tokArrow, 2)
	case strings.HasPrefix(rest, "?."):
		s.take(tokOperator, 2)
		s.afterDot = true
	case strings.HasPrefix(rest, "??="):
		s.take(tokOperator, 3)
	case strings.HasPrefix(rest, "??"):
		s.take(tokOperator, 2)
	case c == '?':
		s.take(tokQuestion, 1)
	case strings.HasPrefix(rest, "++"), strings.HasPrefix(rest, "--"):
		// A postfix operator leaves an operand complete, and a prefix operator still awaits one.
		operand := s.afterOperand
		s.take(tokPostfix, 2)
		s.afterOperand = operand
		s.afterOperandIsUncertain = true
	case c == '!' && s.afterOperand && !strings.HasPrefix(rest, "!="):
		s.take(tokPostfix, 1) // TypeScript's non-null assertion, x!
		s.afterOperand = true
		s.afterOperandIsUncertain = true
	case strings.HasPrefix(rest, "..."):
		s.take(tokOperator, 3)
		s.afterDot = false
	case c == '.':
		s.take(tokOperator, 1)
		s.afterDot = true
	default:
		s.take(tokOperator, operatorLen(rest))
	}
}

// operators lists the multi-character operators, longest first.
var operators = [...]string{
	">>>=", "===", "!==", "**=", "<<=", ">>=", ">>>", "&&=", "||=", "==", "!=", "<=", ">=", "&&", "||", "**", "<<",
	">>",
	"+=", "-=", "*=", "%=", "&=", "|=", "^=",
}

// operatorLen returns the length of the operator at the start of s.
func operatorLen(s string) int {
	if len(s) < 2 || strings.IndexByte("=&|*<>", s[1]) < 0 {
		return 1
	}
	for _, op := range operators {
		if strings.HasPrefix(s, op) {
			return len(op)
		}
	}
	return 1
}

// take consumes a token of n bytes that does not end an operand.
func (s *scanner) take(tok token, n int) {
	s.pos += n
	s.setToken(tok, endsNoOperand, unambiguous)
}
