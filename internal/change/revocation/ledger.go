package revocation

import (
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// ledger says what has happened to the grants of some resources.
type ledger struct {
	keeper  Keeper
	fates   map[grant]fate
	records recordSet
	lists   recordSet // the manual revocation lists, from the history as well as from records

	// stored has the current versions, with decrypted secrets. A nil value stands for a resource that does not exist.
	stored map[resource.Key]resource.Object
	// deletedByHand has the resources whose last change in the history is a manual deletion.
	deletedByHand map[resource.Key]bool
	// isBeingDeleted holds for the resources that the change under review deletes.
	isBeingDeleted func(resource.Key) bool
	// revokedSecrets caches the secrets that have revoked grants.
	revokedSecrets map[resource.Key]bool
	// deletedNamespaces has those that have been deleted, even if they exist again.
	deletedNamespaces map[string]bool
}

// fate is how a grant was taken away. The zero value means that nothing is known.
type fate struct {
	holder resource.Key // the resource that had the grant
	time   time.Time    // zero unless the history has the change

	isByHand   bool
	isRecorded bool
}

func (f fate) isKnown() bool { return f.holder != resource.Key{} }

// familyOf returns a key that is equal for resources whose revocations can affect each other: those of one kind in one
// namespace, because files may rename them.
func familyOf(key resource.Key) resource.Key {
	key.Name = ""
	return key
}

// readLedger reads the fates of the grants of the resources for which isWanted holds.
func (k Keeper) readLedger(isWanted func(resource.Key) bool) (*ledger, error) {
	l := &ledger{
		keeper:            k,
		fates:             map[grant]fate{},
		stored:            map[resource.Key]resource.Object{},
		deletedByHand:     map[resource.Key]bool{},
		lists:             recordSet{},
		deletedNamespaces: map[string]bool{},
	}
	if err := l.replayHistory(isWanted); err != nil {
		return nil, err
	}

	// Records come last: a restore replaces the history with an older one, but keeps them.
	var err error
	if l.records, err = k.readRecords(isWanted); err != nil {
		return nil, err
	}
	for holder, rec := range l.records {
		if rec.lists != nil {
			l.lists.setLists(holder, rec.lists)
		}
		for g := range rec.grants {
			l.fates[g] = fate{holder: holder, isByHand: true, isRecorded: true}
		}
	}
	return l, nil
}

// load returns the stored version of a resource, or nil.
func (l *ledger) load(key resource.Key) (resource.Object, error) {
	if obj, ok := l.stored[key]; ok {
		return obj, nil
	}

	obj, _, err := l.keeper.load(key)
	l.stored[key] = obj
	return obj, err
}

func (l *ledger) isRevoked(g grant) bool { return l.fates[g].isByHand }

// mayHaveRevokedValue reports whether a value that cannot be compared must be taken for a revoked one. isHidden says
// that the listed value is unknown.
func (l *ledger) mayHaveRevokedValue(key resource.Key, isHidden bool) bool {
	rec := l.records[key]
	if isHidden {
		return rec != nil || l.deletedByHand[key]
	}
	return rec != nil && rec.isUnreadable
}
