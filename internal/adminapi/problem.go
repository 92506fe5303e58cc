package adminapi

import (
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Problem is a [resource.Problem] as the response to a rejected transaction shows it.
type Problem struct {
	// Resource has the problem. It is omitted if the message does not name it.
	Resource lint.Resource `json:"resource,omitzero"`
	// Text is the part of the message about this problem, without the resource.
	Text string `json:"text"`
	// Missing is set if the problem is a reference to a resource that does not exist.
	Missing lint.Resource `json:"missing,omitzero"`
}

// ProblemsOf returns the problems that an error lists.
func ProblemsOf(err error) []Problem {
	var problems []Problem
	for _, p := range resource.ProblemsOf(err) {
		problems = append(problems, Problem{
			Resource: lint.Resource(p.Resource),
			Text:     p.Text,
			Missing:  lint.Resource(p.Missing),
		})
	}
	return problems
}
