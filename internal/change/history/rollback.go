package history

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Rollback plans the return of one resource to an earlier version, even if the resource was deleted. Version 0 selects
// the latest version that differs from the current content, and is not a deletion.
func Rollback(db *state.DB, key resource.Key, version uint64) (*Undo, error) {
	undo := &Undo{}
	err := db.View(func(r *state.Reader) error {
		p := &planner{r: r, undo: undo}
		return p.planRollback(key, version)
	})
	return undo, err
}

// planRollback adds the step of a [Rollback] to p.undo. It fails if the version is unknown or cannot be restored.
func (p *planner) planRollback(key resource.Key, version uint64) error {
	current, _, err := p.r.Get(key) // the record of a deleted resource has no data
	if err != nil {
		return err
	}
	versions, err := versionsOf(p.r, key)
	if err != nil {
		return err
	}
	targetIndex, err := selectVersion(key, versions, version, state.ContentOf(current.Data))
	if err != nil {
		return err
	}

	if err := p.addStep(key, versions[targetIndex].content, current); err != nil {
		return err
	}
	if err := p.addDanglingReferenceProblems(); err != nil {
		return err
	}

	if key.Kind == "service" && current.Data != nil && len(p.undo.steps) > 0 {
		undone := versions[:targetIndex] // the versions are ordered newest first
		if err := p.checkServiceSecret(p.undo.steps[0].target, current, undone); err != nil {
			return err
		}
	}
	return p.combinedError(fmt.Sprintf("%s cannot be rolled back", key))
}

// selectVersion returns the position in versions of the one that [Rollback] is asked to restore.
func selectVersion(key resource.Key, versions []resourceVersion, version uint64, current state.Content) (int, error) {
	i := slices.IndexFunc(versions, func(v resourceVersion) bool {
		differsFromCurrent := v.content.Exists() && v.content != current
		return v.version == version || (version == 0 && differsFromCurrent)
	})
	switch {
	case len(versions) == 0:
		return 0, resource.Errorf(resource.NotFound, "the history does not have %s", key)
	case i < 0 && version == 0:
		return 0, resource.Errorf(resource.NotFound, "the history has no other version of %s", key)
	case i < 0:
		return 0, resource.Errorf(
			resource.NotFound, "the history does not have version %d of %s; it has %s", version, key,
			listVersions(versions),
		)
	case !versions[i].content.Exists():
		return 0, resource.Errorf(
			resource.Conflict, "%s was deleted in transaction %d, so there is no such version; the history has %s",
			key, version, listVersions(versions),
		)
	}
	return i, nil
}

// checkServiceSecret adds a problem if a rollback would give a service its old URLs, although the secret that the old
// version uses got its value in the same transaction as one of the undone versions. If the service has moved to another
// vendor, the rollback would send the new vendor's credential to the old vendor. target is the version to restore.
func (p *planner) checkServiceSecret(target, current state.Record, undone []resourceVersion) error {
	targetObj, err := target.Object()
	if err != nil {
		return err
	}
	currentObj, err := current.Object()
	if err != nil {
		return err
	}

	oldService := targetObj.(*resource.Service)
	secretName := resource.CredentialOf(oldService).Secret
	if secretName == "" || slices.Equal(oldService.URLs, currentObj.(*resource.Service).URLs) {
		return nil
	}

	secretKey := resource.MustKind("secret").KeyOf(oldService.Namespace, secretName)
	secret, found, err := p.r.Get(secretKey)
	if found && slices.ContainsFunc(undone, func(v resourceVersion) bool { return v.version == secret.Version }) {
		p.addProblem(
			"its old URLs would get the new value of %s: use revert %d --credentials restore, or keep",
			secretKey, secret.Version,
		)
	}
	return err
}

// resourceVersion is a version of a resource.
type resourceVersion struct {
	version uint64
	content state.Content
}

// versionsOf lists the versions of a resource that the history knows, the newest one first.
func versionsOf(r *state.Reader, key resource.Key) (versions []resourceVersion, err error) {
	for tx, err := range r.History(0) { // 0 starts at the latest transaction
		if err != nil {
			return nil, err
		}
		for _, rev := range tx.Changes {
			if rev.Key != key {
				continue
			}

			// The transaction's index is the version that it creates. That version is already listed if a later
			// transaction has replaced it.
			if len(versions) == 0 || versions[len(versions)-1].version != tx.Index {
				versions = append(versions, resourceVersion{version: tx.Index, content: rev.After})
			}
			if rev.Before.Exists() {
				versions = append(versions, resourceVersion{version: rev.VersionBefore, content: rev.Before})
			}
		}
	}
	return versions, nil
}

// listVersions lists the versions that can be restored, for an error message.
func listVersions(versions []resourceVersion) string {
	const shown = 10
	var names []string
	for _, v := range versions {
		if v.content.Exists() {
			names = append(names, fmt.Sprint(v.version))
		}
	}

	if len(names) > shown {
		names = append(names[:shown], "older ones")
	}
	return strings.Join(names, ", ")
}
