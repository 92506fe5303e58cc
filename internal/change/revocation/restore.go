package revocation

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Backup is the part of a backup that revocations concern.
type Backup struct {
	Header state.SnapshotHeader
	// Records are those of the kinds for which [ConcernsRestore] holds.
	Records []state.Record
	// Sealer encrypts and decrypts with the keys of the backup.
	Sealer Sealer
}

// ConcernsRestore reports whether [Backup.Records] must have the records of a kind.
func ConcernsRestore(kind string) bool {
	return Concerns(kind) || kind == "namespace" || kind == state.Revocation
}

// Restore is what revocations change about the restore of a backup.
type Restore struct {
	// Kept are the resources that keep a revocation.
	Kept []resource.Key
	// Revived are the keys, tokens and secrets that get back a value or a right which they have lost since the backup.
	Revived []resource.Key

	backup   Backup
	ledger   *ledger
	inBackup map[resource.Key]resource.Object
	// replacements has what to restore in place of the backup's resources, or beside them. nil stands for nothing.
	replacements map[resource.Key]resource.Object
	lifted       map[grant]bool
}

// PlanRestore compares a backup with the store. Unless liftsRevocations is set, what was revoked by hand stays revoked,
// and all suspensions and revocation lists stay.
func (k Keeper) PlanRestore(backup Backup, liftsRevocations bool) (*Restore, error) {
	r := &Restore{
		backup:       backup,
		inBackup:     map[resource.Key]resource.Object{},
		replacements: map[resource.Key]resource.Object{},
		lifted:       map[grant]bool{},
	}
	objects, err := r.decodeBackup()
	if err != nil {
		return nil, err
	}
	if r.ledger, err = k.readLedger(func(key resource.Key) bool { return Concerns(key.Kind) }); err != nil {
		return nil, err
	}
	r.ledger.isBeingDeleted = func(key resource.Key) bool { return r.inBackup[key] == nil }
	hasGap, err := k.hasGapSince(backup.Header)
	if err != nil {
		return nil, err
	}

	for _, obj := range objects {
		if err := r.planResource(obj, liftsRevocations, hasGap); err != nil {
			return nil, err
		}
	}
	if !liftsRevocations {
		err = r.keepNewerResources()
	}
	return r, err
}

// decodeBackup fills r.inBackup, and returns the resources that have grants.
func (r *Restore) decodeBackup() (objects []resource.Object, _ error) {
	for _, rec := range r.backup.Records {
		if rec.Key.Kind == state.Revocation {
			continue
		}
		obj, err := decode(rec, r.backup.Sealer)
		if err != nil {
			return nil, err
		}

		r.inBackup[rec.Key] = obj
		if Concerns(rec.Key.Kind) {
			objects = append(objects, obj)
		}
	}
	return objects, nil
}

// hasGapSince reports whether the store descends from a backup, but its history no longer reaches back to that. What
// has disappeared in between may have been revoked.
func (k Keeper) hasGapSince(backup state.SnapshotHeader) (hasGap bool, _ error) {
	last, wasRestored, err := k.DB.LastRestore()
	if err != nil {
		return false, err
	}
	// A later restore may have dropped what the backup has, and has recorded the revocations that it knew of.
	if backup.SealID != k.DB.SealID() || (wasRestored && last.At.After(backup.Taken)) {
		return false, nil
	}

	hasGap = true
	err = k.DB.View(func(r *state.Reader) error {
		for tx, err := range r.History(0) { // 0 starts at the latest transaction
			if err != nil || tx.Time.Before(backup.Taken) {
				hasGap = false
				return err
			}
		}
		return nil
	})
	return hasGap, err
}

// planResource decides what to restore of one resource of the backup.
func (r *Restore) planResource(obj resource.Object, liftsRevocations, hasGap bool) error {
	key := obj.Key()
	stored, err := r.ledger.load(key)
	if err != nil {
		return err
	}
	lost := transitionOf(obj, stored).revoked

	if liftsRevocations {
		for _, g := range transitionOf(nil, obj).given {
			r.lifted[g] = true
		}
		if domain := as[resource.Domain](obj); domain != nil {
			r.liftLists(domain)
		}
		r.noteRevival(obj, lost)
		return nil
	}

	if hasGap {
		if err := r.assumeRevoked(key, lost); err != nil {
			return err
		}
	}
	result, err := r.without(obj, stored)
	if err != nil {
		return err
	}
	if result.hasRevocation {
		r.replace(key, result)
	}

	// The backup is a file that has these grants.
	for _, g := range result.revoked {
		if fate := r.ledger.fates[g]; fate.isByHand {
			r.ledger.records.add(fate.holder, g)
		}
	}
	r.noteRevival(obj, missingFrom(result.revoked, lost))
	return nil
}

// assumeRevoked takes lost grants whose fate is unknown for revoked ones, if their namespace has existed all along.
func (r *Restore) assumeRevoked(holder resource.Key, lost []grant) error {
	l := r.ledger
	if holder.Namespace != "" {
		namespace, err := l.load(resource.Key{Kind: "namespace", Name: holder.Namespace})
		if namespace == nil || l.deletedNamespaces[holder.Namespace] {
			return err
		}
	}

	for _, g := range lost {
		if g.digest != "" && !l.fates[g].isKnown() {
			l.fates[g] = fate{holder: holder, isByHand: true}
		}
	}
	return nil
}

// liftLists replaces the manual lists that a domain of the backup lacks with its own.
func (r *Restore) liftLists(domain *resource.Domain) {
	for _, holder := range r.ledger.lists.holdersOfLists(domain.Namespace) {
		isOwn := holder == domain.Key() || r.inBackup[holder] == nil
		if isOwn && lacks(domain, r.ledger.lists[holder].lists) {
			r.ledger.lists.setLists(holder, listsOf(domain))
		}
	}
}

// without is like [ledger.without], but also keeps the suspensions and lists that files have set. Those files can still
// lift them afterwards. stored may be nil.
func (r *Restore) without(obj, stored resource.Object) (remainder, error) {
	result, err := r.ledger.without(obj)
	if err != nil || stored == nil {
		return result, err
	}

	// A replacement may belong to another consumer than the backup says.
	if c := credentialOf(result.object); c != nil && c.hash != credentialOf(obj).hash {
		result.object = stored
	}

	kept, _ := WithRevocationsOf(stored, cmp.Or(result.object, obj))
	if kept != nil {
		result.hasRevocation = true
		result.object = kept
	}
	return result, nil
}

// replace restores a resource of the backup without its revoked grants.
func (r *Restore) replace(key resource.Key, result remainder) {
	r.Kept = append(r.Kept, key)
	r.replacements[key] = nil

	secret := as[resource.Secret](result.object)
	isUnreadable := secret != nil && secret.Data == resource.Redacted
	if result.object != nil && !isUnreadable && r.fitsBackup(result.object) {
		r.replacements[key] = result.object
	}
}

// fitsBackup reports whether the backup has all that obj refers to.
func (r *Restore) fitsBackup(obj resource.Object) bool {
	return !slices.ContainsFunc(obj.References(), func(ref resource.Reference) bool {
		return r.inBackup[ref.Target] == nil
	})
}

// noteRevival adds a resource to r.Revived if the restore gives it grants that it has lost.
func (r *Restore) noteRevival(obj resource.Object, lost []grant) {
	c := credentialOf(obj)
	hasExpired := c != nil && c.expiresAt.HasPassed(time.Now())
	hasValue := func(g grant) bool { return g.digest != "" }
	if !hasExpired && slices.ContainsFunc(lost, hasValue) {
		r.Revived = append(r.Revived, obj.Key())
	}
}

// keepNewerResources keeps the stored resources that the backup lacks, but that are part of a revocation.
func (r *Restore) keepNewerResources() error {
	consumers, err := r.newerResources("consumer")
	if err != nil {
		return err
	}
	for _, obj := range consumers {
		if as[resource.Consumer](obj).Suspended { // or it could sign up again
			r.replacements[obj.Key()] = obj
			r.Kept = append(r.Kept, obj.Key())
		}
	}

	// The replacement of a revoked token has another name. Without it, the restore would lock its owner out.
	if !slices.ContainsFunc(r.Kept, func(key resource.Key) bool { return key.Kind == "token" }) {
		return nil
	}
	tokens, err := r.newerResources("token")
	for _, obj := range tokens {
		if !r.restoresTokenWith(credentialOf(obj).hash) {
			r.replacements[obj.Key()] = obj
		}
	}
	return err
}

// newerResources returns the stored resources of a kind that the backup lacks, and that fit into it.
func (r *Restore) newerResources(kind string) (objects []resource.Object, _ error) {
	err := r.ledger.keeper.DB.View(func(reader *state.Reader) error {
		for rec, err := range reader.List(kind, "") {
			if err != nil {
				return err
			}
			if r.inBackup[rec.Key] != nil {
				continue
			}

			obj, err := rec.Object()
			if err != nil {
				return err
			}
			if r.fitsBackup(obj) {
				objects = append(objects, obj)
			}
		}
		return nil
	})
	return objects, err
}

// restoresTokenWith reports whether a token of the backup gets a hash. No two tokens may have the same.
func (r *Restore) restoresTokenWith(hash string) bool {
	return slices.ContainsFunc(r.backup.Records, func(rec state.Record) bool {
		obj, isReplaced := r.replacements[rec.Key]
		if !isReplaced {
			obj = r.inBackup[rec.Key]
		}
		token := as[resource.Token](obj)
		return token != nil && token.Hash == hash
	})
}

// Patch returns the operations for [state.PatchBackup]. They also carry the records over into the backup.
func (r *Restore) Patch(ctx context.Context) (ops []state.Op, _ error) {
	for key, obj := range r.replacements {
		op, err := r.replacementOp(ctx, key, obj)
		if err != nil {
			return nil, err
		}
		ops = append(ops, op)
	}
	if !r.ledger.keeper.canRecord() {
		return ops, nil
	}

	records, err := r.mergedRecords()
	if err != nil {
		return nil, err
	}
	recordOps, err := records.ops(ctx, r.backup.Sealer)
	return append(ops, recordOps...), err
}

func (r *Restore) replacementOp(ctx context.Context, key resource.Key, obj resource.Object) (state.Op, error) {
	if obj == nil {
		return state.Delete(key, state.Condition{}), nil
	}

	if secret := as[resource.Secret](obj); secret != nil {
		sealed, err := r.backup.Sealer.Seal(ctx, key, secretField, secret.Data)
		if err != nil {
			return state.Op{}, err
		}
		obj = withData(secret, sealed)
	}
	return state.Put(obj, state.Condition{})
}

// mergedRecords returns the records of the backup, with those of the store added. Only the latter can be lifted: a key
// that was made to expire before the backup must not get its old expiry from files.
func (r *Restore) mergedRecords() (recordSet, error) {
	stored := slices.DeleteFunc(slices.Clone(r.backup.Records), func(rec state.Record) bool {
		return rec.Key.Kind != state.Revocation
	})
	merged, err := decodeRecords(stored, r.backup.Sealer)
	if err != nil {
		return nil, err
	}

	for holder, rec := range r.ledger.records {
		for g := range rec.grants {
			if !r.lifted[g] {
				merged.add(holder, g)
			}
		}
	}
	for holder, rec := range r.ledger.lists {
		merged.setLists(holder, rec.lists)
	}
	// The restore discards the history since the backup, and a later backup may have what was revoked in that time.
	for g, fate := range r.ledger.fates {
		if fate.isByHand && fate.time.After(r.backup.Header.Taken) && !r.lifted[g] {
			merged.add(fate.holder, g)
		}
	}
	return merged, nil
}
