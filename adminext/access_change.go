package adminext

import (
	"bytes"
	"net/http"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// authorizeEndpoint returns an error unless the caller has the permission that the endpoint requires. For a dry run,
// the lower e.dryRunPermission is enough. If only that permission admits the caller, authorizeEndpoint sets
// c.isDryRunByReader. It rejects a dry run that the endpoint would execute as a real change.
func (c *call) authorizeEndpoint(e endpoint) error {
	err := c.rights.require(e.requiredPermission)
	if e.admitsKeysRole && c.rights.Role == resource.RoleKeys {
		err = nil
	}

	dryRun, flagErr := c.boolParam("dryRun")
	hasDryRun := e.dryRunPermission != 0
	if err != nil {
		if !dryRun || !hasDryRun {
			return err
		}
		// The caller may not make the change, but asks only for a dry run.
		c.isDryRunByReader = true
		return c.rights.require(e.dryRunPermission)
	}

	wantsDryRun := dryRun || flagErr != nil // an invalid value must not cause a real change
	if wantsDryRun && !hasDryRun && !c.isReadOnly(e) {
		return resource.Errorf(
			resource.BadRequest,
			"this endpoint does not support dryRun, so nothing was changed; preview changes with POST /dgate/api/v1/apply?dryRun=true",
		)
	}
	return nil
}

// isReadOnly reports whether the call changes nothing, even without dryRun.
func (c *call) isReadOnly(e endpoint) bool {
	return c.r.Method == http.MethodGet || c.r.Method == http.MethodHead || e.requiredPermission == permRead
}

// plan reports the effects of changes without applying them. For a caller who may only read, it uses Preview, whose
// result reveals nothing about stored secrets.
func (c *call) plan(changes []change.Change) (change.Plan, error) {
	if c.isDryRunByReader {
		return c.writer().Preview(c.r.Context(), changes...)
	}
	return c.writer().Plan(c.r.Context(), changes...)
}

// authorizeChange returns an error if the caller is not allowed to make a change. It also sets requested.Confined if
// the caller is limited to some namespaces, and may add a precondition (see [call.pin]).
//
// Resource files usually include their namespace and domains, which the caller may have no permission to modify. A
// caller with the write role may therefore submit any resource that it can read, as long as the resource is unchanged.
//
// In a dry run, a read token counts as a write token for the same namespaces.
func (c *call) authorizeChange(requested *change.Change) error {
	const isChange = true
	effectiveRights := c.rights
	if c.isDryRunByReader && permissionFor(requested.TargetKey().Kind, isChange) != permAdmin {
		effectiveRights.Role = resource.RoleWrite
	}
	requested.Confined = !effectiveRights.coversAllNamespaces()

	err := effectiveRights.checkResource(requested.TargetKey(), isChange)
	mayOnlyRead := err != nil && requested.Object != nil && effectiveRights.checkRead(requested.TargetKey()) == nil
	if mayOnlyRead {
		if compared, version, isSame := c.compareWithStored(requested.Object); isSame {
			c.pin(requested, compared, version)
			return effectiveRights.require(permWrite)
		}
	}

	if err != nil {
		return err
	}
	if effectiveRights.Role == resource.RoleKeys {
		// This role may change only the consumers and keys that no project owns.
		return c.checkOutsideProjects(requested)
	}
	return effectiveRights.checkTokenExpiry(requested.Object)
}

// compareWithStored reports whether storing requested would leave the stored resource unmodified. If so, it returns the
// object that was compared, which is in the stored resource's project, and the stored version.
func (c *call) compareWithStored(requested resource.Object) (compared resource.Object, version uint64, isSame bool) {
	obj := resource.Clone(requested)
	// Redact a domain's private key, so that the comparison below ignores it. Validate checks that the key matches the
	// certificate, so comparing the certificates is enough. In a dry run by a read token, skip that validation, because
	// the caller must not learn whether the key is valid.
	if d, ok := obj.(*resource.Domain); ok && d.PrivateKey != "" && (c.isDryRunByReader || d.Validate() == nil) {
		d.PrivateKey = resource.Redacted
	}
	if c.db == nil || obj.Validate() != nil {
		return nil, 0, false
	}

	stored, record, err := state.Load[resource.Object](c.db, obj.Key())
	if err != nil || stored == nil {
		return nil, 0, false
	}

	obj.Metadata().Project = stored.Metadata().Project // moving it to another project would be a change
	return obj, record.Version, encodeAlike(withSecretsOf(stored, obj), stored)
}

// pin makes a change store the object that [call.compareWithStored] has compared, and only over the version that it
// has compared it with, so that the change cannot overwrite a concurrent update.
func (c *call) pin(requested *change.Change, compared resource.Object, version uint64) {
	// In a dry run by a read token, leave requested.Object unredacted. Writer.Preview redacts the private key itself,
	// and tells the caller that the key was not compared.
	if !c.isDryRunByReader {
		requested.Object = compared
	}
	requested.Object = resource.InProject(requested.Object, compared.Metadata().Project)

	// A change that requires absence or a version already has a precondition.
	if requested.If.Mode != state.Absent && requested.If.Mode != state.AtVersion {
		requested.If = state.Condition{Mode: state.AtVersion, Version: version}
	}
}

// withSecretsOf returns a copy of obj in which each redacted secret has its value from stored.
func withSecretsOf(stored, obj resource.Object) resource.Object {
	restored := resource.Clone(obj)
	for i, secret := range resource.SecretFields(restored) {
		if *secret.Value == resource.Redacted {
			*secret.Value = *resource.SecretFields(stored)[i].Value
		}
	}
	return restored
}

// encodeAlike reports whether two resources would be stored alike. The stored bytes cannot tell that, because those of
// an earlier release may have fields that no longer exist.
func encodeAlike(a, b resource.Object) bool {
	first, errA := resource.Encode(a)
	second, errB := resource.Encode(b)
	return errA == nil && errB == nil && bytes.Equal(first, second)
}

// checkTokenExpiry rejects a new or changed token that would expire after the caller's token. Otherwise a caller could
// extend its own access.
func (r *rights) checkTokenExpiry(obj resource.Object) error {
	newToken, ok := obj.(*resource.Token)
	if !ok || r.token == nil || r.token.ExpiresAt.IsZero() {
		return nil
	}
	if callerExpiry := r.token.ExpiresAt; newToken.ExpiresAt.IsZero() || newToken.ExpiresAt.After(callerExpiry.Time) {
		return forbidden(
			"%s expires at %s, and cannot create or change a token that expires later",
			r.Author,
			callerExpiry.Format(time.RFC3339),
		)
	}
	return nil
}

// writer returns a writer that refuses every change unless its context has the caller's authorizer. So an endpoint that
// loses the context of its request fails, instead of bypassing the caller's role.
func (c *call) writer() *change.Writer {
	writer := *c.app.Writer()
	writer.Trusted = false
	return &writer
}
