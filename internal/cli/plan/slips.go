package plan

import (
	"fmt"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// refuseSlips returns an error if the plan creates or changes a resource with a [lint.Slip] that the server cannot see,
// because it gets neither the text of the files, nor that of keys and tokens. The slips of unchanged resources stop
// nothing, not even with --strict, and are only shown.
func (p *Plan) refuseSlips(s *session.Session) error {
	slips := slices.Clone(p.Files.Slips)
	for _, r := range p.Files.Resources {
		found, _ := lint.GuessableCredentialFindings(r.Object).SplitSlips()
		slips = append(slips, found...)
	}
	if len(slips) == 0 {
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
	for _, slip := range slips {
		if unchanged[resource.Key(slip.Resource)] {
			fmt.Fprintln(s.Stderr, "stored already, but needs a correction:", places.WithPlace(slip))
		} else {
			refused = append(refused, slip)
		}
	}
	return p.Files.Resources.SlipsError(refused)
}
