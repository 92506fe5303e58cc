package resource

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/go-chi/chi/v5"

	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// maxPatternLength bounds a route pattern, in bytes.
const maxPatternLength = 1024

// patternProblem returns what is wrong with a route pattern, or "". Patterns have the syntax of chi, so it lets chi
// parse the pattern, which reports an error by panicking.
func patternProblem(pattern string) (problem string) {
	switch {
	case pattern == "":
		return "must not be empty"
	case len(pattern) > maxPatternLength:
		return fmt.Sprintf("must not be longer than %d bytes", maxPatternLength)
	case strings.ContainsFunc(pattern, func(r rune) bool { return r < ' ' || r == 0x7f }):
		return "must not have control characters"
	case strings.ToValidUTF8(pattern, "") != pattern:
		return "must be valid UTF-8"
	}

	defer func() {
		if r := recover(); r != nil {
			problem = "is not a valid pattern: " + strings.TrimPrefix(fmt.Sprint(r), "chi: ")
		}
	}()
	chi.NewRouter().Method(http.MethodGet, pattern, http.NotFoundHandler())
	return ""
}

// Pattern is a path pattern of a route, in the form that requests are compared with.
type Pattern struct {
	// Text is in the normal form of package urlpath, except for the names and regular expressions of parameters.
	Text string
	// IsLiteral is set if the pattern has neither parameters nor a wildcard, so that Text is the only path that it
	// matches.
	IsLiteral bool
	// Respelled is set if normalization has changed the pattern.
	Respelled bool

	shape string // see [patternShape]
}

// Equivalent reports whether two patterns differ at most in the names of their parameters.
func (p Pattern) Equivalent(other Pattern) bool { return p.shape == other.shape }

// ParsePattern normalizes a valid pattern.
func ParsePattern(pattern string) Pattern {
	if !strings.ContainsAny(pattern, "{*") {
		text := urlpath.Normalize(pattern)
		return Pattern{Text: text, IsLiteral: true, Respelled: text != pattern, shape: fixedShapeEscaper.Replace(text)}
	}
	// Without escapes, there is nothing to normalize.
	if strings.IndexByte(pattern, '%') < 0 {
		return Pattern{Text: pattern, shape: patternShape(pattern)}
	}

	// Normalize the literal text between the variables (parameters and the wildcard), and copy the variables as they
	// are.
	var b strings.Builder
	for rest := pattern; rest != ""; {
		end := strings.IndexAny(rest, "{*")
		if end < 0 {
			end = len(rest)
		}
		// An escape that decodes to { or * would look like a variable, so it stays escaped.
		b.WriteString(variableEscaper.Replace(urlpath.Normalize(rest[:end])))
		rest = rest[end:]

		end = LeadingParamLen(rest)
		b.WriteString(rest[:end])
		rest = rest[end:]
	}
	return Pattern{Text: b.String(), Respelled: b.String() != pattern, shape: patternShape(b.String())}
}

//nolint:gochecknoglobals // they never change
var (
	// variableEscaper percent-encodes the characters that start a parameter or the wildcard.
	variableEscaper = strings.NewReplacer("{", "%7B", "*", "%2A")
	// fixedShapeEscaper escapes them in the shape of a fixed pattern. No parameter's shape begins with {{ or {*.
	fixedShapeEscaper = strings.NewReplacer("{", "{{", "*", "{*")
)

// LeadingParamLen returns the length of the parameter or wildcard at the start of part, which is the rest of a pattern.
func LeadingParamLen(part string) int {
	depth := 0
	for i := range len(part) {
		switch part[i] {
		case '{':
			depth++
		case '}':
			depth--
		}
		if depth == 0 {
			return i + 1
		}
	}
	return len(part)
}

// patternShape returns the pattern without the names of its parameters. Two patterns with the same shape match the same
// paths.
func patternShape(pattern string) string {
	var b strings.Builder
	depth := 0      // the open braces; the regular expression of a parameter may have some too
	inName := false // between the outermost brace and its colon or closing brace
	for i := range len(pattern) {
		c := pattern[i]
		switch {
		case c == '{':
			depth++
			if depth == 1 {
				b.WriteByte(c)
				inName = true
				continue
			}
		case c == '}':
			depth--
			if depth == 0 {
				inName = false
			}
		case c == ':' && depth == 1:
			inName = false
		}
		if !inName {
			b.WriteByte(c)
		}
	}
	return b.String()
}
