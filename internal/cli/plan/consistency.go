package plan

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Consistency says how recent the data behind a plan must be.
//
// The leader rejects the changes of an outdated plan, but a plan without changes never gets there. So a node that has
// missed a release would find nothing to do for the files that revert it.
type Consistency int

const (
	// Local uses whatever the node has.
	Local Consistency = iota
	// PreferLeader makes the node catch up with the leader first, and falls back to [Local] if it cannot.
	PreferLeader
	// RequireLeader fails if the node cannot catch up with the leader.
	RequireLeader
)

// planConsistently calls in.BeforePlan and makes the plan, both with in.Consistency.
func (in *Input) planConsistently(
	ctx context.Context, s *session.Session, client *adminclient.Client, files manifest.Files,
) (*Plan, error) {
	planWith := func(client *adminclient.Client) (*Plan, error) {
		if in.BeforePlan != nil {
			if err := in.BeforePlan(ctx, client, files.Project); err != nil {
				return nil, err
			}
		}
		return in.Plan(ctx, s, client, files)
	}
	if in.Consistency == Local {
		return planWith(client)
	}

	// Each request asks for this, because a load balancer may send each to another node.
	p, err := planWith(client.WithStrongConsistency())
	if in.Consistency == RequireLeader && resource.CodeOf(err) == resource.NoLeader {
		const advice = "Only a leader knows what is live, so nothing was deployed; see dgate-cli status"
		return nil, fmt.Errorf("%w\n%s", err, advice)
	}

	isStrict := s.Flags.WarningOptions.Strict // outdated data could hide a warning
	if in.Consistency == RequireLeader || isStrict || !mayLackLeader(err) {
		return p, err
	}

	p, err = planWith(client)
	if err == nil && !p.HasChanges() {
		fmt.Fprintln(s.Stderr, "no leader has responded, so the files were compared only with this node's data, "+
			"which may be out of date")
	}
	return p, err
}

// mayLackLeader reports whether err may come from a node's wait for the leader. That includes the error of a proxy
// with less patience than the node.
func mayLackLeader(err error) bool {
	response, ok := errors.AsType[*adminclient.Error](err)
	return ok && response.Status >= http.StatusInternalServerError
}
