package adminext

import (
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/batch"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// applied is what became of an operation, or would become of it.
type applied struct {
	Kind string            `json:"kind"`
	Key  map[string]string `json:"key"`
	// Action is one of created, changed, unchanged and deleted.
	Action string `json:"action"`
	// Version is that of the resource now; 0 if it does not exist.
	Version uint64 `json:"version"`
	// Fields are those that would change; for dry runs only.
	Fields []resource.Difference `json:"fields,omitempty"`
	// Uncompared and Uncompiled are what a dry run by a read token has left out.
	Uncompared []string `json:"uncompared,omitempty"`
	Uncompiled bool     `json:"uncompiled,omitempty"`
}

// applyBody is the data of the answer.
type applyBody struct {
	// Index is that of the change in the history; for dry runs, that of the last change before.
	Index   uint64    `json:"index"`
	Results []applied `json:"results"`
	// ReadOnly is set if the caller could not apply the plan.
	ReadOnly bool `json:"readOnly,omitempty"`
}

// apply makes several changes, all or none; with dryRun it says what it would do.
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
	return dataReply(http.StatusOK, body, warnings), nil
}

// readBatch decodes the operations in the request body.
func (c *call) readBatch() ([]change.Change, error) {
	data, err := readUpTo(batch.MaxBody, batch.Hint, c.w, c.r)
	if err != nil {
		return nil, err
	}
	return batch.Decode(data, c.app.DefaultNamespace())
}

// applyOrPlan applies the changes, or only reports their effects if dryRun is set.
func (c *call) applyOrPlan(changes []change.Change, dryRun bool) (body applyBody, warnings []string, err error) {
	if dryRun {
		return c.planAll(changes)
	}
	all, err := c.app.Writer().Apply(c.r.Context(), changes...)
	c.index = max(c.index, all.Index)
	c.warn(all.Warnings)
	return applyBodyOf(changes, all), all.Warnings, err
}

// applyBodyOf is the data for changes that were made.
func applyBodyOf(changes []change.Change, all change.Results) applyBody {
	body := applyBody{Index: all.Transaction, Results: []applied{}}
	for i, r := range all.Each {
		one := outcome(changes[i], r.Created, r.Changed)
		if r.Object != nil {
			one.Version = r.Object.Metadata().Version
		}
		body.Results = append(body.Results, one)
	}
	return body
}

func (c *call) planAll(changes []change.Change) (body applyBody, warnings []string, err error) {
	plan, err := c.plan(changes)
	c.index = max(c.index, plan.Index)
	body = applyBody{Index: c.db.VersionOf(plan.Index), Results: []applied{}, ReadOnly: c.review}
	for i, p := range plan.Each {
		one := outcome(changes[i], p.Created, p.Changed)
		one.Version, one.Fields = p.Version, p.Differences
		one.Uncompared, one.Uncompiled = p.Uncompared, p.Uncompiled
		body.Results = append(body.Results, one)
	}
	return body, plan.Warnings, err
}

func outcome(c change.Change, created, changed bool) applied {
	one := applied{Kind: c.Target().Kind, Key: c.Target().Fields(), Action: "unchanged"}
	switch {
	case c.Object == nil:
		one.Action = "deleted"
	case created:
		one.Action = "created"
	case changed:
		one.Action = "changed"
	}
	return one
}

// flag reads a switch of the query.
func (c *call) flag(name string) (bool, error) {
	switch c.r.URL.Query().Get(name) {
	case "", "false":
		return false, nil
	case "true":
		return true, nil
	}
	return false, resource.Errorf(resource.BadRequest, "%s must be true or false", name)
}
