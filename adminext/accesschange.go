package adminext

import (
	"bytes"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/state"
)

// admit rejects a request whose token does not suffice for the endpoint.
func (c *call) admit(e endpoint) error {
	err := c.rights.meet(e.need)
	if err == nil || e.dryRun == 0 {
		return err
	}
	if dryRun, invalid := c.flag("dryRun"); !dryRun || invalid != nil {
		return err
	}
	c.review = true
	return c.rights.meet(e.dryRun)
}

// plan makes a dry run.
func (c *call) plan(changes []change.Change) (change.Plan, error) {
	if c.review {
		return c.app.Writer().Preview(c.r.Context(), changes...)
	}
	return c.app.Writer().Plan(c.r.Context(), changes...)
}

// judge rejects a change that the caller may not make. A resource that stays unchanged only needs to be visible,
// because a resource file includes the namespace and the domains of its resources. A read token may plan whatever a
// write token for the same namespaces could apply.
func (c *call) judge(asked *change.Change) error {
	may := c.rights
	if c.review && needOf(asked.Target().Kind, true) != administrates {
		may.Role = resource.RoleWrite
	}
	asked.Confined = !may.everywhere()
	err := may.reach(asked.Target(), true)
	if err != nil && asked.Object != nil && may.see(asked.Target()) == nil && c.keep(asked) {
		return may.meet(writes)
	}
	if err != nil {
		return err
	}
	return may.outlast(asked.Object)
}

// keep reports whether a change is a no-op. If so, it makes the change conditional on the stored version.
func (c *call) keep(asked *change.Change) bool {
	obj := resource.Clone(asked.Object)
	// A valid private key belongs to the certificate, so it is the stored key if the certificate is the stored one.
	// A read token does not learn whether it is valid.
	if d, ok := obj.(*resource.Domain); ok && d.PrivateKey != "" && (c.review || d.Validate() == nil) {
		d.PrivateKey = resource.Redacted
	}
	if c.db == nil || obj.Validate() != nil {
		return false
	}
	before, record, err := state.Load[resource.Object](c.db, obj.Key())
	if err != nil || before == nil {
		return false
	}
	after := resource.Clone(obj)
	for i, f := range resource.SecretFields(after) {
		if *f.Value == resource.Redacted {
			*f.Value = *resource.SecretFields(before)[i].Value
		}
	}
	if data, err := resource.Encode(after); err != nil || !bytes.Equal(data, record.Data) {
		return false
	}
	if !c.review { // a preview redacts the key itself, and reports that
		asked.Object = obj
	}
	if asked.If.Mode != state.Absent && asked.If.Mode != state.AtVersion {
		asked.If = state.Condition{Mode: state.AtVersion, Version: record.Version}
	}
	return true
}

// outlast rejects a token that would expire after the caller's, so that a token cannot extend its own lifetime.
func (a *rights) outlast(obj resource.Object) error {
	made, ok := obj.(*resource.Token)
	if !ok || a.token == nil || a.token.ExpiresAt.IsZero() {
		return nil
	}
	if end := a.token.ExpiresAt; made.ExpiresAt.IsZero() || made.ExpiresAt.After(end.Time) {
		return forbidden("%s expires at %s, and cannot create or change a token that expires later", a.Author, end.Format(time.RFC3339))
	}
	return nil
}
