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
	return undo, db.View(func(r *state.Reader) error {
		current, _, err := r.Get(key)
		if err != nil {
			return err
		}
		versions, err := versionsOf(r, key)
		if err != nil {
			return err
		}

		currentHash := state.ContentOf(current.Data)
		targetIndex := slices.IndexFunc(versions, func(v resourceVersion) bool {
			differsFromCurrent := v.content.Exists() && v.content != currentHash
			return v.version == version || (version == 0 && differsFromCurrent)
		})
		switch {
		case len(versions) == 0:
			return resource.Errorf(resource.NotFound, "the history does not have %s", key)
		case targetIndex < 0 && version == 0:
			return resource.Errorf(resource.NotFound, "the history has no other version of %s", key)
		case targetIndex < 0:
			return resource.Errorf(
				resource.NotFound, "the history does not have version %d of %s; it has %s", version, key,
				listVersions(versions),
			)
		case !versions[targetIndex].content.Exists():
			return resource.Errorf(
				resource.Conflict, "%s was deleted in transaction %d, so there is no such version; the history has %s",
				key, version, listVersions(versions),
			)
		}

		p := &planner{r: r, undo: undo}
		if err := p.addStep(key, versions[targetIndex].content, current); err != nil {
			return err
		}
		if err := p.addDanglingReferenceProblems(); err != nil {
			return err
		}

		if key.Kind == "service" && current.Data != nil && len(undo.steps) > 0 {
			// The versions are ordered newest first, so those before targetIndex are the ones that the rollback undoes.
			if err := p.checkServiceSecret(undo.steps[0].target, current, versions[:targetIndex]); err != nil {
				return err
			}
		}
		return p.combinedError(fmt.Sprintf("%s cannot be rolled back", key))
	})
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
