package revocation

import (
	"maps"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// event is a change of one resource in the history.
type event struct {
	key           resource.Key
	time          time.Time
	before, after state.Record // without data if the resource did not exist
	isFromFile    bool
	undoesFile    bool
}

// replayHistory enters the changes of the wanted resources, the oldest first.
func (l *ledger) replayHistory(isWanted func(resource.Key) bool) error {
	// Secrets are decrypted after the read transaction, because that reads the store too.
	var events []event
	err := l.keeper.DB.View(func(r *state.Reader) (err error) {
		events, err = newHistoryReader(r).events(isWanted)
		return err
	})
	if err != nil {
		return err
	}

	for _, e := range slices.Backward(events) {
		if e.key.Kind == "namespace" {
			l.forgetNamespace(e.key.Name)
		} else if err := l.enter(e); err != nil {
			return err
		}
	}
	return nil
}

// enter notes what an event does to the grants of its resource.
func (l *ledger) enter(e event) error {
	before, err := decode(e.before, l.keeper.Sealer)
	if err != nil {
		return err
	}
	after, err := decode(e.after, l.keeper.Sealer)
	if err != nil {
		return err
	}

	revokes := !e.isFromFile && !e.undoesFile
	if e.key.Kind == "domain" && !e.isFromFile {
		return l.keeper.enterDomainEdit(l.lists, as[resource.Domain](before), as[resource.Domain](after), revokes)
	}

	t := transitionOf(before, after)
	for _, g := range t.revoked {
		if revokes || !l.isRevoked(g) {
			l.fates[g] = fate{holder: e.key, time: e.time, isByHand: revokes}
		}
	}
	if c := credentialOf(after); c != nil && e.isFromFile && len(t.given) > 0 {
		t.given = []grant{c.grant(aspectValue)} // files that rename a key keep its restrictions
	}
	// What files of an earlier release have brought back is in use again, so that lifts the revocation too.
	if lifts(revokes, after) {
		for _, g := range t.given {
			delete(l.fates, g)
		}
	}

	l.deletedByHand[e.key] = revokes && after == nil
	return nil
}

// lifts reports whether a change lifts the revocations of the grants that it gives. A deletion does so only if it is by
// hand, and no revert of files. after is nil for a deletion.
func lifts(revokes bool, after resource.Object) bool { return revokes || after != nil }

// forgetNamespace drops what is known about the resources of a deleted namespace.
func (l *ledger) forgetNamespace(name string) {
	l.deletedNamespaces[name] = true
	maps.DeleteFunc(l.fates, func(g grant, _ fate) bool { return g.scope.Namespace == name })
	maps.DeleteFunc(l.deletedByHand, func(key resource.Key, _ bool) bool { return key.Namespace == name })
	maps.DeleteFunc(l.lists, func(key resource.Key, _ *record) bool { return key.Namespace == name })
}

// historyReader reads the history in one read transaction.
type historyReader struct {
	*state.Reader
	byIndex map[uint64]*indexedTransaction // a cache
}

// indexedTransaction is a transaction whose changes can be looked up, however many it has.
type indexedTransaction struct {
	revisions  map[resource.Key]state.Revision
	isFromFile bool
}

func newHistoryReader(r *state.Reader) historyReader {
	return historyReader{Reader: r, byIndex: map[uint64]*indexedTransaction{}}
}

// events returns the changes of the wanted resources and the deletions of namespaces, in reverse order.
func (h historyReader) events(isWanted func(resource.Key) bool) (events []event, _ error) {
	for tx, err := range h.History(0) { // 0 starts at the latest transaction
		if err != nil {
			return nil, err
		}

		ofTransaction, err := h.eventsOf(tx, isWanted)
		if err != nil {
			return nil, err
		}
		events = append(events, ofTransaction...)
	}
	return events, nil
}

// eventsOf is events for one transaction. Deletions count as earlier than its other changes, so that a renamed key is
// not revoked, and the deletion of a namespace as the last.
func (h historyReader) eventsOf(tx *state.Transaction, isWanted func(resource.Key) bool) ([]event, error) {
	var namespaces, puts, deletions []event
	for _, rev := range tx.Changes {
		if rev.Key.Kind == "namespace" && !rev.After.Exists() {
			namespaces = append(namespaces, event{key: rev.Key})
		}
		if !isWanted(rev.Key) {
			continue
		}

		e, isKnown, err := h.eventOf(tx, rev)
		switch {
		case err != nil:
			return nil, err
		case isKnown && rev.After.Exists():
			puts = append(puts, e)
		case isKnown:
			deletions = append(deletions, e)
		}
	}
	return slices.Concat(namespaces, puts, deletions), nil
}

// eventOf describes one change of a transaction. isKnown is false if the history has not kept both versions.
func (h historyReader) eventOf(tx *state.Transaction, rev state.Revision) (e event, isKnown bool, err error) {
	e = event{key: rev.Key, time: tx.Time}
	if e.before, isKnown, err = h.version(rev.Key, rev.Before); !isKnown {
		return e, false, err
	}
	if e.after, isKnown, err = h.version(rev.Key, rev.After); !isKnown {
		return e, false, err
	}
	if e.isFromFile, err = h.isFromFile(tx); err != nil {
		return e, false, err
	}

	e.undoesFile, err = h.undoesFile(tx.Origin, rev.VersionBefore)
	return e, true, err
}

// version is like [state.Reader.Content], but also knows the content of a resource that does not exist.
func (h historyReader) version(key resource.Key, content state.Content) (rec state.Record, isKnown bool, err error) {
	if !content.Exists() {
		return state.Record{Key: key}, true, nil
	}
	return h.Content(key, content)
}

func (h historyReader) isFromFile(tx *state.Transaction) (bool, error) {
	if tx.IsFromAnyFile() {
		return true, nil
	}
	return h.IsDeployment(tx)
}

// undoesFile reports whether a change is a revert or a rollback of a version that files have stored. Undoing a bad
// release revokes nothing, or the corrected release could not create its keys.
func (h historyReader) undoesFile(origin state.Origin, replacedVersion uint64) (bool, error) {
	if origin.Reverts == 0 && !origin.Rollback {
		return false, nil
	}
	tx, err := h.transaction(replacedVersion)
	return tx != nil && tx.isFromFile, err
}

// transaction returns the transaction with an index, or nil.
func (h historyReader) transaction(index uint64) (*indexedTransaction, error) {
	if known, ok := h.byIndex[index]; ok {
		return known, nil
	}

	tx, err := h.Transaction(index)
	if tx == nil || err != nil {
		return nil, err
	}

	indexed := &indexedTransaction{revisions: make(map[resource.Key]state.Revision, len(tx.Changes))}
	for _, rev := range tx.Changes {
		indexed.revisions[rev.Key] = rev
	}
	indexed.isFromFile, err = h.isFromFile(tx)
	h.byIndex[index] = indexed
	return indexed, err
}
