package change

import (
	"context"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/change/revocation"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// keptRevocations is how the changes of an attempt differ from those of its caller, so that they undo no revocation.
type keptRevocations struct {
	review   *revocation.Review      // nil unless the changes come from files
	versions map[resource.Key]uint64 // of the stored resources that the changes rely on

	requested []Change              // the caller's changes, if they come from files
	isKept    map[resource.Key]bool // the resources that keep a revocation
	isLeftOut map[resource.Key]bool // those of them that stay deleted
	note      string                // names the resources of isKept
}

// Revocations returns the keeper of the revocations in db.
func (w *Writer) Revocations(db *state.DB) revocation.Keeper {
	isListed := func(key resource.Key) (bool, error) {
		var list listing
		_, err := readJSON(db, listingKey(key), &list)
		return list.latest().Digest != "", err
	}
	return revocation.Keeper{DB: db, Sealer: w.Sealer, IsListed: isListed}
}

// keepRevocations edits a.changes so that they bring back nothing that was revoked, unless they ask for that.
func (a *attempt) keepRevocations(ctx context.Context) error {
	isConcerned := func(c Change) bool { return revocation.Concerns(c.TargetKey().Kind) }
	if !slices.ContainsFunc(a.changes, isConcerned) {
		return nil
	}

	a.changes = slices.Clone(a.changes) // a retry must start from the caller's changes
	a.revocations.versions = map[resource.Key]uint64{}
	if state.OriginOf(ctx).IsFromAnyFile() {
		return a.keepRevocationsFromFiles()
	}
	return a.keepSuspensions()
}

// keepSuspensions gives each consumer with [Change.OmitsSuspension] the stored suspension.
func (a *attempt) keepSuspensions() error {
	for i, c := range a.changes {
		consumer, isConsumer := c.Object.(*resource.Consumer)
		if !isConsumer || !c.OmitsSuspension || consumer.Validate() != nil {
			continue
		}

		stored, _, err := a.db.Get(consumer.Key())
		if err != nil {
			return err
		}
		kept := *consumer
		kept.Suspended = isSuspendedConsumer(stored)
		a.changes[i].Object = &kept
		a.revocations.versions[kept.Key()] = stored.Version
	}
	return nil
}

// reviewFiles returns the review of changes from files, and the index of the change of each of its decisions.
func (a *attempt) reviewFiles(changes []Change) (review *revocation.Review, indexes []int, err error) {
	var objects []resource.Object
	var deletions []resource.Key
	for i, c := range changes {
		switch {
		case !revocation.Concerns(c.TargetKey().Kind):
		case c.Object == nil:
			deletions = append(deletions, c.Key)
		case c.Object.Validate() == nil: // also hashes the value of a key. Errors are reported later.
			objects = append(objects, c.Object)
			indexes = append(indexes, i)
		}
	}

	review, err = a.writer.Revocations(a.db).Review(objects, deletions)
	return review, indexes, err
}

func (a *attempt) keepRevocationsFromFiles() error {
	review, indexes, err := a.reviewFiles(a.changes)
	if err != nil {
		return err
	}

	kept := &a.revocations
	kept.review = review
	kept.requested = slices.Clone(a.changes)
	kept.isKept = map[resource.Key]bool{}
	kept.isLeftOut = map[resource.Key]bool{}
	var keys []resource.Key
	for i, decision := range review.Decisions {
		c := &a.changes[indexes[i]]
		key := c.TargetKey()
		kept.versions[key] = decision.Version
		if !decision.HasRevocation {
			continue
		}

		keys = append(keys, key)
		kept.isKept[key] = true
		kept.isLeftOut[key] = decision.Object == nil
		if decision.Object != nil {
			c.Object = decision.Object
		}
		if key.Kind == "secret" && a.writer.Sealer != nil {
			c.sealedSecrets = nil // a candidate has the ciphertext of the revoked value
		}
	}
	if len(keys) == 0 {
		return nil
	}

	kept.note = revocation.Describe(keys)
	if err := a.checkPreconditions(); err != nil { // includes those of the changes that are left out
		return err
	}
	a.changes = slices.DeleteFunc(a.changes, func(c Change) bool { return kept.isLeftOut[c.TargetKey()] })
	return nil
}

// notesOf returns the notes about one resource. All that keep a revocation have the same one, so it is shown once.
func (k *keptRevocations) notesOf(key resource.Key) []string {
	if !k.isKept[key] {
		return nil
	}
	return []string{k.note}
}

// withLeftOut returns an item for each of the caller's changes, given one for each change of the attempt. A change that
// was left out gets the zero value, which says that nothing has changed.
func withLeftOut[T any](k *keptRevocations, items []T) []T {
	if k.note == "" {
		return items
	}

	all := make([]T, len(k.requested))
	for i, c := range k.requested {
		if !k.isLeftOut[c.TargetKey()] {
			all[i] = items[0]
			items = items[1:]
		}
	}
	return all
}

// completePlan returns the effects of the caller's changes, given those of the attempt's.
func (k *keptRevocations) completePlan(effects []Planned) []Planned {
	effects = withLeftOut(k, effects)
	for i, c := range k.requested {
		effect := &effects[i]
		effect.Notes = append(effect.Notes, k.notesOf(c.TargetKey())...)
		effect.NeedsRecord = effect.NeedsRecord || k.review.NeedsRecord(c.TargetKey())
	}
	return effects
}

// completeResults returns the results of the caller's changes, given those of the attempt's.
func (k *keptRevocations) completeResults(results []Result) []Result {
	results = withLeftOut(k, results)
	for i, c := range k.requested {
		results[i].Notes = k.notesOf(c.TargetKey())
	}
	return results
}

// pinRevocations makes the commit fail if something has been revoked or lifted since the attempt has read it, for
// example on another node. The next attempt then sees that.
func (a *attempt) pinRevocations() {
	for i, op := range a.ops {
		version, isPinned := a.revocations.versions[op.Key]
		isLoose := op.If.Mode == state.Any || (op.If.Mode == state.Present && version != 0)
		if isPinned && isLoose {
			a.ops[i].If = state.IfVersion(version)
			a.addedPrecondition = true
		}
	}
	for key, isLeftOut := range a.revocations.isLeftOut {
		if isLeftOut {
			a.extraOps = append(a.extraOps, state.Require(key, state.Condition{Mode: state.Absent}))
			a.addedPrecondition = true
		}
	}
}

// recordRevocations adds the operations that update the records of revocations, so that they are committed with the
// changes.
func (a *attempt) recordRevocations(ctx context.Context) error {
	var edits []revocation.Edit
	for _, c := range a.changes {
		if key := c.TargetKey(); revocation.Concerns(key.Kind) || key.Kind == "namespace" {
			edits = append(edits, revocation.Edit{Key: key, After: c.Object})
		}
	}
	if len(edits) == 0 && a.revocations.review == nil {
		return nil
	}

	ops, err := a.writer.Revocations(a.db).RecordOps(ctx, edits)
	if err != nil {
		return err
	}
	if a.revocations.review != nil {
		missing, err := a.revocations.review.RecordOps(ctx)
		if err != nil {
			return err
		}
		ops = append(ops, missing...)
	}

	a.extraOps = append(a.extraOps, ops...)
	a.addedPrecondition = a.addedPrecondition || len(ops) > 0
	return nil
}

// isManualRevocation reports whether a change revokes something by hand. Files do not undo that, so it needs no warning
// that they might.
func (a *attempt) isManualRevocation(ctx context.Context, c Change) (bool, error) {
	origin := state.OriginOf(ctx)
	if origin.IsFromAnyFile() {
		return false, nil
	}
	return a.writer.Revocations(a.db).Revokes(origin, revocation.Edit{Key: c.TargetKey(), After: c.Object})
}

// isSuspendedConsumer reports whether a record is that of a suspended consumer.
func isSuspendedConsumer(rec state.Record) bool {
	return rec.Key.Kind == "consumer" && gjson.GetBytes(rec.Data, "suspended").Bool()
}
