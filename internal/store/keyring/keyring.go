package keyring

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Store is the part of the replicated store that keys are kept in.
type Store interface {
	// Propose commits ops atomically, and returns once this node has applied them.
	Propose(ctx context.Context, ops ...state.Op) (state.Outcome, error)
	// DB returns this node's state, or nil before the store is open.
	DB() *state.DB
}

// Keyring encrypts and decrypts values. Values are encrypted with data keys, which are stored encrypted with a
// key-encryption key (KEK). Its methods may be called from several goroutines.
type Keyring struct {
	// ApproveRewrap, if set before first use, is called before a data key is re-encrypted with another KEK. An error
	// postpones the change.
	ApproveRewrap func(context.Context, Rewrap) error

	store  Store
	source Source

	keyFileMu sync.Mutex // held during calls that may generate the key file, so that it is generated once

	needsRetry atomic.Bool // Unlock has work left, for example after a transient error

	mu                sync.RWMutex
	decryptedDataKeys map[string]*dataKey // by the stored, encrypted form
	usersCache        usersAt             // which resources use each data key
}

// New makes a keyring. It does no I/O.
func New(store Store, source Source) *Keyring {
	return &Keyring{store: store, source: source, decryptedDataKeys: map[string]*dataKey{}}
}

// Seal encrypts the value of a field. The result is printable and differs with each call. The first call creates a data
// key, and the key file if it is needed. A new data key is also created after a year.
//
// While the store has values that no KEK of this node decrypts, Seal fails with the code conflict instead of creating a
// data key, because the other nodes could not read what that key encrypts.
func (k *Keyring) Seal(ctx context.Context, key resource.Key, field, plain string) (string, error) {
	db, err := k.db()
	if err != nil {
		return "", err
	}

	name, dk, err := k.currentDataKey(ctx, db)
	if err != nil {
		return "", fmt.Errorf("encrypt %s: %w", key, err)
	}

	return dk.sealValue(name, plain, valueAAD(db.SealID(), key, field)), nil
}

// Open decrypts a result of Seal for the same field of the same resource. It reads only local state. The error has the
// code conflict and explains the cause; see also [IsMissingKEK].
func (k *Keyring) Open(key resource.Key, field, text string) (string, error) {
	db, err := k.db()
	if err != nil {
		return "", err
	}
	plain, err := k.open(db, key, field, text)
	if err != nil {
		return "", &resource.Error{
			Code: resource.Conflict, Message: fmt.Sprintf("%s cannot be read: %v", key, err), Err: err,
		}
	}
	return plain, nil
}

// open decrypts a value with the data key that the value names. Unlike [Keyring.Open], it returns the bare cause as its
// error.
func (k *Keyring) open(db *state.DB, key resource.Key, field, text string) (string, error) {
	s, ok := parseSealed(text)
	if !ok {
		return "", errDamaged
	}

	rec, ok, err := db.Get(dataKeyRecordKey(s.dataKey))
	if err != nil {
		return "", err
	}
	if !ok {
		return "", errDamaged
	}

	dk, err := k.decryptCached(db, rec)
	if err != nil {
		return "", err
	}
	return dk.openValue(s, valueAAD(db.SealID(), key, field))
}

// decryptCached decrypts a stored data key, and caches the result.
func (k *Keyring) decryptCached(db *state.DB, rec state.Record) (*dataKey, error) {
	k.mu.RLock()
	dk := k.decryptedDataKeys[string(rec.Data)]
	k.mu.RUnlock()
	if dk != nil {
		return dk, nil
	}

	keks, err := k.source.listKEKs(existingKeysOnly)
	if err != nil {
		return nil, err
	}
	if dk, err = decryptDataKey(rec.Data, keks, db.SealID(), rec.Key.Name); err != nil {
		if IsMissingKEK(err) && len(keks) == 0 && k.source.File != "" {
			err = fmt.Errorf("%w (%s does not exist)", err, k.source.File)
		}
		return nil, err
	}

	k.cacheDataKey(rec.Data, dk)
	return dk, nil
}

// DecryptWithExtraKEKs decrypts the data keys that keks can decrypt but the source's KEKs cannot, and keeps them in
// memory. [Keyring.Watch] or the next Unlock then re-encrypts them with the source's first KEK.
func (k *Keyring) DecryptWithExtraKEKs(keks []*KEK) error {
	db, err := k.db()
	if err != nil {
		return err
	}

	records, err := listDataKeys(db)
	for _, rec := range records {
		if _, err := k.decryptCached(db, rec); err == nil {
			continue
		}
		if dk, err := decryptDataKey(rec.Data, keks, db.SealID(), rec.Key.Name); err == nil {
			k.cacheDataKey(rec.Data, dk)
			k.needsRetry.Store(true)
		}
	}
	return err
}

func (k *Keyring) cacheDataKey(data []byte, dk *dataKey) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.decryptedDataKeys[string(data)] = dk
}

func (k *Keyring) db() (*state.DB, error) {
	db := k.store.DB()
	if db == nil {
		return nil, resource.Errorf(resource.NoLeader, "the store is not open yet")
	}
	return db, nil
}

// currentDataKey returns the data key for new values, and its name. It creates one if there is none or it is too old.
func (k *Keyring) currentDataKey(ctx context.Context, db *state.DB) (string, *dataKey, error) {
	for {
		records, err := listDataKeys(db)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return "", nil, err
		}

		name, dk, err := k.findCurrentDataKey(db, records)
		if err != nil || dk != nil {
			return name, dk, err
		}

		err = k.createDataKey(ctx, db, nextName(records))
		// After a failed precondition, another node has created the key first. The next round finds it.
		if err != nil && resource.CodeOf(err) != resource.PreconditionFailed {
			return "", nil, err
		}
	}
}

// findCurrentDataKey returns the newest of the data keys in records that this node can decrypt, and its name. The key
// is nil if a new one should be created: if that one is too old, or there is none. In the latter case it fails if a
// value uses any of the keys, because a new key would hide that this node lacks the cluster's KEK.
func (k *Keyring) findCurrentDataKey(db *state.DB, records []state.Record) (string, *dataKey, error) {
	var undecryptable []string
	var decryptErr error
	for _, rec := range slices.Backward(records) {
		dk, err := k.decryptCached(db, rec)
		if err != nil {
			undecryptable = append(undecryptable, rec.Key.Name)
			decryptErr = err
			continue
		}

		if time.Since(rec.CreatedAt) >= maxDataKeyAge {
			return "", nil, nil // this node shares a KEK with the cluster, so it may create the next key
		}
		return rec.Key.Name, dk, nil
	}

	if len(undecryptable) == 0 {
		return "", nil, nil
	}
	return "", nil, checkUnused(db, undecryptable, decryptErr)
}

// checkUnused returns an error if any stored value is encrypted with one of the undecryptable data keys. decryptErr is
// why they cannot be decrypted.
func checkUnused(db *state.DB, undecryptable []string, decryptErr error) error {
	userByDataKey, err := findKeyUsers(db)
	if err != nil {
		return err
	}
	for _, name := range undecryptable {
		if user, ok := userByDataKey[name]; ok {
			return unreadableError(user, decryptErr)
		}
	}
	return nil
}

// DropSteps says how to delete the values whose key-encryption key is lost.
const DropSteps = "run `dgate-cli backup -o FILE`, and then `dgate-cli restore --drop-unreadable FILE`"

// unreadableError returns the error for a resource whose data key cannot be decrypted, with the remedy.
func unreadableError(user resource.Key, decryptErr error) error {
	return &resource.Error{
		Code: resource.Conflict, Err: decryptErr,
		Message: fmt.Sprintf(
			"%s cannot be read: %v; give this node the encryption_key that was used, or delete what cannot be read: %s",
			user,
			decryptErr,
			DropSteps,
		),
	}
}

// createDataKey generates and stores a data key. It fails with the code precondition_failed if the name is taken.
func (k *Keyring) createDataKey(ctx context.Context, db *state.DB, name string) error {
	keks, err := k.listOrGenerateKEKs()
	if err != nil {
		return err
	}
	var noStoredForm []byte
	ifAbsent := state.Condition{Mode: state.Absent}
	return k.storeDataKey(ctx, db, name, randomBytes(keySize), noStoredForm, keks[0], ifAbsent)
}

// listOrGenerateKEKs returns the KEKs of the source, after generating the key file if it is needed.
func (k *Keyring) listOrGenerateKEKs() ([]*KEK, error) {
	k.keyFileMu.Lock()
	defer k.keyFileMu.Unlock()
	return k.source.listKEKs(generateKeyFile)
}

// storeDataKey encrypts a data key with kek and stores it. before is its current stored form, or nil for a new key.
func (k *Keyring) storeDataKey(
	ctx context.Context, db *state.DB, name string, key, before []byte, kek *KEK, cond state.Condition,
) error {
	dk, err := newDataKey(key, kek, db.SealID(), name)
	if err != nil {
		return err
	}

	data, err := json.Marshal(dk.stored)
	if err != nil {
		return err
	}
	if before != nil && k.ApproveRewrap != nil {
		if err := k.ApproveRewrap(ctx, Rewrap{Name: name, Before: before, After: data}); err != nil {
			return err
		}
	}

	outcome, err := k.store.Propose(ctx, state.Op{Key: dataKeyRecordKey(name), Data: data, If: cond})
	if err != nil {
		return err
	}
	if outcome.Err != nil {
		return outcome.Err
	}
	k.cacheDataKey(data, dk)
	return nil
}

// Unlock decrypts all data keys, so that later calls find them in memory. It re-encrypts those that use an older KEK
// with the first KEK, and returns their number. If it succeeds, the older KEKs are no longer needed.
//
// If a data key is in use and no KEK decrypts it, [IsMissingKEK] reports true for the error. The other data keys still
// work.
func (k *Keyring) Unlock(ctx context.Context) (renewed int, err error) {
	db, err := k.db()
	if err != nil {
		return 0, err
	}
	records, err := listDataKeys(db)
	if err != nil {
		return 0, err
	}
	renewed, needsRetry, err := k.unlockAll(ctx, db, records, k.usesOlderKEK)
	k.needsRetry.Store(needsRetry)
	return renewed, err
}

// unlockAll calls unlock for each data key. renewed counts those that were re-encrypted. needsRetry reports a failure
// that a retry may fix.
func (k *Keyring) unlockAll(
	ctx context.Context, db *state.DB, records []state.Record, needsRewrap func(*dataKey, []*KEK) bool,
) (renewed int, needsRetry bool, err error) {
	var problems []error
	for _, rec := range records {
		wasRenewed, err := k.unlock(ctx, db, rec, needsRewrap)
		if err != nil {
			problems = append(problems, fmt.Errorf(
				"data key %s of %s: %w", rec.Key.Name, rec.CreatedAt.Format(time.DateOnly), err,
			))
			needsRetry = needsRetry || !IsMissingKEK(err)
		}
		if wasRenewed {
			renewed++
		}
	}
	return renewed, needsRetry, errors.Join(problems...)
}

// usesOlderKEK reports whether a data key is encrypted with a KEK other than the first.
func (k *Keyring) usesOlderKEK(dk *dataKey, keks []*KEK) bool {
	_, ok := dk.stored.encryptedBy(keks[0])
	return !ok
}

// unlock decrypts one data key, and re-encrypts it with the first KEK if needsRewrap returns true. renewed reports
// whether this call has done so. A key that cannot be decrypted is an error only if it is in use.
func (k *Keyring) unlock(
	ctx context.Context, db *state.DB, rec state.Record, needsRewrap func(*dataKey, []*KEK) bool,
) (renewed bool, err error) {
	dk, err := k.decryptCached(db, rec)
	if err != nil {
		userByDataKey, usersErr := k.cachedKeyUsers(db)
		if _, ok := userByDataKey[rec.Key.Name]; !ok {
			return false, usersErr
		}
		return false, err
	}

	// The key file may have to be generated: after a change of the configuration, the data key may be in memory only.
	keks, err := k.listOrGenerateKEKs()
	if err != nil {
		return false, err
	}

	if !needsRewrap(dk, keks) {
		return false, nil
	}

	ifUnchanged := state.Condition{Mode: state.AtVersion, Version: rec.Version}
	err = k.storeDataKey(ctx, db, rec.Key.Name, dk.key, rec.Data, keks[0], ifUnchanged)
	if err != nil && resource.CodeOf(err) == resource.PreconditionFailed { // another node has re-encrypted it first
		return false, nil
	}
	return err == nil, err
}

// listDataKeys reads the stored data keys, oldest first.
func listDataKeys(db *state.DB) (records []state.Record, err error) {
	err = db.View(func(r *state.Reader) error {
		for rec, err := range r.List(state.DataKey, "") {
			if err != nil {
				return err
			}
			records = append(records, rec)
		}
		return nil
	})
	return records, err
}
