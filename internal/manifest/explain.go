package manifest

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"
)

// explain says what is wrong with a text that is not YAML, where, and what would be right. The
// parser says what it had expected, which helps who knows how it works. Errors have no file, and do
// not repeat the text: it may be a secret.
func explain(text []byte, err error) error {
	wrong, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		return err
	}
	at := source{text, wrong.Mark}
	from := source{text, wrong.ContextMark}
	if wrong.Mark.Line == 0 {
		at.Line = bytes.Count(text[:min(wrong.Mark.Index, len(text))], []byte("\n")) + 1
	}
	end := bytes.Count(bytes.TrimSpace(text), []byte("\n")) + 1
	line, cause := min(at.Line, end), cause(wrong, at, from)
	if strings.Contains(cause, "begins here") {
		line = from.Line
	}
	return &Error{Line: line, Err: errors.New(cause)}
}

// source is a place in a text.
type source struct {
	text []byte
	yaml.Mark
}

// What a line can have that people do not see, or that another format has.
var (
	noBreak = regexp.MustCompile(`^\s*\x{a0}|[:-]\x{a0}`)
	fence   = regexp.MustCompile("^\\s*```")
	slashes = regexp.MustCompile(`^\s*(//|/\*)`)
	joined  = regexp.MustCompile(`^\s*(- +)?\w+:[^\s/]`) // a key and its value; http://… is none
)

// has tells whether the line matches.
func (s source) has(what *regexp.Regexp) bool {
	before, behind := s.split()
	return s.Line > 0 && what.MatchString(before+behind)
}

// above is the place one line further up.
func above(s source) source {
	s.Line--
	return s
}

// rune is the character there, 0 at the end of a line.
func (s source) rune() rune {
	if _, behind := s.split(); behind != "" {
		return []rune(behind)[0]
	}
	return 0
}

// split gives the line before and behind the place.
func (s source) split() (before, behind string) {
	for i := 1; i < s.Line; i++ {
		_, s.text, _ = bytes.Cut(s.text, []byte("\n"))
	}
	line, _, _ := bytes.Cut(s.text, []byte("\n"))
	runes := []rune(strings.TrimRight(string(line), "\r"))
	n := min(max(s.Column-1, 0), len(runes))
	return string(runes[:n]), string(runes[n:])
}

// indicators are the characters that a text cannot begin with unless it has quotes.
const indicators = "*&!%@`|>"

func cause(wrong *yaml.LoadError, at, from source) string {
	message := wrong.Message
	said := func(part string) bool { return strings.Contains(message, part) }
	before, _ := at.split()
	first := at.rune()
	if !strings.ContainsRune(indicators, first) {
		first = from.rune()
	}
	switch {
	case at.has(noBreak) || from.has(noBreak) || above(at).has(noBreak):
		return "there is a no-break space (U+00A0) on this line or the one above; replace it with a regular space"
	case at.has(fence):
		return errFence.Error()
	case at.has(slashes) || above(at).has(slashes):
		return "a comment begins with #, not with //"
	case strings.TrimLeft(before, " \t") == "" && strings.Contains(before+string(at.rune()), "\t"):
		return "this line begins with a tab; YAML is indented with spaces"
	case said("unknown anchor"):
		return "a string that begins with * needs quotes (or else an anchor of that name is missing)"
	case said("escape"):
		return `in double quotes, a backslash begins an escape; write '…' instead, or \\ for a backslash`
	case said("end of stream") && strings.Contains(wrong.ContextMsg, "quoted"):
		return "the quoted string that begins here is not closed"
	case said("',' or"):
		return inBrackets(at, from)
	case said("control characters"):
		return `there is a control character on this line; in double quotes it can be written as an escape, such as "\x0b"`
	case said("mapping values are not allowed") && strings.Contains(before, ": "):
		return `a string with ": " in it needs quotes`
	case said("mapping values are not allowed") && above(at).has(joined):
		return "on the line above, a space is missing after the colon"
	case said("mapping values are not allowed"):
		return "this line is indented further than the one above, which has a value already"
	case said("block sequence entries are not allowed"):
		return "a list begins on a line of its own; a string that begins with - needs quotes"
	case said("node content") && at.rune() == 0:
		return "a list in [ ] or a mapping in { } is not closed"
	case said("node content"):
		return fmt.Sprintf("%c is not expected here; a string that begins with it needs quotes", at.rune())
	case said("'-' indicator"):
		return `list items begin with "- "; this line is indented like one, but has no dash`
	case first != 0 && strings.ContainsRune(indicators, first):
		return fmt.Sprintf("a string that begins with %c needs quotes", first)
	case said("expected key") && strings.ContainsAny(last(before), `'"`):
		return "unexpected text after the closing quote; quote the whole value, and double any ' inside '…'"
	case said("expected key"), said("document start"):
		return "this line is not indented like the rest of its block"
	case said("expected ':'"):
		return `a key that begins here has no ": " after it`
	}
	return message
}

// inBrackets is about a list [a, b] or a mapping {a: b} on one line.
func inBrackets(at, from source) string {
	open := from.rune()
	if c := at.rune(); at.Line == from.Line && strings.ContainsRune("{}[]", c) && c != 0 {
		return fmt.Sprintf(
			`between %c and its closing bracket, a string with %c needs quotes, as in ["/hello/{name}"]`, open, c,
		)
	}
	return fmt.Sprintf("the %c that begins here is not closed, or a comma is missing in it", open)
}

// last is the last character of a text but for spaces.
func last(text string) string {
	text = strings.TrimRight(text, " ")
	return text[max(len(text)-1, 0):]
}
