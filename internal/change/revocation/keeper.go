package revocation

import (
	"context"
	"maps"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Sealer encrypts and decrypts the value of a field of a record.
type Sealer interface {
	Seal(ctx context.Context, key resource.Key, field, plain string) (sealed string, err error)
	Open(key resource.Key, field, sealed string) (plain string, err error)
}

// Keeper finds the revocations of a store.
type Keeper struct {
	DB *state.DB
	// Sealer is nil for a caller who must not be able to test guesses. No value is compared then, and a deleted
	// credential counts as revoked whatever its value is.
	Sealer Sealer
	// IsListed reports whether a node's own resource files have a resource.
	IsListed func(resource.Key) (bool, error)
}

// Review is what revocations change about the resources of some files.
type Review struct {
	// Decisions has one for each resource, in order.
	Decisions []Decision

	keeper  Keeper
	records recordSet // edited if the files have a revoked grant that only the history knows of
}

// Decision is what to store for one resource of the files.
type Decision struct {
	// Object is the resource without what is revoked. It is nil if the resource must stay deleted.
	Object resource.Object
	// HasRevocation is true if the files have something that is revoked, so that Object is not theirs.
	HasRevocation bool
	// Version is that of the stored resource on which the decision is based, or 0 if there is none.
	Version uint64
}

// Review takes what is revoked out of the validated resources of files. deletions are the resources that the files
// delete in the same change.
func (k Keeper) Review(objects []resource.Object, deletions []resource.Key) (*Review, error) {
	review := &Review{Decisions: make([]Decision, len(objects)), keeper: k}
	stored := map[resource.Key]resource.Object{} // of the resources that need a closer look
	families := map[resource.Key]bool{}
	deletesDomain := slices.ContainsFunc(deletions, func(key resource.Key) bool { return key.Kind == "domain" })
	for i, obj := range objects {
		current, version, err := k.load(obj.Key())
		if err != nil {
			return nil, err
		}

		review.Decisions[i] = Decision{Object: obj, Version: version}
		if mayUndoRevocation(current, obj, deletesDomain) {
			stored[obj.Key()] = current
			families[familyOf(obj.Key())] = true
		}
	}
	if len(stored) == 0 { // most deployments change no grant, and need not read the history
		return review, nil
	}

	l, err := k.readLedger(func(key resource.Key) bool { return families[familyOf(key)] })
	if err != nil {
		return nil, err
	}
	isDeleted := map[resource.Key]bool{}
	for _, key := range deletions {
		isDeleted[key] = true
	}
	l.isBeingDeleted = func(key resource.Key) bool { return isDeleted[key] }
	l.stored = maps.Clone(stored)
	review.records = l.records
	if err := l.inheritSuspensions(objects); err != nil {
		return nil, err
	}

	for i, obj := range objects {
		if _, needsLook := stored[obj.Key()]; needsLook {
			if err := review.decide(i, l); err != nil {
				return nil, err
			}
		}
	}
	return review, nil
}

// mayUndoRevocation reports whether replacing a stored resource, which may be nil, needs a look at the ledger.
func mayUndoRevocation(stored, listed resource.Object, deletesDomain bool) bool {
	domain, isDomain := listed.(*resource.Domain)
	if !isDomain {
		return stored == nil || !transitionOf(stored, listed).isEmpty()
	}

	current := as[resource.Domain](stored)
	isUnchanged := current != nil && current.ClientCA == domain.ClientCA && current.ClientCRL == domain.ClientCRL
	return domain.ClientCA != "" && (!isUnchanged || deletesDomain)
}

// decide takes what is revoked out of the i-th resource.
func (r *Review) decide(i int, l *ledger) error {
	d := &r.Decisions[i]
	key := d.Object.Key()
	result, err := l.without(d.Object)
	if err != nil {
		return err
	}

	for _, g := range result.revoked {
		if !l.fates[g].isRecorded {
			r.records.add(key, g)
		}
	}
	for _, holder := range result.listHolders {
		r.records.setLists(holder, l.lists[holder].lists)
	}
	if result.hasRevocation {
		d.Object = result.object
		d.HasRevocation = true
	}
	return nil
}

// NeedsRecord reports whether [Review.RecordOps] has an operation for a resource.
func (r *Review) NeedsRecord(key resource.Key) bool {
	rec := r.records[key]
	return rec != nil && rec.isEdited && r.keeper.canRecord()
}

// RecordOps returns the operations that record the revoked grants which the files have, and which have no record yet.
// They would otherwise return when their revocation leaves the history.
func (r *Review) RecordOps(ctx context.Context) ([]state.Op, error) {
	if !r.keeper.canRecord() {
		return nil, nil
	}
	return r.records.ops(ctx, r.keeper.Sealer)
}

// canRecord reports whether records can be stored. Their values must be encrypted.
func (k Keeper) canRecord() bool { return k.Sealer != nil }

// maxNamesInNote is how many resources a note names.
const maxNamesInNote = 20

// Describe says in one line which resources of some files keep a revocation.
func Describe(keys []resource.Key) string {
	return "what was revoked by hand stays revoked: " + JoinNames(keys)
}

// JoinNames lists resources for one line of output.
func JoinNames(keys []resource.Key) string {
	var names []string
	for _, key := range keys {
		names = append(names, key.String())
	}
	slices.Sort(names)
	return text.JoinFirst(names, maxNamesInNote)
}

// load returns a stored resource as [decode] does, and its version.
func (k Keeper) load(key resource.Key) (obj resource.Object, version uint64, err error) {
	rec, _, err := k.DB.Get(key)
	if err != nil {
		return nil, 0, err
	}
	obj, err = decode(rec, k.Sealer)
	return obj, rec.Version, err
}

// decode returns the resource of a record, or nil if that has no data. The value of a secret is decrypted, or redacted
// if that is not possible.
func decode(rec state.Record, sealer Sealer) (resource.Object, error) {
	if rec.Data == nil {
		return nil, nil
	}
	obj, err := rec.Object()
	if err != nil {
		return nil, err
	}

	if secret := as[resource.Secret](obj); secret != nil {
		plain, ok := decrypt(sealer, rec.Key, secretField, secret.Data)
		secret.Data = resource.Redacted
		if ok {
			secret.Data = plain
		}
	}
	return obj, nil
}

// secretField is the name of the field with a secret's value.
const secretField = "data"

func decrypt(sealer Sealer, key resource.Key, field, sealed string) (plain string, ok bool) {
	if sealer == nil {
		return "", false
	}
	plain, err := sealer.Open(key, field, sealed)
	return plain, err == nil
}
