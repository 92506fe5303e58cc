package keyring

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// How often what an Unlock could not do is tried again.
const (
	retrySoon  = time.Second
	retryLater = 30 * time.Second
	// pollInterval is how often somebody asks whether there is anything to try again.
	pollInterval = 5 * time.Second
)

// Watch looks after the data keys until ctx ends. What [Keyring.Unlock] could not do for a passing
// reason, for want of a leader most likely, is done as soon as that goes. It is done again when
// everything comes from elsewhere, as when a backup is restored. And data keys that others change
// are decrypted; those that only the key file of this node encrypts are encrypted with the first KEK
// of the configuration, because no other node has that file. Others stay: while keys are rotated,
// another node's first KEK is not ours yet, and neither should undo what the other does.
//
// The store must be open. Report is called with what was done or is wrong, when that is new.
func (k *Keyring) Watch(ctx context.Context, report func(renewed int, err error)) {
	db, err := k.db()
	if err != nil {
		report(0, err)
		return
	}
	changes := db.Subscribe(db.Applied())
	lastMessage := ""
	for pause, backoff := pollInterval, retrySoon; ctx.Err() == nil; {
		resync, waitErr := k.waitForKeys(ctx, changes, pause)
		if errors.Is(waitErr, state.ErrClosed) || ctx.Err() != nil {
			return
		}
		var renewed int
		var err error
		switch {
		case k.needsRetry.Load(), resync:
			renewed, err = k.Unlock(ctx)
		case waitErr == nil:
			renewed, err = k.adopt(ctx, db)
		default:
			continue // nothing to do
		}
		pause = pollInterval
		if k.needsRetry.Load() {
			pause = backoff
			backoff = min(2*backoff, retryLater)
		} else {
			backoff = retrySoon
		}
		if renewed > 0 || errorText(err) != lastMessage {
			lastMessage = errorText(err)
			report(renewed, err)
		}
	}
}

// waitForKeys waits until data keys have changed, or all is another state; at most so long, and then
// the error is that.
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

// adopt decrypts all data keys, and takes over those that only this node can.
func (k *Keyring) adopt(ctx context.Context, db *state.DB) (renewed int, err error) {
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

// usesOnlyKeyFile tells whether a data key is encrypted with the key file, though there are other KEKs.
func (k *Keyring) usesOnlyKeyFile(dk *dataKey, keks []*KEK) bool {
	if k.source.File == "" || len(keks) < 2 {
		return false
	}
	for _, kek := range keks[:len(keks)-1] {
		if _, ok := dk.stored.wrappedBy(kek); ok {
			return false
		}
	}
	fileKey, err := readKey(k.source.File)
	if err != nil {
		return false
	}
	_, ok := dk.stored.wrappedBy(&KEK{key: fileKey})
	return ok
}

// Locked says which stored resource cannot be read for want of a KEK, and what to do, or "". It is
// for status pages: it is quick as long as nothing is locked.
func (k *Keyring) Locked() string {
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
		_, err := k.unwrap(db, rec)
		if err == nil {
			continue
		}
		used, usersErr := k.cachedUsers(db)
		if user, ok := used[rec.Key.Name]; ok {
			problems = append(problems, unreadableError(user, err))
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

// usersAt are the [users] at one index of the state.
type usersAt struct {
	db    *state.DB
	index uint64
	found map[string]resource.Key
}

// cachedUsers is [users], once for each state. Those who get it must not change it.
func (k *Keyring) cachedUsers(db *state.DB) (map[string]resource.Key, error) {
	index := db.Changelog().LatestIndex // before reading: what is found may be newer, never older
	k.mu.RLock()
	last := k.usersCache
	k.mu.RUnlock()
	if last.db == db && last.index == index {
		return last.found, nil
	}
	found, err := findUsers(db)
	if err != nil {
		return nil, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.usersCache = usersAt{db: db, index: index, found: found}
	return found, nil
}

// findUsers finds, for each data key that encrypts something, a stored resource with such a field, or a
// file of the certificate storage. It reads every one that can have it.
func findUsers(db *state.DB) (map[string]resource.Key, error) {
	found := map[string]resource.Key{}
	var kinds []string
	for _, kind := range resource.All {
		if mayBeSealed(kind.Name) {
			kinds = append(kinds, kind.Name)
		}
	}
	err := db.View(func(r *state.Reader) error {
		for _, kind := range append(kinds, state.File) {
			for rec, err := range r.List(kind, "") {
				if err != nil {
					return err
				}
				names, err := dataKeysOf(rec)
				if err != nil {
					return err
				}
				for _, name := range names {
					found[name] = rec.Key
				}
			}
		}
		return nil
	})
	return found, err
}
