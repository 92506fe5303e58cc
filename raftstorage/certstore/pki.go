package certstore

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/raftstorage"
)

// authorities prevents nodes that start together from creating different CAs with the same name. Caddy creates the CA
// for `tls internal` if it is missing, without taking a lock. So the first node to find no CA takes a lock here. It
// holds the lock until Caddy has stored the intermediate key, the last of the CA's four files.
type authorities struct {
	mu       sync.Mutex
	creating map[string]*raftstorage.Lock // locks of the CAs that this node is creating, by CA directory
}

const (
	// createCATimeout is the longest that a node holds the lock for creating a CA.
	createCATimeout = time.Minute
	// leaderTimeout is how long a node that must create a CA waits for a leader.
	leaderTimeout = time.Minute
)

// authorityOf returns the CA directory that name belongs to.
func authorityOf(name string) (dir string, ok bool) {
	dir = path.Dir(name)
	return dir, strings.HasPrefix(dir, "pki/authorities/") && strings.Count(dir, "/") == 2
}

// isCACertificate reports whether name is a CA certificate. If Caddy does not find such a certificate, it creates one.
func isCACertificate(name string) bool {
	base := path.Base(name)
	return base == "root.crt" || base == intermediateCert
}

// isCAKey reports whether name is a CA key. Caddy expects the key as soon as the certificate exists, but stores the key
// slightly after the certificate.
func isCAKey(name string) bool {
	base := path.Base(name)
	return base == "root.key" || base == intermediateKey
}

// lockMissingCA is called when Load does not find name. If name is a CA certificate or key, it acquires the CA's lock
// and looks again; created is true if another node has created the file meanwhile. If name is a certificate and is
// still missing, Caddy will now create the CA, so the lock stays held until [authorities.unlockIfCAComplete].
func (s *Storage) lockMissingCA(ctx context.Context, name string) (created bool, err error) {
	dir, ok := authorityOf(name)
	partOfCA := ok && (isCACertificate(name) || isCAKey(name))
	if !partOfCA || s.authorities.isCreating(dir) {
		return false, nil
	}

	ctx, cancel := context.WithTimeoutCause(ctx, leaderTimeout, errors.New("timed out"))
	defer cancel()
	var lock *raftstorage.Lock
	err = retryTransient(ctx, func() (err error) { // the cluster may still be bootstrapping
		lock, err = s.node.Lock(ctx, LockPrefix+dir)
		return err
	})
	if err != nil {
		err = fmt.Errorf("%s may have been created by another node, which is unreachable: %w", dir, err)
		return false, withContextErr(ctx, err)
	}

	// Keep the lock only if Caddy is about to create the CA. A missing key alone does not make it do that.
	if _, found, err := s.get(name); found || err != nil || isCAKey(name) {
		return found, errors.Join(err, lock.Unlock(ctx))
	}
	s.authorities.hold(dir, lock)
	return false, nil
}

// isCreating reports whether this node is creating the CA in dir.
func (a *authorities) isCreating(dir string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	lock := a.creating[dir]
	return lock != nil && lock.Context().Err() == nil
}

// hold keeps the lock of the CA in dir until it is released or lost, or createCATimeout has passed.
func (a *authorities) hold(dir string, lock *raftstorage.Lock) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.creating == nil {
		a.creating = map[string]*raftstorage.Lock{}
	}
	a.creating[dir] = lock

	timer := time.AfterFunc(createCATimeout, func() { a.release(dir, lock) })
	context.AfterFunc(lock.Context(), func() {
		timer.Stop()
		a.drop(dir, lock)
	})
}

// unlockIfCAComplete releases a CA's lock if name is the intermediate key, the last CA file that Caddy writes.
func (a *authorities) unlockIfCAComplete(name string) {
	dir, ok := authorityOf(name)
	if !ok || path.Base(name) != intermediateKey {
		return
	}

	a.mu.Lock()
	lock := a.creating[dir]
	a.mu.Unlock()
	if lock != nil {
		a.release(dir, lock)
	}
}

func (a *authorities) release(dir string, lock *raftstorage.Lock) {
	ctx, cancel := context.WithTimeout(context.Background(), unlockTimeout)
	defer cancel()
	_ = lock.Unlock(ctx) // on failure it is retried in the background
	a.drop(dir, lock)
}

// drop forgets the lock of the CA in dir, unless another lock has replaced it.
func (a *authorities) drop(dir string, lock *raftstorage.Lock) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.creating[dir] == lock {
		delete(a.creating, dir)
	}
}
