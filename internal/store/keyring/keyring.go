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
	// Propose has ops agreed on and applied on this node, all or none of them.
	Propose(ctx context.Context, ops ...state.Op) (state.Outcome, error)
	// DB is what this node has applied; nil before the store is open.
	DB() *state.DB
}

// Keyring encrypts and decrypts values. Its methods may be called from several goroutines.
type Keyring struct {
	// Approve, if set before first use, is called before a data key gets another KEK. An error postpones that.
	Approve func(context.Context, Rewrap) error

	store  Store
	source Source

	keyFileMu sync.Mutex // held while KEKs are looked up to make a data key: the file is made once

	needsRetry atomic.Bool // an Unlock could not do everything, for a reason that passes

	mu         sync.RWMutex
	decrypted  map[string]*dataKey // by the bytes that are stored
	usersCache usersAt
}

// New makes a keyring. It does no I/O.
func New(store Store, source Source) *Keyring {
	return &Keyring{store: store, source: source, decrypted: map[string]*dataKey{}}
}

// Seal encrypts the value of a field. The result is printable and differs with each call. The
// first call makes a data key, and perhaps the key file; so does the first one after a year. While
// values are stored that no KEK of this node decrypts, it refuses with the code conflict to make a
// data key of its own: the other nodes could not read what it encrypts.
func (k *Keyring) Seal(ctx context.Context, key resource.Key, field, plain string) (string, error) {
	db, err := k.db()
	if err != nil {
		return "", err
	}
	name, dk, err := k.currentDataKey(ctx, db)
	if err != nil {
		return "", fmt.Errorf("encrypt %s: %w", key, err)
	}
	nonce := randomBytes(dk.NonceSize())
	ciphertext := dk.AEAD.Seal(nil, nonce, []byte(plain), valueAAD(db.SealID(), key, field))
	return sealed{dataKey: name, nonce: nonce, ciphertext: ciphertext}.String(), nil
}

// Open decrypts what Seal made for the same field of the same resource. It reads local state only.
// The error has the code conflict and says what is the matter, see also [Locked].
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

func (k *Keyring) open(db *state.DB, key resource.Key, field, text string) (string, error) {
	s, ok := parseSealed(text)
	if !ok {
		return "", errDamaged
	}
	rec, ok, err := db.Get(storeKey(s.dataKey))
	if err != nil {
		return "", err
	}
	if !ok {
		return "", errDamaged
	}
	dk, err := k.unwrap(db, rec)
	if err != nil {
		return "", err
	}
	plain, err := dk.AEAD.Open(nil, s.nonce, s.ciphertext, valueAAD(db.SealID(), key, field))
	if err != nil {
		return "", errDamaged
	}
	return string(plain), nil
}

// unwrap decrypts a stored data key, once.
func (k *Keyring) unwrap(db *state.DB, rec state.Record) (*dataKey, error) {
	k.mu.RLock()
	dk := k.decrypted[string(rec.Data)]
	k.mu.RUnlock()
	if dk != nil {
		return dk, nil
	}
	keks, err := k.source.keys(false)
	if err != nil {
		return nil, err
	}
	if dk, err = unwrap(rec.Data, keks, db.SealID(), rec.Key.Name); err != nil {
		if Locked(err) && len(keks) == 0 && k.source.File != "" {
			err = fmt.Errorf("%w (%s does not exist)", err, k.source.File)
		}
		return nil, err
	}
	k.remember(rec.Data, dk)
	return dk, nil
}

// Learn decrypts what only other KEKs than those of the source can, and keeps it in memory. [Keyring.Watch], or the
// next Unlock, has it encrypted with the first one of the source.
func (k *Keyring) Learn(keks []*KEK) error {
	db, err := k.db()
	if err != nil {
		return err
	}
	records, err := listDataKeys(db)
	for _, rec := range records {
		if _, err := k.unwrap(db, rec); err == nil {
			continue
		}
		if dk, err := unwrap(rec.Data, keks, db.SealID(), rec.Key.Name); err == nil {
			k.remember(rec.Data, dk)
			k.needsRetry.Store(true)
		}
	}
	return err
}

func (k *Keyring) remember(data []byte, dk *dataKey) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.decrypted[string(data)] = dk
}

func (k *Keyring) db() (*state.DB, error) {
	db := k.store.DB()
	if db == nil {
		return nil, resource.Errorf(resource.NoLeader, "the store is not open yet")
	}
	return db, nil
}

// currentDataKey finds the data key for new values, and makes one if there is none or it is too old.
func (k *Keyring) currentDataKey(ctx context.Context, db *state.DB) (string, *dataKey, error) {
	for {
		records, err := listDataKeys(db)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return "", nil, err
		}
		var unwrapErr error
		var locked []string
		for _, rec := range slices.Backward(records) {
			dk, err := k.unwrap(db, rec)
			if err == nil && time.Since(rec.CreatedAt) < maxDataKeyAge {
				return rec.Key.Name, dk, nil
			}
			if err == nil {
				locked = nil
				break // old, but ours: the next one is for everybody
			}
			unwrapErr = err
			locked = append(locked, rec.Key.Name)
		}
		if len(locked) > 0 {
			if err := checkUnused(db, locked, unwrapErr); err != nil {
				return "", nil, err
			}
		}
		err = k.createDataKey(ctx, db, nextName(records))
		// After a failed precondition, another node has created the key first. The next round finds it.
		if err != nil && resource.CodeOf(err) != resource.PreconditionFailed {
			return "", nil, err
		}
	}
}

// checkUnused says whether a node that cannot read any data key may make its own: only if nothing is
// encrypted with the others any more.
func checkUnused(db *state.DB, locked []string, unwrapErr error) error {
	inUse, err := findUsers(db)
	if err != nil {
		return err
	}
	for _, name := range locked {
		if user, ok := inUse[name]; ok {
			return unreadableError(user, unwrapErr)
		}
	}
	return nil
}

// unreadableError says what can be done about it.
func unreadableError(user resource.Key, unwrapErr error) error {
	return &resource.Error{
		Code: resource.Conflict, Err: unwrapErr,
		Message: fmt.Sprintf(
			"%s cannot be read: %v; give this node the encryption_key that was used, or delete what cannot be read",
			user,
			unwrapErr,
		),
	}
}

// createDataKey stores a new data key.
func (k *Keyring) createDataKey(ctx context.Context, db *state.DB, name string) error {
	k.keyFileMu.Lock()
	keks, err := k.source.keys(true)
	k.keyFileMu.Unlock()
	if err != nil {
		return err
	}
	return k.put(ctx, db, name, randomBytes(keySize), nil, keks[0], state.Condition{Mode: state.Absent})
}

// put encrypts a data key with kek and stores it. before is its current stored form, or nil for a new key.
func (k *Keyring) put(
	ctx context.Context, db *state.DB, name string, key, before []byte, kek *KEK, cond state.Condition,
) error {
	dk, err := newDataKey(key, kek, db.SealID(), name)
	if err != nil {
		return err
	}
	data, err := json.Marshal(dk.stored)
	if err == nil && before != nil && k.Approve != nil {
		err = k.Approve(ctx, Rewrap{Name: name, Before: before, After: data})
	}
	if err != nil {
		return err
	}
	outcome, err := k.store.Propose(ctx, state.Op{Key: storeKey(name), Data: data, If: cond})
	if err = cmp.Or(err, outcome.Err); err == nil {
		k.remember(data, dk)
	}
	return err
}

// Unlock decrypts all data keys, so that later calls find them in memory, and has those that an
// older KEK encrypts encrypted with the first one: renewed is how many. Without an error the first
// one suffices from then on. If there are some that are in use and that no KEK decrypts, the error
// says so and [Locked] holds; everything else works as before.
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

// unlockAll calls unlock for each data key. unfinished reports a failure that a retry may fix.
func (k *Keyring) unlockAll(
	ctx context.Context, db *state.DB, records []state.Record, needsRewrap func(*dataKey, []*KEK) bool,
) (renewed int, needsRetry bool, err error) {
	var problems []error
	for _, rec := range records {
		changed, err := k.unlock(ctx, db, rec, needsRewrap)
		if err != nil {
			problems = append(problems, fmt.Errorf(
				"data key %s of %s: %w", rec.Key.Name, rec.CreatedAt.Format(time.DateOnly), err,
			))
			needsRetry = needsRetry || !Locked(err)
		}
		if changed {
			renewed++
		}
	}
	return renewed, needsRetry, errors.Join(problems...)
}

// usesOlderKEK tells whether a data key is encrypted with another KEK than the first one.
func (k *Keyring) usesOlderKEK(dk *dataKey, keks []*KEK) bool {
	_, ok := dk.stored.wrappedBy(keks[0])
	return !ok
}

// unlock decrypts one data key, and has it encrypted with the first KEK if it is an outdated one.
func (k *Keyring) unlock(
	ctx context.Context, db *state.DB, rec state.Record, needsRewrap func(*dataKey, []*KEK) bool,
) (renewed bool, err error) {
	dk, err := k.unwrap(db, rec)
	if err != nil {
		used, usersErr := k.cachedUsers(db)
		if _, ok := used[rec.Key.Name]; !ok {
			return false, usersErr
		}
		return false, err
	}
	k.keyFileMu.Lock()
	keks, err := k.source.keys(true) // the key may be in memory only, after a change of the configuration
	k.keyFileMu.Unlock()
	if err != nil {
		return false, err
	}
	if !needsRewrap(dk, keks) {
		return false, nil
	}
	err = k.put(ctx, db, rec.Key.Name, dk.key, rec.Data, keks[0], state.Condition{
		Mode: state.AtVersion, Version: rec.Version,
	})
	if err != nil && resource.CodeOf(err) == resource.PreconditionFailed { // another node was first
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
