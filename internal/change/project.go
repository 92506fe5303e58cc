package change

import (
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/change/divide"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// UnlistedRemovals returns the changes that remove the members of the given projects that are not in listed. A project
// is a set of resource files, its members are the stored resources that it owns, and listed has the resources that its
// files contain now. Together with the listed resources, these changes make the store match the files.
//
// A member stays if the function spare, which may be nil, reports true for it. It also stays if a resource that the
// files do not control depends on it. kept has a warning for each member that stays for that reason. A document that a
// module or the plain API has written always stays.
func UnlistedRemovals(
	db *state.DB, projects []string, listed map[resource.Key]bool, spare func(resource.Key) bool,
) (changes []Change, kept lint.Findings, err error) {
	var deletions []Change
	err = EachProjectMember(db, func(project string, rec state.Record) {
		if !listed[rec.Key] && slices.Contains(projects, project) {
			deletions = append(deletions, Change{Key: rec.Key, If: state.IfVersion(rec.Version)})
		}
	})
	if err != nil {
		return nil, nil, err
	}
	return SafeRemovals(db, deletions, listed, spare)
}

// SafeRemovals is [UnlistedRemovals] for the given deletions of unlisted resources. It modifies that slice.
func SafeRemovals(
	db *state.DB, deletions []Change, listed map[resource.Key]bool, spare func(resource.Key) bool,
) (changes []Change, kept lint.Findings, err error) {
	keys := make([]resource.Key, len(deletions))
	for i, c := range deletions {
		keys[i] = c.Key
	}
	written, err := findWrittenDocuments(db, keys)
	if err != nil {
		return nil, nil, err
	}

	deletions = slices.DeleteFunc(deletions, func(c Change) bool { return written[c.Key] })
	if spare != nil {
		deletions = slices.DeleteFunc(deletions, func(c Change) bool { return spare(c.Key) })
	}

	p := pruner{
		db:       db,
		listed:   listed,
		unlisted: map[resource.Key]resource.Object{},
		neededBy: map[resource.Key]resource.Key{},
	}
	for _, c := range deletions {
		p.unlisted[c.Key] = nil
	}
	if err := p.findNeededMembers(deletions); err != nil {
		return nil, nil, err
	}

	for _, c := range deletions {
		if user, needed := p.neededBy[c.Key]; needed {
			kept = append(kept, stillNeededWarning(c.Key, user))
			continue
		}
		// The namespace "default" is not deleted. It is reset to its initial settings, and leaves the project.
		if c.Key == defaultNamespace {
			c.Object = resource.InitialNamespace()
			c.Adopt = true // store it without a project, although it has one now
		}
		changes = append(changes, c)
	}
	return changes, kept, nil
}

func stillNeededWarning(member, user resource.Key) lint.Finding {
	if member.Kind == "consumer" && user.Kind == "key" {
		return lint.StillNeeded.At(
			member,
			"",
			"%s is no longer listed, but keeps its access through %s; revoke that with dgate-cli key delete",
			member,
			user,
		)
	}
	return lint.StillNeeded.At(member, "", "%s is no longer listed, but stays because %s needs it", member, user)
}

var defaultNamespace = resource.InitialNamespace().Key() //nolint:gochecknoglobals // it never changes

// EachProjectMember calls visit for the members of all projects, in reverse dependency order. visit must not use db.
func EachProjectMember(db *state.DB, visit func(project string, rec state.Record)) error {
	return db.View(func(r *state.Reader) error {
		for _, kind := range slices.Backward(resource.AllKinds) {
			for rec, err := range r.Filter(kind.Name, "", resource.MayHaveProject) {
				if err != nil {
					return err
				}
				if project := resource.ProjectOf(rec.Data); project != "" {
					visit(project, rec)
				}
			}
		}
		return nil
	})
}

// pruner finds the unlisted members that have to stay, because another resource needs them. A listed resource keeps
// only its namespace. If it refers to any other unlisted member, the files have an error, as they would in an empty
// store.
type pruner struct {
	db       *state.DB
	listed   map[resource.Key]bool
	unlisted map[resource.Key]resource.Object // nil values, which [storedSecretUsers] takes for deletions
	neededBy map[resource.Key]resource.Key    // for each member that stays, one resource that needs it
}

// findNeededMembers fills p.neededBy with the members that have to stay. deletions has a change for each unlisted
// member.
func (p *pruner) findNeededMembers(deletions []Change) error {
	// This dummy key stands for whichever listed resource needs a namespace. Warnings print it as "a listed resource".
	aListedResource := resource.Key{Kind: "a listed", Name: "resource"}

	var staying []resource.Key // resources whose dependencies have to stay too
	for key := range p.listed {
		if namespace := (resource.Key{Kind: "namespace", Name: key.Namespace}); namespace != defaultNamespace {
			staying = p.keepIfUnlisted(staying, namespace, aListedResource)
		}
	}

	// Using a secret does not count as a reference, so the resources that use an unlisted secret are found separately.
	secretUsers, err := storedSecretUsers(p.db, p.unlisted)
	if err != nil {
		return err
	}
	for _, user := range secretUsers {
		if !p.listed[user.Key()] {
			staying = append(staying, user.Key())
		}
	}

	return p.db.View(func(r *state.Reader) error {
		referenced, err := p.keepReferenced(r, deletions)
		if err != nil {
			return err
		}
		return p.keepDependencies(r, append(staying, referenced...))
	})
}

// keepReferenced keeps the targets of deletions to which a resource outside the files refers. It returns those that
// were not kept already.
func (p *pruner) keepReferenced(r *state.Reader, deletions []Change) ([]resource.Key, error) {
	var kept []resource.Key
	for _, c := range deletions {
		user, found, err := p.outsideReferrer(r, c.Key)
		if err != nil {
			return nil, err
		}
		if found {
			kept = p.keepIfUnlisted(kept, c.Key, user)
		}
	}
	return kept, nil
}

// keepDependencies keeps the unlisted members that the resources in queue need, directly or indirectly.
func (p *pruner) keepDependencies(r *state.Reader, queue []resource.Key) error {
	for len(queue) > 0 {
		user := queue[0]
		queue = queue[1:]

		obj, _, err := state.Load[resource.Object](r, user)
		if err != nil {
			return err
		}
		if obj == nil { // it was deleted meanwhile
			continue
		}
		for _, needed := range divide.NeededKeys(obj) {
			queue = p.keepIfUnlisted(queue, needed, user)
		}
	}
	return nil
}

// keepIfUnlisted records that user needs key, and appends key to staying if it would have been deleted otherwise.
func (p *pruner) keepIfUnlisted(staying []resource.Key, key, user resource.Key) []resource.Key {
	_, unlisted := p.unlisted[key]
	_, alreadyKept := p.neededBy[key]
	if alreadyKept || !unlisted || !preventsRemoval(user, key) {
		return staying
	}

	p.neededBy[key] = user
	return append(staying, key)
}

// preventsRemoval reports whether a reference from user prevents the removal of target. The namespace default is reset
// instead of deleted, which matters only to routes, because they would lose its guards.
func preventsRemoval(user, target resource.Key) bool {
	return target != defaultNamespace || user.Kind == "route"
}

// outsideReferrer returns a resource that refers to key, and that the files neither list nor delete.
func (p *pruner) outsideReferrer(r *state.Reader, key resource.Key) (_ resource.Key, found bool, _ error) {
	for user, err := range r.Referrers(key) {
		if err != nil {
			return user, false, err
		}
		if _, unlisted := p.unlisted[user]; !unlisted && !p.listed[user] && preventsRemoval(user, key) {
			return user, true, nil
		}
	}
	return resource.Key{}, false, nil
}
