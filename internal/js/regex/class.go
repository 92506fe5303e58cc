package regex

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// charSet is the contents of a character class.
type charSet struct {
	members   []string // characters, ranges and properties, in class syntax
	others    []string // expressions that match one character but cannot be written inside [...]
	sequences []string // strings from \q{…} that are empty or longer than one character
	negated   bool
	isRange   bool // whether the set is a single range, such as a-z
}

const anyCharacter = `[\s\S]`

// String returns the set as an expression that goja accepts: a plain class if possible, and otherwise an alternation.
func (s *charSet) String() string {
	members := strings.Join(s.members, "")
	if len(s.others) > 0 || len(s.sequences) > 0 {
		return s.alternation(members)
	}

	switch {
	case members == "" && s.negated:
		return anyCharacter
	case members == "":
		return `[^\s\S]` // matches nothing
	case s.negated:
		return "[^" + members + "]"
	}
	return "[" + members + "]"
}

// alternation returns the set as a group of alternatives. members is s.members, joined.
func (s *charSet) alternation(members string) string {
	sequences := slices.Clone(s.sequences) // sorted below, so that the longest string is tried first
	slices.SortStableFunc(sequences, func(a, b string) int { return len(b) - len(a) })
	alternatives := slices.Concat(sequences, s.others)
	if members != "" {
		alternatives = append(alternatives, "["+members+"]")
	}
	if slices.Contains(alternatives, "") { // the empty string must be tried last
		alternatives = append(slices.DeleteFunc(alternatives, func(w string) bool { return w == "" }), "")
	}

	union := "(?:" + strings.Join(alternatives, "|") + ")"
	if s.negated {
		return "(?:(?!" + union + ")" + anyCharacter + ")"
	}
	return union
}

// add adds the members of other to s.
func (s *charSet) add(other *charSet) {
	if other.negated {
		s.others = append(s.others, other.String())
		return
	}

	s.members = append(s.members, other.members...)
	s.others = append(s.others, other.others...)
	s.sequences = append(s.sequences, other.sequences...)
}

// translateClass translates the character class at the current position.
func (t *translator) translateClass() error {
	if !t.unicodeSets && !t.unicodeMode { // neither the v flag nor the u flag
		t.translateLegacyClass()
		return nil
	}
	if !t.unicodeSets {
		return t.translatePlainClass()
	}

	s, err := t.parseSetClass()
	if err == nil {
		t.out.WriteString(s.String())
	}
	return err
}

// translateLegacyClass translates a character class in a pattern that has neither the u flag nor the v flag.
func (t *translator) translateLegacyClass() {
	start := t.pos
	for t.pos < len(t.src) && !t.lookingAt("]") {
		t.consumeRawCharacter()
	}
	t.pos = min(t.pos+1, len(t.src)) // consumes the ], if there is one
	t.out.WriteString(t.rewriteSurrogateClass(t.src[start:t.pos]))
}

// translatePlainClass translates a character class in a pattern that has the u flag. It escapes a hyphen next to a
// class escape, so that the hyphen does not form a range.
func (t *translator) translatePlainClass() error {
	t.copyBytes(1) // the [
	if t.lookingAt("^") {
		t.copyBytes(1)
	}

	previous := ""
	for t.pos < len(t.src) && !t.lookingAt("]") {
		c, err := t.readCharacter(true /* inClass */)
		if err != nil {
			return err
		}
		looksLikeRange := c == "-" && previous != "" && !t.lookingAt("]")
		if looksLikeRange && (isClassEscape(previous) || isClassEscape(t.src[t.pos:])) { // as in [\w-a]
			c = `\-`
		}
		t.out.WriteString(c)
		previous = c
	}

	t.copyBytes(1) // the ]
	return nil
}

var errUnterminated = errors.New("unterminated character class")

// parseSetClass parses a character class in a pattern that has the v flag.
func (t *translator) parseSetClass() (*charSet, error) {
	t.pos++
	negated := t.lookingAt("^")
	if negated {
		t.pos++
	}

	s, err := t.parseOperands()
	if err != nil {
		return nil, err
	}

	if negated && len(s.sequences) > 0 {
		return nil, errors.New("a negated character class may not contain strings")
	}
	s.negated = negated
	return s, nil
}

// parseOperands parses the contents of a character class, including the closing bracket. They are either a union of
// operands, or a chain of operands that are joined by the same set operator.
func (t *translator) parseOperands() (*charSet, error) {
	s := &charSet{}
	operandCount := 0
	hasRange := false
	for t.pos < len(t.src) {
		if t.lookingAt("]") {
			t.pos++
			return s, nil
		}
		if operator := t.peekSetOperator(); operator != "" {
			if operandCount != 1 || hasRange { // as in [--c], [ab--c] and [a-z--c]
				return nil, errOperands(operator)
			}
			return t.parseOperatorChain(s, operator)
		}

		operand, err := t.parseOperand()
		if err != nil {
			return nil, err
		}
		s.add(operand)
		operandCount++
		hasRange = hasRange || operand.isRange
	}
	return nil, errUnterminated
}

// peekSetOperator returns the set operator at the current position, "--" or "&&", or "" if there is none.
func (t *translator) peekSetOperator() string {
	if t.lookingAt("--") || t.lookingAt("&&") {
		return t.src[t.pos : t.pos+2]
	}
	return ""
}

// parseOperatorChain parses the rest of a character class, from the operator that follows its first operand, left, to
// the closing bracket.
func (t *translator) parseOperatorChain(left *charSet, operator string) (*charSet, error) {
	// A lookahead for the right operand subtracts it from the left one, or intersects the two.
	lookahead := "(?!"
	if operator == "&&" {
		lookahead = "(?="
	}

	for t.peekSetOperator() == operator {
		t.pos += len(operator)
		right, err := t.parseOperand()
		if err != nil {
			return nil, err
		}
		if right.isRange {
			return nil, errOperands(operator)
		}
		if len(left.sequences) > 0 || len(right.sequences) > 0 {
			return nil, fmt.Errorf("%s is only supported between single characters, not strings", operator)
		}
		left = &charSet{others: []string{"(?:" + lookahead + right.String() + ")" + left.String() + ")"}}
	}

	if t.pos >= len(t.src) {
		return nil, errUnterminated
	}
	if other := t.peekSetOperator(); other != "" { // as in [a--b&&c]
		return nil, errOperands(other)
	}
	if !t.lookingAt("]") { // as in [a--bc]
		return nil, errOperands(operator)
	}
	t.pos++
	return left, nil
}

func errOperands(operator string) error {
	return fmt.Errorf("%s takes one character, class or property on each side: write [[…]%[1]s[…]]", operator)
}

// parseOperand parses one item of a character class: a nested class, a Unicode property, a \q{…} escape, a character or
// a range.
func (t *translator) parseOperand() (*charSet, error) {
	switch {
	case t.pos >= len(t.src):
		return nil, errUnterminated
	case t.lookingAt("["):
		return t.parseSetClass()
	case t.lookingAt(`\q{`):
		return t.parseStrings()
	}

	first, err := t.parseMember()
	if err != nil {
		return &charSet{members: []string{first}}, err
	}
	startsRange := t.lookingAt("-") && !t.lookingAt("--") && !isClassEscape(first)
	if !startsRange {
		return &charSet{members: []string{first}}, nil
	}

	t.pos++
	if t.pos >= len(t.src) || t.lookingAt("]") {
		return nil, errors.New(`with the flag v, - is written \- in a character class`)
	}
	last, err := t.parseMember()
	return &charSet{members: []string{first + "-" + last}, isRange: true}, err
}

// parseMember parses one character or escape in a character class under the v flag. It returns a form that is valid at
// any position in a class.
func (t *translator) parseMember() (string, error) {
	c, err := t.readCharacter(true /* inClass */)
	if c == "^" || c == "-" {
		c = `\` + c
	}
	return c, err
}

// parseStrings reads a \q{…} escape, which lists strings separated by |. Those of one character become ordinary
// members.
func (t *translator) parseStrings() (*charSet, error) {
	t.pos += len(`\q{`)
	s := &charSet{}
	var word []string
	for {
		if t.pos >= len(t.src) {
			return nil, errUnterminated
		}

		c, err := t.parseMember()
		if err != nil {
			return nil, err
		}
		if c != "|" && c != "}" {
			word = append(word, c)
			continue
		}

		if len(word) == 1 {
			s.members = append(s.members, word[0])
		} else {
			s.sequences = append(s.sequences, literalPattern(word))
		}
		if c == "}" {
			return s, nil
		}
		word = nil
	}
}

// literalPattern returns a pattern that matches the characters of word in sequence.
func literalPattern(word []string) string {
	var b strings.Builder
	for _, c := range word {
		if len(c) == 1 && strings.Contains(syntaxCharacters, c) {
			b.WriteByte('\\')
		}
		b.WriteString(strictEscape(c, false /* inClass */))
	}
	return b.String()
}
