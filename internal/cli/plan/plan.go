package plan

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/change/divide"
	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Plan is a list of operations, with the effects that the server expects of them.
type Plan struct {
	Files        manifest.Files
	Ops          []adminclient.Operation
	Transactions [][]int // the indexes of the ops in each transaction
	omitted      []int   // the indexes of unchanged ops that are in no transaction, because the files do not fit in one
	limits       divide.Limits
	Effects      *adminclient.Effects
	statusLine   *session.StatusLine
}

// HasChanges reports whether the plan changes anything.
func (p *Plan) HasChanges() bool { return HasChanges(p.Effects) }

// HasChanges reports whether any of the effects changes a resource.
func HasChanges(effects *adminclient.Effects) bool {
	return slices.ContainsFunc(
		effects.PerOperation,
		func(e adminapi.Effect) bool { return e.Action != adminapi.Unchanged },
	)
}

// RecordAgreementWithManualChanges is for a plan without differences. It applies the plan anyway if its files now
// contain a change that was first made by hand. The server then knows that a later edit of the files overwrites no
// manual change. It also records a revoked value that the files have.
func (p *Plan) RecordAgreementWithManualChanges(ctx context.Context, client *adminclient.Client) (err error) {
	if slices.ContainsFunc(p.Effects.PerOperation, func(e adminapi.Effect) bool { return e.Copied }) {
		_, err = p.Apply(ctx, client, func(...lint.Finding) {})
	}
	return err
}

// ConditionalOps returns the operations, each conditional on the version that the plan saw, unless it already requires
// a version. Unchanged resources are included, because they must still be unchanged.
func (p *Plan) ConditionalOps() []adminclient.Operation {
	ops := make([]adminclient.Operation, len(p.Ops))
	for i, op := range p.Ops {
		op.Version = cmp.Or(op.Version, &p.Effects.PerOperation[i].Version)
		ops[i] = op
	}
	return ops
}

// ExplainApplyError returns the error for a plan that the server had accepted, but failed to apply. It adds the places
// in the files, and advice if the plan is outdated.
func (p *Plan) ExplainApplyError(err error) error {
	located := p.Files.Resources.AddPlacesTo(err)
	if resource.CodeOf(err) == resource.PreconditionFailed {
		return fmt.Errorf(
			"%w; it has changed since the plan was made, and nothing was applied: run the command again", located,
		)
	}
	return located
}
