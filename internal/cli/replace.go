package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/dgate-io/caddy-dgate/internal/change/candidate"
	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// abortCandidatesOf implements --replace. It must precede the plan, which the promotion of such a candidate would
// outdate: a Git revert would find nothing to change.
func (s *session) abortCandidatesOf(ctx context.Context, client *adminclient.Client, project string) error {
	if project == "" {
		return errors.New(`--replace needs files that declare a project, as in "project: shop"; nothing was applied`)
	}
	var all []candidate.Report
	data, err := client.Data(ctx, adminclient.Get(nil, "candidates"))
	if err == nil {
		err = json.Unmarshal(data, &all)
	}
	if err != nil {
		return fmt.Errorf("--replace: list the candidates: %w", err)
	}
	for _, r := range all {
		if active := r.State == candidate.Running || r.Pending; !active || r.Project != project {
			continue
		}
		if _, err := client.Abort(ctx, r.ID); err == nil {
			fmt.Fprintf(s.stderr, "aborted the earlier %s of project %s\n", oneLine(r.Mode), project)
		} else if resource.CodeOf(err) != resource.NotFound {
			return fmt.Errorf("--replace: abort the %s: %w", r.Mode, err)
		}
	}
	return nil
}
