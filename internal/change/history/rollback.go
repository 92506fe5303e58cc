package history

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Rollback restores a version of one resource, even if the resource was deleted. Version 0 selects the latest version
// that differs from the current content.
func Rollback(db *state.DB, key resource.Key, version uint64) (*Undo, error) {
	u := &Undo{}
	return u, db.View(func(r *state.Reader) error {
		now, _, err := r.Get(key)
		if err != nil {
			return err
		}
		versions, err := versionsOf(r, key)
		if err != nil {
			return err
		}
		is := state.ContentOf(now.Data)
		i := slices.IndexFunc(versions, func(v known) bool {
			differsFromCurrent := v.content.Exists() && v.content != is
			return v.version == version || (version == 0 && differsFromCurrent)
		})
		switch {
		case len(versions) == 0:
			return resource.Errorf(resource.NotFound, "the history does not have %s", key)
		case i < 0 && version == 0:
			return resource.Errorf(resource.NotFound, "the history has no other version of %s", key)
		case i < 0:
			return resource.Errorf(
				resource.NotFound, "the history does not have version %d of %s; it has %s", version, key,
				listed(versions),
			)
		case !versions[i].content.Exists():
			return resource.Errorf(
				resource.Conflict, "%s was deleted in transaction %d, so there is no such version; the history has %s",
				key, version, listed(versions),
			)
		}
		j := &judge{r: r, undo: u}
		if err := j.bring(key, versions[i].content, now); err != nil {
			return err
		}
		if err := j.links(); err != nil {
			return err
		}
		if key.Kind == "service" && now.Data != nil && len(u.steps) > 0 {
			if err := j.checkSecret(u.steps[0].was, now, versions[:i]); err != nil {
				return err
			}
		}
		return j.err(fmt.Sprintf("%s cannot be rolled back", key))
	})
}

// checkSecret refuses to give a service its old URLs if its secret was set together with one of the undone versions,
// as in a move to another vendor.
func (j *judge) checkSecret(was, now state.Record, undone []known) error {
	before, err := was.Object()
	if err != nil {
		return err
	}
	after, err := now.Object()
	if err != nil {
		return err
	}
	old := before.(*resource.Service)
	name := resource.CredentialOf(old).Secret
	if name == "" || slices.Equal(old.URLs, after.(*resource.Service).URLs) {
		return nil
	}
	key := resource.MustKind("secret").KeyOf(old.Namespace, name)
	secret, found, err := j.r.Get(key)
	if found && slices.ContainsFunc(undone, func(v known) bool { return v.version == secret.Version }) {
		j.problem(
			"its old URLs would get the new value of %s: use revert %d --credentials restore, or keep",
			key, secret.Version,
		)
	}
	return err
}

// known is a version of a resource.
type known struct {
	version uint64
	content state.Content
}

// versionsOf lists the versions of a resource that the history knows, the newest one first.
func versionsOf(r *state.Reader, key resource.Key) (all []known, err error) {
	for t, err := range r.History(0) {
		if err != nil {
			return nil, err
		}
		for _, rev := range t.Changes {
			if rev.Key != key {
				continue
			}
			if len(all) == 0 || all[len(all)-1].version != t.Index {
				all = append(all, known{t.Index, rev.After})
			}
			if rev.Before.Exists() {
				all = append(all, known{rev.Version, rev.Before})
			}
		}
	}
	return all, nil
}

// listed names the versions that one can go back to.
func listed(versions []known) string {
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
