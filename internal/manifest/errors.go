package manifest

import (
	"fmt"
	"regexp"
	"strings"
)

// Error is an error in a resource file.
type Error struct {
	File string
	Line int // from 1; 0 for the file as a whole
	Err  error
}

func (e *Error) Error() string {
	if e.Line == 0 {
		return fmt.Sprintf("%s: %v", e.File, e.Err)
	}
	return fmt.Sprintf("%s:%d: %v", e.File, e.Line, e.Err)
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// listIndex matches the index that distinguishes otherwise equal errors in the same list.
var listIndex = regexp.MustCompile(`\[[0-9]+\]`)

// maxOtherLines is how many other lines with the same problem an error names.
const maxOtherLines = 5

// errorGroup is an error together with later ones that have the same problem.
type errorGroup struct {
	first *Error
	lines []string // the lines of the other errors
	more  int      // how many errors did not fit into lines
}

// merged returns the first error, extended with the lines of the others.
func (g *errorGroup) merged() *Error {
	also := strings.Join(g.lines, ", ")
	if g.more > 0 {
		also += fmt.Sprintf(" and %d more", g.more)
	}
	if also == "" {
		return g.first
	}
	return &Error{File: g.first.File, Line: g.first.Line, Err: fmt.Errorf("%w (also at %s)", g.first.Err, also)}
}

// groupErrors merges the errors of a file that have the same problem into the first of them, which then names the lines
// of the others. problem returns the text by which errors are compared, apart from list indexes in it.
func groupErrors(errs []*Error, problem func(*Error) string) []error {
	groups := map[string]*errorGroup{}
	var order []*errorGroup
	for _, e := range errs {
		key := e.File + "\n" + listIndex.ReplaceAllString(problem(e), "")
		g := groups[key]
		switch {
		case g == nil:
			g = &errorGroup{first: e}
			groups[key] = g
			order = append(order, g)
		case e.Line == g.first.Line: // another item of the same list
		case len(g.lines) < maxOtherLines:
			g.lines = append(g.lines, fmt.Sprint(e.Line))
		default:
			g.more++
		}
	}

	grouped := make([]error, len(order))
	for i, g := range order {
		grouped[i] = g.merged()
	}
	return grouped
}
