package plan

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// formerProject returns the project that an effect, the planned result of one operation, takes a resource from, or "".
func formerProject(e adminapi.Effect) (project string) {
	for _, d := range e.Fields {
		if d.Field == "project" && e.Action == adminapi.Changed {
			_ = json.Unmarshal(d.Old, &project) // it is a string
		}
	}
	return project
}

// takeoverWarnings returns warnings about what --adopt does to the projects from which it takes resources. It warns
// about routes whose paths change as they are taken over, and about the members of those projects that the files do not
// list.
func (p *Plan) takeoverWarnings(ctx context.Context, client *adminclient.Client) (warnings lint.Findings, _ error) {
	listed, _ := listedKeysAndScopes(p.Files)
	formerProjects := map[string]bool{}
	changesPaths := func(d resource.Difference) bool { return strings.HasPrefix(d.Field, "paths") }
	for _, e := range p.Effects.PerOperation {
		key, _ := e.ResourceKey()
		project := formerProject(e)
		if project == "" || !listed[key] {
			continue
		}

		formerProjects[project] = true
		if slices.ContainsFunc(e.Fields, changesPaths) {
			warnings = append(warnings, lint.AdoptionMovesRoute.At(
				key, "paths", "%s is taken from project %s, and gets other paths; if it is another route, rename yours",
				key, project,
			))
		}
	}

	for _, project := range slices.Sorted(maps.Keys(formerProjects)) {
		left, err := leftInProjectWarnings(ctx, client, project, listed)
		if err != nil {
			return nil, err
		}
		warnings = append(warnings, left...)
	}
	return warnings.LimitPerRule(), nil // the first few of each rule, and a count of the others
}

// leftInProjectWarnings warns about each member of project that is not listed, and so stays in it.
func leftInProjectWarnings(
	ctx context.Context, client *adminclient.Client, project string, listed map[resource.Key]bool,
) (lint.Findings, error) {
	unlisted, err := client.FetchUnlistedMembers(ctx, project, maps.Keys(listed))
	if err != nil {
		return nil, err
	}

	var remaining []resource.Key
	for _, e := range unlisted.PerOperation {
		key, _ := e.ResourceKey()
		remaining = append(remaining, key)
	}
	for _, warning := range unlisted.Warnings { // these name members that pruning would not delete
		remaining = append(remaining, resource.Key(warning.Resource))
	}

	var warnings lint.Findings
	for _, key := range remaining {
		if key.Kind != "" { // a warning may name no resource
			warnings = append(warnings, lint.LeftInProject.At(
				key, "", "%s is not listed, and stays in project %s; if you are renaming that, list or delete it",
				key, project,
			))
		}
	}
	return warnings, nil
}
