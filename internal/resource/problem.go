package resource

import (
	"errors"
	"strings"
)

// ProblemSeparator stands between the problems in the message of an error.
const ProblemSeparator = "; "

// Problem is one of the reasons for which a change is rejected.
type Problem struct {
	// Resource has the problem. It is zero if the message does not name it, as in a change of a single resource.
	Resource Key `json:"resource,omitzero"`
	// Text is the message without the key of the resource.
	Text string `json:"text"`
	// Missing is set if the problem is a reference to a resource that does not exist.
	Missing Key `json:"missing,omitzero"`
}

// NewProblem returns an error as a problem of a resource. key is zero if the message should not name the resource.
func NewProblem(key Key, err error) Problem {
	problem := Problem{Resource: key, Text: err.Error()}
	if fieldErr, ok := errors.AsType[*FieldError](err); ok {
		problem.Missing = fieldErr.Missing
	}
	return problem
}

// String returns the problem as it appears in a message.
func (p Problem) String() string {
	if p.Resource == (Key{}) {
		return p.Text
	}
	return PrefixWithKey(p.Resource, p.Text)
}

// JoinProblems returns one message for several problems.
func JoinProblems(problems []Problem) string {
	texts := make([]string, len(problems))
	for i, p := range problems {
		texts[i] = p.String()
	}
	return strings.Join(texts, ProblemSeparator)
}

// ErrorAbout wraps an error in one whose message begins with the key of a resource. It keeps the code and the fields.
func ErrorAbout(key Key, err error) *Error {
	problem := NewProblem(key, err)
	return &Error{
		Code:     CodeOf(err),
		Message:  problem.String(),
		Fields:   FieldErrors(err),
		Problems: []Problem{problem},
		Err:      err,
	}
}

// ProblemLister is an error that knows its problems: [Error], and an error response in the client of the admin API.
type ProblemLister interface {
	ListProblems() []Problem
}

// ProblemsOf returns the problems in the message of an error, or nil if the error does not list them.
func ProblemsOf(err error) []Problem {
	var lister ProblemLister
	if errors.As(err, &lister) {
		return lister.ListProblems()
	}
	return nil
}
