package plan

import (
	"fmt"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// refuseDefects returns an error if the plan creates or changes a resource with a [lint.Defect] that the server cannot
// see, because it gets neither the text of the files, nor that of keys and tokens. The defects of unchanged resources
// stop nothing, not even with --strict, and are only shown.
func (p *Plan) refuseDefects(s *session.Session) error {
	defects := slices.Clone(p.Files.Defects)
	for _, r := range p.Files.Resources {
		found, _ := lint.GuessableCredentialFindings(r.Object).SplitDefects()
		defects = append(defects, found...)
	}
	if len(defects) == 0 {
		return nil
	}

	unchanged := map[resource.Key]bool{}
	for i, op := range p.Ops {
		if op.Put != nil {
			unchanged[op.Put.Key()] = p.Effects.PerOperation[i].Action == adminapi.Unchanged
		}
	}

	var refused lint.Findings
	places := p.Files.Resources.Places()
	for _, defect := range defects {
		if unchanged[resource.Key(defect.Resource)] {
			fmt.Fprintln(s.Stderr, "stored already, but needs a correction:", places.WithPlace(defect))
		} else {
			refused = append(refused, defect)
		}
	}
	return p.Files.Resources.DefectsError(refused)
}
