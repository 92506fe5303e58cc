package change

import (
	"context"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// assignOwners sets the project that each resource will be stored with. A project is a set of resource files that are
// deployed together, and its members are the resources that it owns. A manual change to a member leaves it a member.
// Files may change only the members of their own project, and adopt resources that have none.
func (a *attempt) assignOwners(ctx context.Context) error {
	fromFile := state.OriginOf(ctx).Source == "file"
	fromModule := !fromFile && !isAdminRequest(ctx)
	a.changes = slices.Clone(a.changes) // a retry must start from the caller's changes

	for i, c := range a.changes {
		// A deletion has no Object, and a change with Adopt is stored with exactly the project that it names.
		if c.Object == nil || c.Adopt {
			continue
		}

		requestedProject := c.Object.Metadata().Project
		if requestedProject == "" && fromModule && c.TargetKey().Kind == "document" {
			continue // what a module writes belongs to no project, so no project deletes it
		}

		owner, err := storedProjectOf(a.db, c.TargetKey())
		if err != nil {
			return err
		}
		if owner == "" || owner == requestedProject {
			continue
		}

		// The resource stays in its project. Only a manual change that names no project may also modify it.
		a.changes[i].Object = resource.InProject(c.Object, owner)
		if requestedProject == "" && !fromFile {
			continue
		}

		if err := a.checkForeignMember(c, owner); err != nil {
			return err
		}
	}
	return nil
}

// checkForeignMember returns an error unless c may list a resource that belongs to another project, owner. The resource
// must be shareable, and c must not change it.
func (a *attempt) checkForeignMember(c Change, owner string) error {
	_, same, err := a.compareWithStored(c.Object)
	if err != nil {
		return err
	}

	// A change that comes with encrypted secrets, as in a preview, cannot be compared and counts as unchanged.
	unchanged := same || len(c.sealedSecrets) > 0
	if unchanged && isShareable(c.Object) {
		return nil
	}
	return resource.Errorf(
		resource.Conflict,
		"%s belongs to the project %s; apply it with that project's files, or take it over with apply --adopt",
		c.TargetKey(), owner,
	)
}

// isShareable reports whether files may list obj, without changing it, although another project owns it. An export
// lists resources without their project, and several projects may share a namespace.
func isShareable(obj resource.Object) bool {
	return obj.Metadata().Project == "" || obj.Key().Kind == "namespace"
}

// storedProjectOf returns the project of a stored resource, or "".
func storedProjectOf(db *state.DB, key resource.Key) (string, error) {
	rec, _, err := db.Get(key)
	return resource.ProjectOf(rec.Data), err
}
