package change

import (
	"context"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/manifest/required"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// WithRequiredNamespaces returns the changes of some resource files, preceded by changes that give the safe defaults to
// the required namespaces. These are the namespaces whose safe defaults the files rely on without listing them. It
// skips a namespace that the changes already cover.
func WithRequiredNamespaces(
	db *state.DB, namespaces required.Namespaces, changes []Change,
) (all []Change, warnings lint.Findings, _ error) {
	for _, namespace := range namespaces {
		if slices.ContainsFunc(changes, func(c Change) bool { return c.TargetKey() == namespace.Key() }) {
			continue
		}

		stored, rec, err := state.Load[*resource.Namespace](db, namespace.Key())
		if err != nil {
			return nil, nil, err
		}
		owners := func() (map[string]string, error) { return routeOwners(db, namespace.Name, changes) }
		// updated has the safe defaults, or is nil if the namespace needs no change.
		updated, err := namespace.UpdateToMeet(stored, owners)
		if err != nil {
			return nil, nil, err
		}

		if updated != nil {
			// Adopt stores it with exactly the project that it has now, or with none.
			all = append(all, Change{Object: updated, If: state.IfVersion(rec.Version), Adopt: true})
		}
		warnings = append(warnings, namespace.Warnings(stored)...)
	}
	return append(all, changes...), warnings, nil
}

// EditionWarnings warns about the listed namespaces that changes store, if their edition affects the routes of others.
func EditionWarnings(db *state.DB, namespaces []required.Listed, changes []Change) (warnings lint.Findings, _ error) {
	for _, listed := range namespaces {
		key := listed.Namespace.Key()
		if !slices.ContainsFunc(changes, func(c Change) bool { return c.TargetKey() == key }) {
			continue
		}

		stored, _, err := state.Load[*resource.Namespace](db, key)
		if err != nil {
			return nil, err
		}

		owners := func() (map[string]string, error) { return routeOwners(db, key.Name, changes) }
		found, err := listed.Warnings(stored, owners)
		if err != nil {
			return nil, err
		}
		warnings = append(warnings, found...)
	}
	return warnings, nil
}

// routeOwners implements [required.RouteOwnersFunc]. It returns the project of each route in a namespace, except for
// the routes that changes delete.
func routeOwners(db *state.DB, namespace string, changes []Change) (map[string]string, error) {
	owners := map[string]string{}
	err := db.View(func(r *state.Reader) error {
		for rec, err := range r.List("route", namespace) {
			if err != nil {
				return err
			}
			owners[rec.Key.Name] = resource.ProjectOf(rec.Data)
		}
		return nil
	})

	for _, c := range changes {
		if c.Object == nil && c.Key.Kind == "route" && c.Key.Namespace == namespace {
			delete(owners, c.Key.Name)
		}
	}
	return owners, err
}

// requirementKind is the kind under which a required namespace has a listing, the stored record of what resource files
// have asked for. That record distinguishes a new requirement from one that a command has overridden since, which a
// restart must not undo.
const requirementKind = "requirement"

// planRequiredNamespaces sets l.requirements to the required namespaces that this load gives their safe defaults. It
// decides by the same rules as for a resource in the files, and warns about the other namespaces that lack the
// defaults.
func (l *loader) planRequiredNamespaces(ctx context.Context) error {
	for _, namespace := range l.files.RequiredNamespaces {
		if l.listed[namespace.Key()] { // another project lists the namespace itself
			continue
		}

		mustApply, err := l.decideRequirement(ctx, namespace)
		if err != nil {
			return err
		}
		stored, _, err := state.Load[*resource.Namespace](l.db, namespace.Key())
		if err != nil {
			return err
		}

		// A missing namespace is also created if this load stores a resource in it.
		if mustApply || (stored == nil && l.storesResourceIn(namespace.Name)) {
			l.requirements = append(l.requirements, namespace)
		} else if stored != nil {
			l.warnIfUnmet(namespace, stored)
		}
	}
	return nil
}

// storesResourceIn reports whether this load has decided to store a resource in the namespace.
func (l *loader) storesResourceIn(namespace string) bool {
	return slices.ContainsFunc(l.decisions, func(d resourceDecision) bool {
		return d.apply && d.Object.Key().Namespace == namespace
	})
}

// decideRequirement reports whether this load has to give a required namespace its safe defaults, and updates the
// listing of the requirement.
func (l *loader) decideRequirement(ctx context.Context, namespace required.Namespace) (mustApply bool, err error) {
	key := listingKey(resource.Key{Kind: requirementKind, Name: namespace.Name})

	// Find a project that requires the namespace, whose files are not older than the cluster's and have no change that
	// is held back for a canary.
	currentIndex := slices.IndexFunc(namespace.Projects, func(project string) bool {
		s := l.statusOf(project)
		return s.filesAge != outdatedFiles && !s.hasWithheldResource
	})
	if currentIndex < 0 {
		l.newSerials[key.Name] = l.oldSerials[key.Name] // keep the record of what this node has loaded
		return false, nil
	}

	// A requirement has no content, so a constant serves as its digest.
	decision := resourceDecision{
		digest:        requirementKind,
		projectStatus: &projectStatus{filesAge: l.statusOf(namespace.Projects[currentIndex]).filesAge},
	}
	err = l.updateListing(key, func(list *listing, name string) (err error) {
		mustApply, err = l.decideAndRecord(ctx, decision, list, name)
		return err
	})
	// A reload (LoadAndRestore) also undoes what commands have changed, unless the cluster has a later revision.
	return mustApply || (l.mode == LoadAndRestore && !decision.hasOutdatedResource), err
}

// warnIfUnmet warns if a stored namespace lacks some of the safe defaults.
func (l *loader) warnIfUnmet(n required.Namespace, stored *resource.Namespace) {
	if _, missing := required.WithSafeDefaults(*stored); len(missing) > 0 {
		l.unlistedWarnings = append(l.unlistedWarnings, lint.FileEditSkipped.At(
			n.Key(), "", "%s lacks {%s}, which the edition at %s needs; to set that, run dgate-cli apply on the files",
			n.Key(), joinFirstNames(missing), n.Place,
		))
	}
}
