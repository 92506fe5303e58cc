package manifest

import (
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// SlipsError returns an error that refuses the resources with slips, each at its line. It is nil without slips.
func (rs Resources) SlipsError(slips lint.Findings) error {
	if len(slips) == 0 {
		return nil
	}

	problems := make([]resource.Problem, len(slips))
	for i, slip := range slips {
		problems[i] = resource.NewProblem(resource.Key(slip.Resource), slip.AsError())
	}
	return rs.AddPlacesTo(&resource.Error{
		Code: resource.ValidationFailed, Message: resource.JoinProblems(problems), Problems: problems,
	})
}
