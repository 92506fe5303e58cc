package manifest

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"
)

// explainYAMLError rewrites an error of the YAML parser so that it says what is wrong, where, and how to correct it.
// The parser only says what it expected, which helps only those who know how it works. The result has no file, and does
// not quote the text, which may be a secret.
func explainYAMLError(text []byte, err error) error {
	loadErr, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		return err
	}

	failure := textPosition{text: text, Mark: loadErr.Mark}
	constructStart := textPosition{text: text, Mark: loadErr.ContextMark}
	if loadErr.Mark.Line == 0 { // the error has only a byte offset
		failure.Line = bytes.Count(text[:min(loadErr.Mark.Index, len(text))], []byte("\n")) + 1
	}
	lastLine := bytes.Count(bytes.TrimSpace(text), []byte("\n")) + 1

	reportedLine := min(failure.Line, lastLine)
	message, pointsAtStart := describeYAMLError(loadErr, failure, constructStart)
	if pointsAtStart {
		reportedLine = constructStart.Line
	}
	return &Error{Line: reportedLine, Err: errors.New(message)}
}

// textPosition is a line and column in a text.
type textPosition struct {
	text []byte
	yaml.Mark
}

// These match lines with a character that people cannot see, or with the syntax of another format.
var (
	noBreakSpace = regexp.MustCompile(`^\s*\x{a0}|[:-]\x{a0}`)
	codeFence    = regexp.MustCompile("^\\s*```")
	slashComment = regexp.MustCompile(`^\s*(//|/\*)`)
	missingSpace = regexp.MustCompile(`^\s*(- +)?\w+:[^\s/]`) // key:value, but not http://…
)

// lineMatches reports whether the line of the position matches re.
func (p textPosition) lineMatches(re *regexp.Regexp) bool {
	before, after := p.splitLine()
	return p.Line > 0 && re.MatchString(before+after)
}

// lineAbove returns the position one line further up.
func lineAbove(p textPosition) textPosition {
	p.Line--
	return p
}

// char returns the character at the position, or 0 at the end of a line.
func (p textPosition) char() rune {
	if _, after := p.splitLine(); after != "" {
		return []rune(after)[0]
	}
	return 0
}

// splitLine returns the parts of the line before the position, and from the position on.
func (p textPosition) splitLine() (before, after string) {
	for i := 1; i < p.Line; i++ {
		_, p.text, _ = bytes.Cut(p.text, []byte("\n"))
	}

	line, _, _ := bytes.Cut(p.text, []byte("\n"))
	runes := []rune(strings.TrimRight(string(line), "\r"))
	n := min(max(p.Column-1, 0), len(runes))
	return string(runes[:n]), string(runes[n:])
}

// indicators are the characters that a string can begin with only if it is quoted.
const indicators = "*&!%@`|>"

// describeStrayText describes text near a parser error that does not belong in YAML, or returns "" if there is none.
// failure and start are as in [describeYAMLError].
func describeStrayText(failure, start textPosition) string {
	before, _ := failure.splitLine()
	above := lineAbove(failure)
	switch {
	case failure.lineMatches(noBreakSpace) || start.lineMatches(noBreakSpace) || above.lineMatches(noBreakSpace):
		return "there is a no-break space (U+00A0) on this line or the one above; replace it with a regular space"
	case failure.lineMatches(codeFence):
		return errFence.Error()
	case failure.lineMatches(slashComment) || above.lineMatches(slashComment):
		return "a comment begins with #, not with //"
	case strings.TrimLeft(before, " \t") == "" && strings.Contains(before+string(failure.char()), "\t"):
		return "this line begins with a tab; YAML is indented with spaces"
	}
	return ""
}

// describeYAMLError guesses the cause of a parser error from its message and the text around it. failure is where the
// parser has failed, and start is where the construct that it was reading begins. pointsAtStart is true if the
// description is about the line of start. The first case that fits wins.
func describeYAMLError(loadErr *yaml.LoadError, failure, start textPosition) (description string, pointsAtStart bool) {
	if stray := describeStrayText(failure, start); stray != "" {
		return stray, false
	}

	message := loadErr.Message
	mentions := func(part string) bool { return strings.Contains(message, part) }
	before, _ := failure.splitLine()
	// The character that needs quotes, if there is one, is at the failure or at the start of the construct.
	indicator := failure.char() // rune 0 at the end of a line
	if !strings.ContainsRune(indicators, indicator) {
		indicator = start.char()
	}

	switch {
	case mentions("unknown anchor"):
		return describeUnknownAnchor(failure), false
	case mentions("escape"):
		return `in double quotes, a backslash begins an escape; write '…' instead, or \\ for a backslash`, false
	case mentions("end of stream") && strings.Contains(loadErr.ContextMsg, "quoted"):
		return "the quoted string that begins here is not closed", true
	case mentions("',' or"):
		return describeFlowError(failure, start)
	case mentions("control characters"):
		return `there is a control character on this line; in double quotes it can be written as an escape, such as "\x0b"`,
			false
	case mentions("mapping values are not allowed") && strings.Contains(before, ": "):
		return `a string with ": " in it needs quotes`, false
	case mentions("mapping values are not allowed") && lineAbove(failure).lineMatches(missingSpace):
		return "on the line above, a space is missing after the colon", false
	case mentions("mapping values are not allowed"):
		return "this line is indented further than the one above, which has a value already", false
	case mentions("block sequence entries are not allowed"):
		return "a list begins on a line of its own; a string that begins with - needs quotes", false
	case mentions("node content") && failure.char() == 0:
		return "a list in [ ] or a mapping in { } is not closed", false
	case mentions("node content"):
		return fmt.Sprintf("%c is not expected here; a string that begins with it needs quotes", failure.char()), false
	case mentions("'-' indicator"):
		return `list items begin with "- "; this line is indented like one, but has no dash`, false
	case indicator != 0 && strings.ContainsRune(indicators, indicator):
		return fmt.Sprintf("a string that begins with %c needs quotes", indicator), false
	case mentions("expected key") && strings.ContainsAny(lastChar(before), `'"`):
		return "unexpected text after the closing quote; quote the whole value, and double any ' inside '…'", false
	case mentions("expected key"), mentions("document start"):
		return "this line is not indented like the rest of its block", false
	case mentions("expected ':'"):
		return `a key that begins here has no ": " after it`, true
	}
	return message, false
}

// describeFlowError describes an error in a flow list [a, b] or a flow mapping {a: b}, like [describeYAMLError].
func describeFlowError(failure, start textPosition) (description string, pointsAtStart bool) {
	open := start.char()
	if c := failure.char(); failure.Line == start.Line && strings.ContainsRune("{}[]", c) && c != 0 {
		return fmt.Sprintf(
			`between %c and its closing bracket, a string with %c needs quotes, as in ["/hello/{name}"]`, open, c,
		), false
	}
	return fmt.Sprintf("the %c that begins here is not closed, or a comma is missing in it", open), true
}

// lastChar returns the last character of text that is not a space, or "".
func lastChar(text string) string {
	text = strings.TrimRight(text, " ")
	return text[max(len(text)-1, 0):]
}
