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
	mu     sync.Mutex
	making map[string]*raftstorage.Lock // locks of the CAs that this node is creating, by CA directory
}

const (
	// makeTimeout is the longest that a node holds the lock for creating a CA.
	makeTimeout = time.Minute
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
	return base == "root.crt" || base == "intermediate.crt"
}

// isKey reports whether name is a CA key. Caddy expects the key as soon as the certificate exists, but stores the key
// slightly after the certificate.
func isKey(name string) bool {
	base := path.Base(name)
	return base == "root.key" || base == "intermediate.key"
}

// begin is called when Load does not find name. If name is a CA certificate or key, begin acquires the CA's lock and
// looks again; made is true if another node has created the file meanwhile. If name is a certificate and is still
// missing, Caddy will now create the CA, so begin returns with the lock held. See [authorities.stored] for the release.
func (s *Storage) begin(ctx context.Context, name string) (made bool, err error) {
	dir, ok := authorityOf(name)
	partOfCA := ok && (isCACertificate(name) || isKey(name))
	if !partOfCA || s.authorities.has(dir) {
		return false, nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, leaderTimeout, errors.New("timed out"))
	defer cancel()
	var k *raftstorage.Lock
	err = retryTransient(ctx, func() (err error) { // the cluster may still be bootstrapping
		k, err = s.node.Lock(ctx, LockPrefix+dir)
		return err
	})
	if err != nil {
		return false, ended(ctx, fmt.Errorf(
			"%s may have been created by another node, which is unreachable: %w", dir, err,
		))
	}
	if _, found, err := s.get(name); found || err != nil || isKey(name) {
		return found, errors.Join(err, k.Unlock(ctx))
	}
	s.authorities.hold(dir, k)
	return false, nil
}

// has reports whether this node is creating the CA in dir.
func (a *authorities) has(dir string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	k := a.making[dir]
	return k != nil && k.Context().Err() == nil
}

func (a *authorities) hold(dir string, k *raftstorage.Lock) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.making == nil {
		a.making = map[string]*raftstorage.Lock{}
	}
	a.making[dir] = k
	timer := time.AfterFunc(makeTimeout, func() { a.release(dir, k) })
	context.AfterFunc(k.Context(), func() {
		timer.Stop()
		a.drop(dir, k)
	})
}

// stored releases a CA's lock if name is the intermediate key, the last CA file that Caddy writes.
func (a *authorities) stored(name string) {
	dir, ok := authorityOf(name)
	if !ok || path.Base(name) != "intermediate.key" {
		return
	}
	a.mu.Lock()
	k := a.making[dir]
	a.mu.Unlock()
	if k != nil {
		a.release(dir, k)
	}
}

func (a *authorities) release(dir string, k *raftstorage.Lock) {
	ctx, cancel := context.WithTimeout(context.Background(), unlockTimeout)
	defer cancel()
	_ = k.Unlock(ctx) // on failure it is retried in the background
	a.drop(dir, k)
}

func (a *authorities) drop(dir string, k *raftstorage.Lock) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.making[dir] == k {
		delete(a.making, dir)
	}
}
