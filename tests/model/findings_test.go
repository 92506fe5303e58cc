package model

import "fmt"

// findings are the results of a generated test that goes on after a violation.
type findings struct {
	seen        map[string]int        // how often each interesting event has occurred
	violations  map[string]*violation // by kind
	description string                // of the current configuration
}

type violation struct {
	count   int
	example string
}

func newFindings() findings {
	return findings{seen: map[string]int{}, violations: map[string]*violation{}}
}

// report counts a violation, and keeps the first example of its kind.
func (f *findings) report(kind, format string, args ...any) {
	if f.violations[kind] == nil {
		f.violations[kind] = &violation{example: fmt.Sprintf(format, args...) + "\n" + f.description}
	}
	f.violations[kind].count++
}
