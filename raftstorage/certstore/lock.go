package certstore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/raftstorage"
)

// LockPrefix is prepended to the names of certmagic's locks.
const LockPrefix = "cert/"

// heldLocks maps lock names to the locks that this node has acquired, because certmagic passes only the name to Unlock.
type heldLocks struct {
	mu             sync.Mutex
	byName         map[string][]*raftstorage.Lock
	unlockFailedAt time.Time // when an unlock last failed
}

// Lock implements [certmagic.Storage]. It blocks until the lock is acquired or ctx is done. Without a leader it fails
// after 5 s. Locks for issuing a certificate keep waiting instead, because certmagic would abandon the ACME order.
// Other nodes can take the lock once this node has been out of contact with the leader for 20 s.
func (s *Storage) Lock(ctx context.Context, name string) error {
	var lock *raftstorage.Lock
	acquire := func() (err error) {
		lock, err = s.node.Lock(ctx, LockPrefix+name)
		return err
	}
	var err error
	switch {
	case strings.HasPrefix(name, "issue_cert_"):
		err = retryTransient(ctx, acquire)
	case strings.HasPrefix(name, "folder_"): // certmagic takes it to save the certificate, so wait as long as Store
		retryCtx, cancel := context.WithTimeout(ctx, storeTimeout)
		defer cancel()
		err = retryTransient(retryCtx, acquire)
	default:
		err = acquire()
	}
	if err != nil {
		return withContextErr(ctx, err)
	}
	s.locks.add(name, lock)
	return nil
}

// TryLock implements [certmagic.TryLocker].
func (s *Storage) TryLock(ctx context.Context, name string) (bool, error) {
	lock, err := s.node.TryLock(ctx, LockPrefix+name)
	if lock == nil || err != nil {
		return false, withContextErr(ctx, err)
	}
	s.locks.add(name, lock)
	return true, nil
}

// Unlock implements [certmagic.Storage]. A lost lock or a closed store is not an error. It waits at most 2 s, after
// which the release continues in the background. After a failure, the next calls use a much shorter timeout, because a
// shutdown can release many locks.
func (s *Storage) Unlock(ctx context.Context, name string) error {
	lock := s.locks.take(name)
	if lock == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, s.locks.nextUnlockTimeout())
	defer cancel()
	err := lock.Unlock(ctx)
	if err != nil {
		s.locks.mu.Lock()
		s.locks.unlockFailedAt = time.Now()
		s.locks.mu.Unlock()
	}
	return err
}

// nextUnlockTimeout returns unlockTimeout, or a much shorter timeout if an unlock has failed recently.
func (h *heldLocks) nextUnlockTimeout() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.unlockFailedAt.IsZero() && time.Since(h.unlockFailedAt) < recentPeriod {
		return unlockTimeout / 50
	}
	return unlockTimeout
}

// RenewLockLease implements [certmagic.LockLeaseRenewer]. The node keeps its locks alive in the background, so a held
// lock needs no renewal. A lost lock is reacquired. That is safe even if another node has issued the certificate
// meanwhile, because certmagic checks for that after this call and before each issuance attempt.
func (s *Storage) RenewLockLease(ctx context.Context, name string, _ time.Duration) error {
	lost, live := s.locks.findLostOrLive(name)
	switch {
	case live:
		return nil
	case lost == nil:
		return &resource.Error{Code: resource.Conflict, Message: fmt.Sprintf("the lock %s is not held", name)}
	}

	lock, err := s.node.Lock(ctx, LockPrefix+name)
	if err != nil {
		return withContextErr(ctx, err)
	}
	s.locks.replace(name, lost, lock)
	return nil
}

// findLostOrLive reports whether this node still holds the named lock. If the node held the lock but has lost it, it
// also returns the lost lock.
func (h *heldLocks) findLostOrLive(name string) (lost *raftstorage.Lock, live bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, lock := range h.byName[name] {
		if lock.Context().Err() == nil {
			return nil, true
		}
		lost = lock
	}
	return lost, false
}

// replace substitutes lock for the lost one, or appends it if the lost one is not listed.
func (h *heldLocks) replace(name string, lost, lock *raftstorage.Lock) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if i := slices.Index(h.byName[name], lost); i >= 0 {
		h.byName[name][i] = lock
		return
	}

	if h.byName == nil {
		h.byName = map[string][]*raftstorage.Lock{}
	}
	h.byName[name] = append(h.byName[name], lock)
}

func (h *heldLocks) add(name string, lock *raftstorage.Lock) { h.replace(name, nil, lock) }

// take removes and returns the oldest lock with the given name. There can be several if one caller lost the lock and
// another caller on this node has acquired it since. Each caller will unlock once.
func (h *heldLocks) take(name string) *raftstorage.Lock {
	h.mu.Lock()
	defer h.mu.Unlock()
	locks := h.byName[name]
	if len(locks) == 0 {
		return nil
	}

	lock := locks[0]
	locks = slices.Delete(locks, 0, 1)
	if len(locks) == 0 {
		delete(h.byName, name)
	} else {
		h.byName[name] = locks
	}
	return lock
}
