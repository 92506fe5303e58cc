package adminext

import (
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/batch"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// apply applies several changes atomically. With dryRun it only reports their effects.
func apply(c *call) (*reply, error) {
	dryRun, err := c.boolParam("dryRun")
	if err != nil {
		return nil, err
	}

	changes, err := c.readBatch()
	if err != nil {
		return nil, err
	}

	body, warnings, err := c.applyOrPlan(changes, dryRun)
	if err != nil {
		return nil, newTransactionError(err, changes)
	}
	return c.replyWithWarnings(http.StatusOK, body, warnings), nil
}

// readBatch decodes the operations in the request body. If they deploy a project, it updates the context of c.r, so
// that the changes count as coming from resource files.
func (c *call) readBatch() ([]change.Change, error) {
	data, err := readBodyUpTo(batch.MaxBody, batch.TooLargeHint, c.w, c.r)
	if err != nil {
		return nil, err
	}
	changes, err := batch.Decode(data, c.app.DefaultNamespace())
	if err != nil {
		return nil, err
	}

	// A batch that names a project is a deployment, even if the client has not said that it comes from a file.
	namesProject := func(ch change.Change) bool { return ch.Object != nil && ch.Object.Metadata().Project != "" }
	if c.origin().Source == "" && slices.ContainsFunc(changes, namesProject) {
		c.r = c.r.WithContext(state.AsDeployment(c.r.Context()))
	}
	return changes, nil
}

// applyOrPlan applies the changes, or only reports their effects if dryRun is set.
func (c *call) applyOrPlan(
	changes []change.Change, dryRun bool,
) (body adminapi.Applied, warnings lint.Findings, err error) {
	if dryRun {
		return c.planChanges(changes)
	}

	results, err := c.writer().Apply(c.r.Context(), changes...)
	c.responseIndex = max(c.responseIndex, results.Index)
	c.logWarnings(results.Warnings)
	return applyBodyOf(changes, results), results.Warnings, err
}

// applyBodyOf builds the response body for applied changes.
func applyBodyOf(changes []change.Change, results change.Results) adminapi.Applied {
	body := adminapi.Applied{Index: results.Transaction, Results: []adminapi.Effect{}}
	for i, r := range results.Each {
		effect := effectOf(changes[i], r.Created, r.Changed)
		effect.Notes = r.Notes
		if r.Object != nil {
			effect.Version = r.Object.Metadata().Version
		}
		body.Results = append(body.Results, effect)
	}
	return body
}

// planChanges returns the response body and the warnings of a dry run.
func (c *call) planChanges(changes []change.Change) (body adminapi.Applied, warnings lint.Findings, err error) {
	plan, err := c.plan(changes)
	if err == nil && change.IsUnattended(c.r.Context()) {
		// Mark the warnings that the live configuration has too, and that the changes therefore do not cause.
		err = change.MarkPreexistingFindings(c.db, changes, plan.Warnings, c.plan)
	}
	return c.planBody(changes, plan), plan.Warnings, err
}

// planBody builds the response body for changes that were not applied. It also raises the index in the response's
// header to that of the state which the plan has seen.
func (c *call) planBody(changes []change.Change, plan change.Plan) adminapi.Applied {
	c.responseIndex = max(c.responseIndex, plan.Index)
	body := adminapi.Applied{
		Index:    c.db.VersionOfEntry(plan.Index), // clients know versions, not positions in the Raft log
		Results:  []adminapi.Effect{},
		ReadOnly: c.isDryRunByReader,
	}

	for i, planned := range plan.Effects {
		effect := effectOf(changes[i], planned.Created, planned.Changed)
		effect.Version = planned.Version
		effect.Fields = planned.Differences
		effect.Uncompared = planned.UncomparedFields
		effect.Uncompiled = planned.Uncompiled
		effect.Copied = planned.NeedsRecord
		effect.Notes = planned.Notes
		for _, key := range planned.DisplacedKeys {
			effect.Displaces = append(effect.Displaces, key.Name)
		}
		body.Results = append(body.Results, effect)
	}
	return body
}

// effectOf names the resource of a change, and says whether it is deleted, created, changed or unchanged.
func effectOf(c change.Change, created, changed bool) adminapi.Effect {
	effect := adminapi.Effect{Kind: c.TargetKey().Kind, Key: c.TargetKey().Fields(), Action: adminapi.Unchanged}
	switch {
	case c.Object == nil:
		effect.Action = adminapi.Deleted
	case created:
		effect.Action = adminapi.Created
	case changed:
		effect.Action = adminapi.Changed
	}
	return effect
}

// boolParam parses a boolean query parameter.
func (c *call) boolParam(name string) (bool, error) {
	switch c.r.URL.Query().Get(name) {
	case "", "false":
		return false, nil
	case "true":
		return true, nil
	}
	return false, resource.Errorf(resource.BadRequest, "%s must be true or false", name)
}
