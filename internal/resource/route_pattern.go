package resource

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/go-chi/chi/v5"

	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// maxPattern bounds a route pattern, in bytes.
const maxPattern = 1024

// patternProblem says what is wrong with a route pattern, or nothing. chi, whose syntax it has,
// is asked itself: it reports a bad pattern by a panic with a text.
func patternProblem(pattern string) (problem string) {
	switch {
	case pattern == "":
		return "must not be empty"
	case len(pattern) > maxPattern:
		return fmt.Sprintf("must not be longer than %d bytes", maxPattern)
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

// Pattern is a pattern of a route as requests are compared with it.
type Pattern struct {
	// Text is in the normal form of package urlpath, but for names and regular expressions of parameters.
	Text string
	// Fixed tells that it has neither parameters nor a wildcard: it is the path that it matches.
	Fixed bool
	// Respelled tells that it was written in another way.
	Respelled bool

	shape string
}

// Equivalent reports whether two patterns differ at most in the names of their parameters.
func (p Pattern) Equivalent(other Pattern) bool { return p.shape == other.shape }

// ParsePattern reads a pattern that is valid.
func ParsePattern(pattern string) Pattern {
	if !strings.ContainsAny(pattern, "{*") {
		text := urlpath.Normalize(pattern)
		return Pattern{Text: text, Fixed: true, Respelled: text != pattern, shape: fixedShapeEscaper.Replace(text)}
	}
	if strings.IndexByte(pattern, '%') < 0 {
		return Pattern{Text: pattern, shape: patternShape(pattern)}
	}
	var b strings.Builder
	for rest := pattern; rest != ""; {
		end := strings.IndexAny(rest, "{*")
		if end < 0 {
			end = len(rest)
		}
		// What is decoded to { or * here would look like a variable: it stays escaped.
		b.WriteString(variableEscaper.Replace(urlpath.Normalize(rest[:end])))
		rest = rest[end:]
		end = VariableLen(rest)
		b.WriteString(rest[:end])
		rest = rest[end:]
	}
	return Pattern{Text: b.String(), Respelled: b.String() != pattern, shape: patternShape(b.String())}
}

//nolint:gochecknoglobals // they never change
var (
	variableEscaper   = strings.NewReplacer("{", "%7B", "*", "%2A")
	fixedShapeEscaper = strings.NewReplacer("{", "{{", "*", "{*") // no shape of a parameter begins like this
)

// VariableLen is the length of the parameter or wildcard that a part of a pattern begins with.
func VariableLen(part string) int {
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

// patternShape is the pattern without the names of its parameters: two patterns with equal
// shape match the same paths.
func patternShape(pattern string) string {
	var b strings.Builder
	depth := 0
	inName := false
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
