package manifest

import (
	"fmt"
	"regexp"
	"strings"
)

// Error is a mistake in a resource file.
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

// Unwrap gives the cause.
func (e *Error) Unwrap() error { return e.Err }

// listIndex is the part of a mistake that tells it from equal ones in the same list.
var listIndex = regexp.MustCompile(`\[[0-9]+\]`)

// maxLines is how many lines are named that have the same mistake.
const maxLines = 5

// groupErrors makes one error of those in a file that have the same problem, at the first line, that
// names the others.
func groupErrors(errs []*Error, problem func(*Error) string) []error {
	type group struct {
		*Error
		lines []string
		more  int
	}
	groups := map[string]*group{}
	var order []*group
	for _, e := range errs {
		key := e.File + "\n" + listIndex.ReplaceAllString(problem(e), "")
		g := groups[key]
		switch {
		case g == nil:
			g = &group{Error: e}
			groups[key] = g
			order = append(order, g)
		case e.Line == g.Line: // in one list
		case len(g.lines) < maxLines:
			g.lines = append(g.lines, fmt.Sprint(e.Line))
		default:
			g.more++
		}
	}
	grouped := make([]error, len(order))
	for i, g := range order {
		also := strings.Join(g.lines, ", ")
		if g.more > 0 {
			also += fmt.Sprintf(" and %d more", g.more)
		}
		if also != "" {
			g.Error = &Error{File: g.File, Line: g.Line, Err: fmt.Errorf("%w (also at %s)", g.Err, also)}
		}
		grouped[i] = g.Error
	}
	return grouped
}
