package rollouts

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// abortCandidatesOfProject implements --replace: it aborts the active candidates (rehearsals and canaries) of a
// project. It must run before the plan is made, because the plan would be outdated if one of them were promoted
// afterwards. For example, the files of a Git revert would seem to change nothing.
func (s *commands) abortCandidatesOfProject(ctx context.Context, client *adminclient.Client, project string) error {
	if project == "" {
		return errors.New(`--replace needs files that declare a project, as in "project: shop"; nothing was applied`)
	}

	reports, err := client.Candidates(ctx)
	if err != nil {
		return fmt.Errorf("list the candidates: %w", err)
	}

	for _, r := range reports {
		if !isActive(&r) || r.Project != project {
			continue
		}

		_, err := client.AbortCandidate(ctx, r.ID)
		if resource.CodeOf(err) == resource.NotFound { // a candidate that is gone needs no abort
			continue
		}
		if err != nil {
			return fmt.Errorf("abort the earlier %s: %w", r.Mode, err)
		}
		fmt.Fprintf(s.Stderr, "aborted the earlier %s of project %s\n", display.SafeLine(r.Mode), project)
	}
	return nil
}

// isActive reports whether a candidate is running, or is a rehearsal whose deploy command may still go on to a canary.
func isActive(r *candidate.Report) bool {
	// Unattended marks a candidate of deploy. After its rehearsal, that command needs a moment to start the canary.
	if r.Unattended && r.State == candidate.Over && r.Ends != nil {
		return time.Since(*r.Ends) < finalGrace+5*pollInterval
	}
	return r.State == candidate.Running || r.Pending // Pending: stopped, but the abort is not stored yet
}
