package revocation

import (
	"context"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Edit is a validated change of one resource.
type Edit struct {
	Key   resource.Key
	After resource.Object // nil for a deletion
}

// Revokes reports whether a manual edit takes a grant away, so that files will not undo it.
func (k Keeper) Revokes(origin state.Origin, edit Edit) (bool, error) {
	if !Concerns(edit.Key.Kind) {
		return false, nil
	}
	c, err := k.describeEdit(origin, edit, nil)
	if err != nil || !c.revokes {
		return false, err
	}

	lists := listText(as[resource.Domain](edit.After))
	setsLists := lists != "" && lists != listText(as[resource.Domain](c.before))
	return setsLists || len(c.revoked) > 0, nil
}

// RecordOps returns the operations that bring the records up to date with some changes. For changes from files, that
// only removes the records of deleted namespaces.
func (k Keeper) RecordOps(ctx context.Context, edits []Edit) ([]state.Op, error) {
	origin := state.OriginOf(ctx)
	families := map[resource.Key]bool{}
	deletedNamespaces := map[string]bool{}
	var manual []Edit
	for _, edit := range edits {
		if edit.Key.Kind == "namespace" && edit.After == nil {
			deletedNamespaces[edit.Key.Name] = true
		}
		if Concerns(edit.Key.Kind) && !origin.IsFromAnyFile() {
			families[familyOf(edit.Key)] = true
			manual = append(manual, edit)
		}
	}
	if (len(manual) == 0 && len(deletedNamespaces) == 0) || !k.canRecord() {
		return nil, nil
	}

	records, err := k.readRecords(func(key resource.Key) bool {
		return families[familyOf(key)] || deletedNamespaces[key.Namespace]
	})
	if err != nil {
		return nil, err
	}
	if err := k.enterEdits(records, origin, manual); err != nil {
		return nil, err
	}

	for holder := range records {
		if deletedNamespaces[holder.Namespace] {
			records.clear(holder)
		}
	}
	return records.ops(ctx, k.Sealer)
}

// enterEdits updates records for manual edits.
func (k Keeper) enterEdits(records recordSet, origin state.Origin, edits []Edit) error {
	cache := map[uint64]*indexedTransaction{}
	isLifted := map[grant]bool{}
	for _, edit := range edits {
		c, err := k.describeEdit(origin, edit, cache)
		if err != nil {
			return err
		}
		if edit.Key.Kind == "domain" && (c.before != nil || edit.After != nil) {
			before := as[resource.Domain](c.before)
			if err := k.enterDomainEdit(records, before, as[resource.Domain](edit.After), c.revokes); err != nil {
				return err
			}
		}

		for _, g := range c.given {
			isLifted[g] = isLifted[g] || lifts(c.revokes, edit.After)
		}
		if rec := records[edit.Key]; rec != nil && rec.isUnreadable && edit.After != nil {
			records.clear(edit.Key) // it would keep files from ever creating the resource
		}
		if !c.revokes || len(c.revoked) == 0 || c.before == nil {
			continue
		}

		filed, err := k.filedVersion(origin, c.before, cache)
		if err != nil {
			return err
		}
		for _, g := range grantsInFile(c.revoked, filed) {
			records.add(edit.Key, g)
		}
	}

	records.lift(isLifted)
	return nil
}

// manualChange is what a manual edit does to its resource.
type manualChange struct {
	transition
	before  resource.Object // nil for a new resource
	revokes bool            // false if the edit only undoes a change of files
}

// describeEdit compares a manual edit with the store. cache is that of a [historyReader], and may be nil.
func (k Keeper) describeEdit(
	origin state.Origin, edit Edit, cache map[uint64]*indexedTransaction,
) (c manualChange, err error) {
	before, version, err := k.load(edit.Key)
	if err != nil {
		return c, err
	}

	c = manualChange{transition: transitionOf(before, edit.After), before: before}
	err = k.viewHistory(cache, func(h historyReader) error {
		undoesFile, err := h.undoesFile(origin, version)
		c.revokes = !undoesFile
		return err
	})
	return c, err
}

// viewHistory calls read in a read transaction. cache may be nil.
func (k Keeper) viewHistory(cache map[uint64]*indexedTransaction, read func(historyReader) error) error {
	return k.DB.View(func(r *state.Reader) error {
		h := newHistoryReader(r)
		if cache != nil {
			h.byIndex = cache
		}
		return read(h)
	})
}

// filedVersion returns the version of a stored resource that files have stored last, or nil if they never have.
func (k Keeper) filedVersion(
	origin state.Origin, stored resource.Object, cache map[uint64]*indexedTransaction,
) (resource.Object, error) {
	var trace versionTrace
	err := k.viewHistory(cache, func(h historyReader) (err error) {
		trace, err = h.traceToFile(stored.Key())
		return err
	})
	if err != nil {
		return nil, err
	}
	if trace.isFromFile {
		return decode(trace.oldest, k.Sealer)
	}

	// Files without a project leave no mark once their transaction has left the history. So a resource of unknown
	// origin counts as theirs, unless a program deletes it, as a portal does with its customers' keys.
	hasFile, err := k.hasFile(stored)
	mayHaveFile := !trace.isComplete && origin.Source != ""
	if err != nil || (!hasFile && !mayHaveFile) {
		return nil, err
	}
	return decode(trace.oldest, k.Sealer)
}

// versionTrace is the result of following the versions of a resource back to one that files have stored.
type versionTrace struct {
	oldest     state.Record // where the search has ended
	isFromFile bool         // files have stored that version
	isComplete bool         // otherwise: it is the first version, rather than the oldest that the history has
}

func (h historyReader) traceToFile(key resource.Key) (trace versionTrace, err error) {
	if trace.oldest, _, err = h.Get(key); err != nil {
		return trace, err
	}

	for version := trace.oldest.Version; ; {
		tx, err := h.transaction(version)
		if tx == nil || err != nil {
			return trace, err
		}

		rev, isChanged := tx.revisions[key] // a restore gives versions without changes
		trace.isFromFile = isChanged && tx.isFromFile
		trace.isComplete = isChanged && !rev.Before.Exists()
		if !isChanged || trace.isFromFile || trace.isComplete {
			return trace, nil
		}

		earlier, isKnown, err := h.Content(key, rev.Before)
		if !isKnown || err != nil {
			return trace, err
		}
		trace.oldest = earlier
		version = rev.VersionBefore
	}
}

// grantsInFile returns those of some grants that a file has, if filed is its version of their resource.
func grantsInFile(grants []grant, filed resource.Object) []grant {
	if filed == nil {
		return nil
	}

	isFiled := map[grant]bool{}
	for _, g := range transitionOf(nil, filed).given {
		isFiled[g] = true
	}
	// Any file that has a consumer can lift its suspension.
	return slices.DeleteFunc(slices.Clone(grants), func(g grant) bool { return g.digest != "" && !isFiled[g] })
}
