package plan

import (
	"fmt"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// refuseUnintendedEditions returns an error if the plan gives a stored module another API only because its file names
// no edition, unless the user has accepted that.
func (p *Plan) refuseUnintendedEditions(s *session.Session) error {
	omitting := map[resource.Key]string{} // the place of each such module
	for _, r := range p.Files.Resources {
		if r.OmitsEdition {
			omitting[r.Key()] = r.Place
		}
	}

	changesEdition := func(d resource.Difference) bool { return d.Field == "edition" }
	var disputed []string
	for i, op := range p.Ops {
		if op.Put == nil || !slices.ContainsFunc(p.Effects.PerOperation[i].Fields, changesEdition) {
			continue
		}

		key := op.Put.Key()
		isUpdate := p.Effects.PerOperation[i].Action == adminapi.Changed
		isAccepted := s.Flags.WarningOptions.Accepts(lint.EditionChanged.At(key, "edition", ""))
		if place, omits := omitting[key]; omits && isUpdate && !isAccepted {
			disputed = append(disputed, fmt.Sprintf("%s (%s)", key.Name, place))
		}
	}
	if len(disputed) == 0 {
		return nil
	}

	return fmt.Errorf(
		"the files name no edition, which would give these stored modules another API, so nothing was changed: %s\n"+
			"to keep the original DGate's API, add this line to the file or to each module:\n  edition: %d\n"+
			"if their code is ready for standard objects, write \"edition: %d\" on each, or apply with --accept %s",
		display.JoinFirstFew(disputed), resource.Edition2026, resource.DefaultEdition, lint.EditionChanged,
	)
}
