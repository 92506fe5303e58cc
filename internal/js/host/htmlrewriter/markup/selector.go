package markup

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/andybalholm/cascadia"
	"golang.org/x/net/html"
)

// maxSelector is the maximum length of a selector, in bytes.
const maxSelector = 4 << 10

// Selector is a list of CSS selectors. It supports only selectors that can be evaluated at an element's start tag.
//
// The cascadia library parses and matches types, classes, IDs and attributes. This package tracks combinators and
// sibling positions itself as elements open and close, because cascadia would need the document tree and would slow
// down as the tree grows.
type Selector struct {
	steps        []step
	countsByType bool // whether the selector uses :first-of-type or :nth-of-type
}

// step is a part of a selector between combinators, which CSS calls a compound selector. For example, "ul > li.a" has
// the steps "ul" and "li.a".
type step struct {
	combinator     byte // relation to the previous step: ' ' (descendant), '>' (child), or 0 in the first step
	isLast         bool // whether this step ends its selector
	matchesElement test
}

// subject is the element that selectors are being tested against.
type subject struct {
	node                               html.Node
	childPosition, childPositionOfType int // 1-based position among all siblings, and among siblings of the same type
}

// test reports whether an element matches a part of a selector.
type test func(*subject) bool

// ParseSelector parses a selector list.
func ParseSelector(text string) (*Selector, error) {
	if len(text) > maxSelector {
		return nil, fmt.Errorf("the selector must have at most %d bytes, got %d", maxSelector, len(text))
	}

	s := new(Selector)
	for _, complexSelector := range splitTopLevel(text, ",") {
		if err := s.addComplex(strings.Trim(complexSelector, space)); err != nil {
			return nil, fmt.Errorf("invalid selector %q: %w", text, err)
		}
	}
	return s, nil
}

// addComplex parses one selector of the list, such as "ul > li.a", and appends its steps.
func (s *Selector) addComplex(text string) error {
	var combinator byte
	for {
		end := indexTopLevel(text, space+">+~")
		compoundTest, err := s.parseCompound(text[:end])
		if err != nil {
			return err
		}
		s.steps = append(s.steps, step{combinator: combinator, isLast: end == len(text), matchesElement: compoundTest})

		if end == len(text) {
			return nil
		}

		combinator = ' '
		text = strings.TrimLeft(text[end:], space)
		if rest, ok := strings.CutPrefix(text, ">"); ok {
			combinator = '>'
			text = strings.TrimLeft(rest, space)
		} else if strings.IndexAny(text, "+~") == 0 {
			return fmt.Errorf("the combinator %c is not supported", text[0])
		}
	}
}

// parseCompound parses a step, such as "li.a". Its test passes if those of all its simple selectors do.
func (s *Selector) parseCompound(text string) (test, error) {
	if text == "" {
		return nil, errors.New("expected a type, class, ID, attribute or pseudo-class")
	}

	var tests []test
	for text != "" {
		end := simpleSelectorLength(text)
		t, err := s.parseSimple(text[:end])
		if err != nil {
			return nil, err
		}
		tests = append(tests, t)
		text = text[end:]
	}

	return func(e *subject) bool { return !slices.ContainsFunc(tests, func(t test) bool { return !t(e) }) }, nil
}

// simpleSelectorLength returns the length of the first simple selector in text, which extends to the start of the next
// one. text must not be empty.
func simpleSelectorLength(text string) int {
	first := 1 // the selector's own first character, such as the dot of a class
	if text[0] == '[' || text[0] == '\\' {
		first = tokenLength(text)
	}
	return first + indexTopLevel(text[first:], ":.#[")
}

// caseSensitive matches the "s" flag of an attribute selector, as in [a="b" s]. cascadia cannot parse the flag.
// Removing it is safe because matching is case-sensitive by default.
var caseSensitive = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(["']\s*|[^=\s]\s+)[sS]\s*\]$`) })

// parseSimple parses one type, class, ID, attribute or pseudo-class selector.
func (s *Selector) parseSimple(text string) (test, error) {
	if text[0] == ':' {
		return s.parsePseudoClass(text)
	}

	sel, err := cascadia.Parse(caseSensitive().ReplaceAllString(text, "$1]"))
	if err != nil {
		return nil, err
	}
	return func(e *subject) bool { return sel.Match(&e.node) }, nil
}

// parsePseudoClass parses a selector such as :nth-child(2n). It sets s.countsByType if the selector needs that.
func (s *Selector) parsePseudoClass(text string) (test, error) {
	name, argument, hasArgument := strings.Cut(text, "(")
	argument, closed := strings.CutSuffix(argument, ")")
	name = lowerASCII(name)
	switch {
	case hasArgument && !closed:
		return nil, fmt.Errorf("%s lacks a closing parenthesis", name)
	case name == ":not":
		return s.parseNot(argument)
	case (name == ":first-child" || name == ":first-of-type") && !hasArgument:
		argument = "1"
	case name != ":nth-child" && name != ":nth-of-type":
		return nil, fmt.Errorf(
			"%s is not supported: use :not, :first-child, :nth-child, :first-of-type or :nth-of-type", text,
		)
	}

	matchesPosition, err := parseNth(argument)
	if err != nil {
		return nil, err
	}
	if strings.HasSuffix(name, "-child") {
		return func(e *subject) bool { return matchesPosition(e.childPosition) }, nil
	}
	s.countsByType = true
	return func(e *subject) bool { return matchesPosition(e.childPositionOfType) }, nil
}

// parseNot parses the argument of :not. Its test passes if no selector of the list matches.
func (s *Selector) parseNot(list string) (test, error) {
	var tests []test
	for _, text := range splitTopLevel(list, ",") {
		text = strings.Trim(text, space)
		if indexTopLevel(text, space+">+~") < len(text) {
			return nil, errors.New("combinators are not supported in :not")
		}
		t, err := s.parseCompound(text)
		if err != nil {
			return nil, err
		}
		tests = append(tests, t)
	}
	return func(e *subject) bool { return !slices.ContainsFunc(tests, func(t test) bool { return t(e) }) }, nil
}

// nthSyntax matches an+b, and captures the sign and digits of a, the n, and the sign and digits of b. The last group
// captures a plain number instead.
var nthSyntax = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?:([+-]?)(\d{0,9})(n)(?:\s*([+-])\s*(\d{1,9}))?|([+-]?\d{1,9}))$`)
})

// parseNth parses the CSS notation an+b and returns a function that reports whether a position matches.
func parseNth(text string) (func(int) bool, error) {
	text = lowerASCII(strings.Trim(text, space))
	switch text {
	case "odd":
		text = "2n+1"
	case "even":
		text = "2n"
	}

	m := nthSyntax().FindStringSubmatch(text)
	if m == nil {
		return nil, fmt.Errorf("expected a position such as 2, 2n+1 or odd, got %q", text)
	}

	signOfA, digitsOfA, hasN := m[1], m[2], m[3] != ""
	signOfB, digitsOfB, plainNumber := m[4], m[5], m[6]
	if hasN && digitsOfA == "" { // n stands for 1n
		digitsOfA = "1"
	}
	a, _ := strconv.Atoi(signOfA + digitsOfA) // 0 if absent
	b, _ := strconv.Atoi(signOfB + digitsOfB + plainNumber)
	return func(i int) bool { // whether i = a*n + b for some n >= 0
		if a == 0 {
			return i == b
		}
		return (i-b)%a == 0 && (i-b)/a >= 0
	}, nil
}

// indexTopLevel is like strings.IndexAny, but skips brackets, strings and escapes, and returns len(text) if there is no
// match.
func indexTopLevel(text, chars string) int {
	i := 0
	for i < len(text) && strings.IndexByte(chars, text[i]) < 0 {
		i += tokenLength(text[i:])
	}
	return i
}

// tokenLength returns the length in bytes of the CSS escape, quoted string or bracketed expression at the start of
// text. It returns 1 if text starts with anything else.
func tokenLength(text string) int {
	switch text[0] {
	case '\\':
		return escapeLength(text)
	case '"', '\'':
		return quotedLength(text)
	case '[':
		return min(len(text), 2+indexTopLevel(text[1:], "]")) // 2 for the brackets
	case '(':
		return min(len(text), 2+indexTopLevel(text[1:], ")"))
	}
	return 1
}

// escapeLength returns the length of the escape at the start of text: a backslash, followed by up to 6 hexadecimal
// digits and an optional space, or else by any one byte.
func escapeLength(text string) int {
	rest := text[1:]
	digits := min(6, len(rest)-len(strings.TrimLeft(rest, "0123456789abcdefABCDEF")))
	if digits == 0 {
		return min(len(text), 2)
	}

	length := 1 + digits
	if strings.IndexAny(text[length:], space) == 0 {
		length++
	}
	return length
}

// quotedLength returns the length of the string at the start of text, with its quotes. An unterminated one extends to
// the end of text.
func quotedLength(text string) int {
	quote := text[0]
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case quote:
			return i + 1
		}
	}
	return len(text)
}

// splitTopLevel splits text at each separator that is outside brackets, strings and escapes.
func splitTopLevel(text, separator string) (parts []string) {
	for {
		i := indexTopLevel(text, separator)
		parts = append(parts, text[:i])
		if i == len(text) {
			return parts
		}
		text = text[i+1:]
	}
}
