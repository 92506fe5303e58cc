package manifest

import (
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// DefectsError returns an error that refuses the resources with defects, each at its line. It is nil without defects.
func (rs Resources) DefectsError(defects lint.Findings) error {
	if len(defects) == 0 {
		return nil
	}

	problems := make([]resource.Problem, len(defects))
	for i, defect := range defects {
		problems[i] = resource.NewProblem(resource.Key(defect.Resource), defect.AsError())
	}
	return rs.AddPlacesTo(&resource.Error{
		Code: resource.ValidationFailed, Message: resource.JoinProblems(problems), Problems: problems,
	})
}
