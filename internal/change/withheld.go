package change

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// maxWithheld is how many revisions of a resource are remembered from canaries that were not promoted. A revision is
// one content of a resource, identified by its digests, and a listing is a stored record with the revisions of one
// resource. A withheld revision is not applied when a node loads its resource files; see [loader].
const maxWithheld = 20

// withheldKey returns the key of the listing with a resource's revisions from canaries that were not promoted.
func withheldKey(resourceKey resource.Key) resource.Key {
	key := listingKey(resourceKey)
	key.Namespace = withheldNamespace
	return key
}

// withholdOps returns the operations that keep resource files from applying the changes of the canary c. They are
// stored when the canary starts, so they hold while it runs and however it ends. A promotion passes nil for c, which
// releases the changes.
func (a *attempt) withholdOps(ctx context.Context, c *candidate.Record) ([]state.Op, error) {
	if c != nil && c.Mode != candidate.Canary {
		return nil, nil
	}

	l := &loader{attempt: a} // only collects the operations
	for i, change := range a.changes {
		if a.ops[i].OnlyPrecondition {
			continue
		}
		if err := l.setWithheld(ctx, change, c); err != nil {
			return nil, err
		}
	}
	return l.recordOps, nil
}

// withholdOlderCanaries records the changes of stored canaries as withheld, where that is missing. A node of an older
// release, below feature level 14, starts a canary without recording them.
func (a *attempt) withholdOlderCanaries(ctx context.Context) error {
	candidates, _ := StoredCandidates(a.db) // an unreadable one must not keep the node from starting
	for _, c := range candidates {
		ops, err := CandidateOps(c.Record)
		if err != nil || c.Mode != candidate.Canary {
			continue
		}
		if err := a.withholdUnrecorded(ctx, c, ops); err != nil {
			return err
		}
	}
	return nil
}

// withholdUnrecorded stores as withheld those puts among ops, the operations of the canary c, that are not recorded
// yet.
func (a *attempt) withholdUnrecorded(ctx context.Context, c *Candidate, ops []state.Op) error {
	withheldListings, err := readWithheld(a.db)
	if err != nil {
		return err
	}
	isOfCanary := func(r revision) bool { return r.Canary == c.ID }

	l := &loader{attempt: a} // only collects the operations
	for _, op := range ops {
		list := withheldListings[withheldKey(op.Key)]
		recorded := list != nil && slices.ContainsFunc(list.Revisions, isOfCanary)
		if recorded || op.OnlyPrecondition || op.Delete {
			continue
		}

		// Skip a resource that has changed since the canary began. A command may have applied this very change.
		changedSince := a.db.CheckOps([]state.Op{state.Require(op.Key, op.If)}) != nil
		if changedSince {
			continue
		}

		change, err := a.writer.ChangeToRestore(state.Record{Key: op.Key, Data: op.Data}, op.If)
		if err != nil { // for example, this node cannot decrypt its secrets
			continue
		}
		if err := l.setWithheld(ctx, change, c.Record); err != nil {
			return err
		}
	}

	if len(l.recordOps) == 0 {
		return nil
	}
	_, err = a.writer.applyWithRecords(ctx, nil, l.recordOps)
	return err
}

// setWithheld adds an operation to l.recordOps that marks a change as withheld from resource files, because it belongs
// to the canary c. If c is nil, the operation removes that mark.
func (l *loader) setWithheld(ctx context.Context, change Change, c *candidate.Record) error {
	var list listing
	key := withheldKey(change.TargetKey())
	stored, err := readJSON(l.db, key, &list)
	if err != nil {
		return err
	}

	publicDigest, secretDigest, err := l.digestsOfChange(change)
	if err != nil || publicDigest == "" {
		return err
	}

	if i, found := l.findRevision(key, &list, publicDigest, secretDigest); found {
		list.Revisions = slices.Delete(list.Revisions, i, i+1)
	}
	if c != nil {
		withheld := revision{Digest: publicDigest, Canary: c.ID}
		if withheld.Secrets, err = l.sealDigest(ctx, key, secretDigest); err != nil {
			return err
		}
		list.Revisions = append(list.Revisions, withheld)
		if excess := len(list.Revisions) - maxWithheld; excess > 0 {
			list.Revisions = list.Revisions[excess:] // drops the oldest
		}
	}

	if len(list.Revisions) > 0 {
		return l.addRecordOp(key, stored, list)
	}
	if stored.Version != 0 { // the listing is stored, but now empty
		l.recordOps = append(l.recordOps, state.Delete(key, state.IfVersion(stored.Version)))
	}
	return nil
}

// digestsOfChange returns the digests that identify the revision that a change stores, or its deletion. public is empty
// for a deletion that files cannot make.
func (l *loader) digestsOfChange(change Change) (public, secret string, err error) {
	if change.Object != nil {
		return l.recordedDigests(change.Object)
	}
	public, err = l.removalDigest(change.Key)
	return public, "", err
}

// removalDigest returns the text that stands in [revision.Digest] for deleting the stored version of a resource. It is
// empty unless the resource has a project, because files delete nothing else.
func (l *loader) removalDigest(key resource.Key) (string, error) {
	rec, _, err := l.db.Get(key)
	if resource.ProjectOf(rec.Data) == "" {
		return "", err
	}
	return fmt.Sprint("without version ", rec.Version), err
}

// markWithheldRemovals sets l.withheldRemovals to the project members that the files no longer list, and whose deletion
// was part of a canary that was not promoted. It ignores a canary for which isFixed reports that the files have
// corrected its other changes.
func (l *loader) markWithheldRemovals(lists map[resource.Key]*listing, isFixed func(canary string) bool) error {
	l.withheldRemovals = map[resource.Key]bool{}
	for recordKey, list := range lists {
		key := parseListingName(recordKey.Name)
		if l.listed[key] {
			continue
		}

		removal, err := l.removalDigest(key)
		if err != nil {
			return err
		}
		l.withheldRemovals[key] = slices.ContainsFunc(list.Revisions, func(r revision) bool {
			return r.Digest == removal && !isFixed(r.Canary)
		})
	}
	return nil
}

// readWithheld returns the revisions of all canaries that were not promoted.
func readWithheld(db *state.DB) (map[resource.Key]*listing, error) {
	lists := map[resource.Key]*listing{}
	return lists, db.View(func(r *state.Reader) error {
		for rec, err := range r.List(state.Listed, withheldNamespace) {
			if err != nil {
				return err
			}
			lists[rec.Key] = new(listing)
			if err := json.Unmarshal(rec.Data, lists[rec.Key]); err != nil {
				return fmt.Errorf("stored %s: %w", rec.Key, err)
			}
		}
		return nil
	})
}

// markWithheld marks the items (the resources in the files) that must not be applied, because they belong to a canary
// that was not promoted. A canary's resources may depend on each other. So new edits of them are withheld too, as long
// as the files list any one of them as the canary had it. For example, if an aborted canary changed a module and a
// route, editing only the route applies neither: the module may be at fault.
func (l *loader) markWithheld(ctx context.Context) error {
	if err := l.withholdOlderCanaries(ctx); err != nil {
		return err
	}
	withheldListings, err := readWithheld(l.db)
	if err != nil || len(withheldListings) == 0 {
		return err
	}

	asInCanary, edited, err := l.groupByCanary(ctx, withheldListings)
	if err != nil {
		return err
	}

	var withheld []*resourceDecision
	for _, id := range slices.Sorted(maps.Keys(asInCanary)) {
		withheld = append(withheld, asInCanary[id]...)
		withheld = append(withheld, edited[id]...)
	}
	withheld = l.withholdWithReferrers(withheld)
	for _, it := range withheld {
		it.hasWithheldResource = true // a field of the status that the item shares with its project
	}
	if len(withheld) > 0 {
		l.applyWarnings = append(l.applyWarnings, lint.FileEditSkipped.New(
			"skipping %s: the change is that of a canary that is running or was aborted; "+
				"undo it in the files, or apply them with dgate-cli apply -f %s", itemNames(withheld), withheld[0].File,
		))
	}

	// A canary counts as corrected if the files have new edits of its resources, and none as the canary had it.
	isFixed := func(id string) bool { return asInCanary[id] == nil && edited[id] != nil }
	return l.markWithheldRemovals(withheldListings, isFixed)
}

// groupByCanary returns, by the ID of a canary, the items that have that canary's revision, and the items that it
// changed and that have a new revision. It also releases the revisions that a command has applied since.
func (l *loader) groupByCanary(
	ctx context.Context, withheldListings map[resource.Key]*listing,
) (asInCanary, edited map[string][]*resourceDecision, _ error) {
	asInCanary = map[string][]*resourceDecision{}
	edited = map[string][]*resourceDecision{}
	for i := range l.decisions {
		item := &l.decisions[i]
		key := withheldKey(item.Object.Key())
		list := withheldListings[key]
		if list == nil {
			continue
		}

		revisionIndex, found := l.findRevision(key, list, item.digest, item.secretDigest)
		switch {
		case found && item.matchesStored:
			// A command has applied the canary's revision since. Passing no canary removes the mark.
			if err := l.setWithheld(ctx, Change{Object: item.Object}, nil); err != nil {
				return nil, nil, err
			}
		case found:
			canaryID := list.Revisions[revisionIndex].Canary
			asInCanary[canaryID] = append(asInCanary[canaryID], item)
		case !item.matchesStored && l.isNewRevision(item, item.digest, item.secretDigest):
			for _, r := range list.Revisions {
				edited[r.Canary] = append(edited[r.Canary], item)
			}
		}
	}
	return asInCanary, edited, nil
}

// isNewRevision reports whether no file has had the revision with these digests before.
func (l *loader) isNewRevision(it *resourceDecision, public, secret string) bool {
	var list listing
	key := listingKey(it.Object.Key())
	_, err := readJSON(l.db, key, &list) // plan reads it again, and returns the error
	i, _ := l.findRevision(key, &list, public, secret)
	return err == nil && i < 0
}

// withholdWithReferrers marks the items in queue as withheld, and also those that cannot be stored without them. It
// returns each marked item once.
func (l *loader) withholdWithReferrers(queue []*resourceDecision) (marked []*resourceDecision) {
	referrers := map[resource.Key][]*resourceDecision{}
	for i := range l.decisions {
		if it := &l.decisions[i]; !it.matchesStored {
			for _, ref := range it.Object.References() {
				referrers[ref.Target] = append(referrers[ref.Target], it)
			}
		}
	}

	for i := 0; i < len(queue); i++ {
		it := queue[i]
		if it.withheld {
			continue
		}

		it.withheld = true
		marked = append(marked, it)
		if it.version == 0 { // it is not stored, so references to it would dangle
			queue = append(queue, referrers[it.Object.Key()]...)
		}
	}
	return marked
}

func itemNames(items []*resourceDecision) string {
	names := make([]string, len(items))
	for i, it := range items {
		names[i] = it.Object.Key().String()
	}
	return joinFirstNames(names)
}
