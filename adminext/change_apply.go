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
	dryRun, err := c.flag("dryRun")
	if err != nil {
		return nil, err
	}
	changes, err := c.readBatch()
	if err != nil {
		return nil, err
	}
	body, warnings, err := c.applyOrPlan(changes, dryRun)
	if err != nil {
		return nil, batch.Locate(err, changes)
	}
	return c.warnedReply(http.StatusOK, body, warnings), nil
}

// readBatch decodes the operations in the request body.
func (c *call) readBatch() ([]change.Change, error) {
	data, err := readUpTo(batch.MaxBody, batch.Hint, c.w, c.r)
	if err != nil {
		return nil, err
	}
	changes, err := batch.Decode(data, c.app.DefaultNamespace())
	if err != nil {
		return nil, err
	}
	namesProject := func(one change.Change) bool { return one.Object != nil && one.Object.Metadata().Project != "" }
	if c.origin().Source == "" && slices.ContainsFunc(changes, namesProject) {
		c.r = c.r.WithContext(state.AsDeployment(c.r.Context()))
	}
	return changes, c.checkOldPrune(changes)
}

// applyOrPlan applies the changes, or only reports their effects if dryRun is set.
func (c *call) applyOrPlan(
	changes []change.Change, dryRun bool,
) (body adminapi.Applied, warnings lint.Findings, err error) {
	if dryRun {
		return c.planAll(changes)
	}
	all, err := c.app.Writer().Apply(c.r.Context(), changes...)
	c.index = max(c.index, all.Index)
	c.warn(all.Warnings)
	return applyBodyOf(changes, all), all.Warnings, err
}

// applyBodyOf builds the response body for applied changes.
func applyBodyOf(changes []change.Change, all change.Results) adminapi.Applied {
	body := adminapi.Applied{Index: all.Transaction, Results: []adminapi.Effect{}}
	for i, r := range all.Each {
		one := outcome(changes[i], r.Created, r.Changed)
		if r.Object != nil {
			one.Version = r.Object.Metadata().Version
		}
		body.Results = append(body.Results, one)
	}
	return body
}

func (c *call) planAll(changes []change.Change) (body adminapi.Applied, warnings lint.Findings, err error) {
	plan, err := c.plan(changes)
	if err == nil && change.IsUnattended(c.r.Context()) {
		err = change.MarkOld(c.db, changes, plan.Warnings, c.plan)
	}
	return c.planBody(changes, plan), plan.Warnings, err
}

// planBody builds the response body for changes that were not applied.
func (c *call) planBody(changes []change.Change, plan change.Plan) adminapi.Applied {
	c.index = max(c.index, plan.Index)
	body := adminapi.Applied{Index: c.db.VersionOf(plan.Index), Results: []adminapi.Effect{}, ReadOnly: c.review}
	for i, p := range plan.Each {
		one := outcome(changes[i], p.Created, p.Changed)
		one.Version = p.Version
		one.Fields = p.Differences
		one.Uncompared = p.Uncompared
		one.Uncompiled = p.Uncompiled
		one.Copied = p.Copied
		for _, key := range p.Displaces {
			one.Displaces = append(one.Displaces, key.Name)
		}
		body.Results = append(body.Results, one)
	}
	return body
}

func outcome(c change.Change, created, changed bool) adminapi.Effect {
	one := adminapi.Effect{Kind: c.Target().Kind, Key: c.Target().Fields(), Action: adminapi.Unchanged}
	switch {
	case c.Object == nil:
		one.Action = adminapi.Deleted
	case created:
		one.Action = adminapi.Created
	case changed:
		one.Action = adminapi.Changed
	}
	return one
}

// flag parses a boolean query parameter.
func (c *call) flag(name string) (bool, error) {
	switch c.r.URL.Query().Get(name) {
	case "", "false":
		return false, nil
	case "true":
		return true, nil
	}
	return false, resource.Errorf(resource.BadRequest, "%s must be true or false", name)
}
