package keyring

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// The backoff for retrying an unfinished Unlock grows from retrySoon to retryLater.
const (
	retrySoon  = time.Second
	retryLater = 30 * time.Second
	// pollInterval is how often Watch checks whether there is anything to retry.
	pollInterval = 5 * time.Second
)

// Watch maintains the data keys until ctx is done:
//
//   - It retries a [Keyring.Unlock] that has failed for a transient reason, such as a missing leader.
//   - It calls Unlock again when the whole state is replaced, as by the restore of a backup.
//   - It decrypts the data keys that other nodes change. Those that only this node's key file encrypts are re-encrypted
//     with the first configured key-encryption key (KEK), because no other node has that file. The others are left
//     alone: during a rotation, nodes have different first KEKs, and must not undo each other's changes.
//
// The store must be open. report is called when keys were re-encrypted, or when the error has changed.
func (k *Keyring) Watch(ctx context.Context, report func(renewed int, err error)) {
	db, err := k.db()
	if err != nil {
		report(0, err)
		return
	}

	changes := db.Subscribe(db.AppliedIndex())
	lastReportedError := ""
	pause, backoff := pollInterval, retrySoon
	for ctx.Err() == nil {
		resync, waitErr := k.waitForKeys(ctx, changes, pause)
		if errors.Is(waitErr, state.ErrClosed) || ctx.Err() != nil {
			return
		}

		var renewed int
		var err error
		switch {
		case k.needsRetry.Load(), resync: // resync: the whole state was replaced
			renewed, err = k.Unlock(ctx)
		case waitErr == nil: // a data key has changed
			renewed, err = k.rewrapKeyFileKeys(ctx, db)
		default:
			continue // the wait has timed out, and there is nothing to retry
		}

		if k.needsRetry.Load() {
			pause, backoff = backoff, min(2*backoff, retryLater)
		} else {
			pause, backoff = pollInterval, retrySoon
		}

		if renewed > 0 || errorText(err) != lastReportedError {
			lastReportedError = errorText(err)
			report(renewed, err)
		}
	}
}

// waitForKeys waits until a data key has changed or the whole state was replaced (resynced). After timeout, it returns
// an error.
func (k *Keyring) waitForKeys(
	ctx context.Context, changes *state.Subscription, timeout time.Duration,
) (resynced bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		list, resync, err := changes.Next(ctx)
		if err != nil || resync || slices.ContainsFunc(list, touchesDataKey) {
			return resync, err
		}
	}
}

func touchesDataKey(c state.Change) bool {
	return slices.ContainsFunc(c.Keys, func(key resource.Key) bool { return key.Kind == state.DataKey })
}

// rewrapKeyFileKeys decrypts all data keys, and re-encrypts those that only this node's key file can decrypt.
func (k *Keyring) rewrapKeyFileKeys(ctx context.Context, db *state.DB) (renewed int, err error) {
	records, err := listDataKeys(db)
	if err != nil {
		return 0, err
	}
	renewed, needsRetry, err := k.unlockAll(ctx, db, records, k.usesOnlyKeyFile)
	if needsRetry {
		k.needsRetry.Store(true)
	}
	return renewed, err
}

// usesOnlyKeyFile reports whether a data key is encrypted with the key file although KEKs are configured.
func (k *Keyring) usesOnlyKeyFile(dk *dataKey, keks []*KEK) bool {
	if k.source.File == "" || len(keks) < 2 {
		return false
	}
	for _, kek := range keks[:len(keks)-1] { // the key file's KEK is the last one
		if _, ok := dk.stored.encryptedBy(kek); ok {
			return false
		}
	}

	fileKey, err := readKey(k.source.File)
	if err != nil {
		return false
	}
	_, ok := dk.stored.encryptedBy(&KEK{key: fileKey})
	return ok
}

// LockedReason says which stored resources cannot be read because a key-encryption key (KEK) is missing, and what to
// do, or returns "". It is meant for status pages, and is fast as long as nothing is locked.
func (k *Keyring) LockedReason() string {
	db, err := k.db()
	if err != nil {
		return ""
	}
	records, err := listDataKeys(db)
	if err != nil {
		return err.Error()
	}

	var problems []error
	for _, rec := range records {
		_, err := k.decryptCached(db, rec)
		if err == nil {
			continue
		}

		// A data key that cannot be decrypted matters only if some resource is encrypted with it.
		resourceByDataKey, usersErr := k.cachedKeyUsers(db)
		if encrypted, ok := resourceByDataKey[rec.Key.Name]; ok {
			problems = append(problems, unreadableError(encrypted, err))
		} else if usersErr != nil {
			problems = append(problems, usersErr)
		}
	}
	return errorText(errors.Join(problems...))
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// usersAt is the result of [findKeyUsers] at one index of the state.
type usersAt struct {
	db    *state.DB
	index uint64
	found map[string]resource.Key
}

// cachedKeyUsers is like [findKeyUsers], but reuses the result until the state changes. Callers must not modify it.
func (k *Keyring) cachedKeyUsers(db *state.DB) (map[string]resource.Key, error) {
	index := db.Changelog().LatestIndex // read first, so that the result is never older than index
	k.mu.RLock()
	last := k.usersCache
	k.mu.RUnlock()
	if last.db == db && last.index == index {
		return last.found, nil
	}

	found, err := findKeyUsers(db)
	if err != nil {
		return nil, err
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	k.usersCache = usersAt{db: db, index: index, found: found}
	return found, nil
}

// findKeyUsers maps the name of each data key that is in use to one resource, or one file of the certificate storage,
// that it encrypts. It reads every record that can have an encrypted value.
func findKeyUsers(db *state.DB) (map[string]resource.Key, error) {
	resourceByDataKey := map[string]resource.Key{}
	var kinds []string
	for _, kind := range resource.AllKinds {
		if mayBeSealed(kind.Name) {
			kinds = append(kinds, kind.Name)
		}
	}

	err := db.View(func(r *state.Reader) error {
		for _, kind := range append(kinds, state.File) {
			if err := addKeyUsers(resourceByDataKey, r, kind); err != nil {
				return err
			}
		}
		return nil
	})
	return resourceByDataKey, err
}

// addKeyUsers is the part of [findKeyUsers] for the records of one kind, in all namespaces.
func addKeyUsers(resourceByDataKey map[string]resource.Key, r *state.Reader, kind string) error {
	for rec, err := range r.List(kind, "") {
		if err != nil {
			return err
		}
		names, err := dataKeysOf(rec)
		if err != nil {
			return err
		}
		for _, name := range names {
			resourceByDataKey[name] = rec.Key
		}
	}
	return nil
}
