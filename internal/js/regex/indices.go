package regex

import (
	"strings"

	"github.com/dlclark/regexp2/v2"
)

// Group is the range that a capture group matched, as indexes into the input runes.
type Group struct {
	Name       string
	Begin, End int // -1 if it did not match
}

// Matcher finds the positions of capture groups, which goja does not report.
type Matcher struct{ re *regexp2.Regexp }

// NewMatcher compiles the result of Translate.
func NewMatcher(source, flags string) (*Matcher, error) {
	options := regexp2.ECMAScript
	for flag, option := range map[string]regexp2.RegexOptions{
		"i": regexp2.IgnoreCase, "m": regexp2.Multiline, "s": regexp2.Singleline, "u": regexp2.Unicode,
	} {
		if strings.Contains(flags, flag) {
			options |= option
		}
	}

	re, err := regexp2.Compile(source, options)
	return &Matcher{re}, err
}

// Groups returns the groups of the match that starts at index at, with the whole match first. An error means that the
// match timed out.
func (m *Matcher) Groups(text []rune, at int) ([]Group, error) {
	match, err := m.re.FindRunesMatchStartingAt(text, at)
	if match == nil || err != nil {
		return nil, err
	}

	var groups []Group
	for _, g := range match.Groups() {
		found := Group{Name: g.Name, Begin: -1, End: -1}
		if len(g.Captures) > 0 {
			found.Begin = g.RuneIndex
			found.End = g.RuneIndex + g.RuneLength
		}
		groups = append(groups, found)
	}
	return groups, nil
}
