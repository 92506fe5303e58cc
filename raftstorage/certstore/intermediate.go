package certstore

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"io/fs"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Caddy renews the intermediate of a CA on every node, without a lock, and stores the certificate and then its key. So
// that no node's certificate ends up beside another's key, the certificate waits in memory for its key, and both are
// written in one transaction.

const (
	intermediateCert = "intermediate.crt"
	intermediateKey  = "intermediate.key"

	// pendingLifetime is how long a certificate is kept at least. Its key normally follows at once.
	pendingLifetime = 10 * time.Minute
)

// pendingCertificates are the intermediate certificates that wait for their keys. One CA can have several, because two
// configurations run during a reload.
type pendingCertificates struct {
	mu  sync.Mutex
	all []pendingCertificate
}

type pendingCertificate struct {
	dir   string // of the CA
	pem   []byte
	write state.Op
	added time.Time
}

func (p *pendingCertificates) add(cert pendingCertificate) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.all = slices.DeleteFunc(p.all, func(old pendingCertificate) bool {
		return time.Since(old.added) > pendingLifetime
	})
	p.all = append(p.all, cert)
}

// writeForKey returns the write of the certificate that belongs to a value, if that is an intermediate's key. The
// certificate stays in p, so that a retry cannot store the key alone.
func (p *pendingCertificates) writeForKey(name string, value []byte) (state.Op, bool) {
	dir, isOfCA := authorityOf(name)
	if !isOfCA || path.Base(name) != intermediateKey {
		return state.Op{}, false
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	for _, cert := range slices.Backward(p.all) {
		if cert.dir == dir && isKeyPair(cert.pem, value) {
			return cert.write, true
		}
	}
	return state.Op{}, false
}

// deferUntilKey keeps a write for later, and returns true, if its value is an intermediate certificate whose key is
// still to come.
func (s *Storage) deferUntilKey(ctx context.Context, name string, value []byte, write state.Op) bool {
	dir, isOfCA := authorityOf(name)
	if !isOfCA || path.Base(name) != intermediateCert || !s.awaitsKey(ctx, dir, value) {
		return false
	}

	s.pending.add(pendingCertificate{dir: dir, pem: slices.Clone(value), write: write, added: time.Now()})
	return true
}

// awaitsKey reports whether a key must follow an intermediate certificate. That is not so for `caddy storage import`,
// which may have stored the key first.
func (s *Storage) awaitsKey(ctx context.Context, dir string, cert []byte) bool {
	if block, _ := pem.Decode(cert); block == nil {
		return false // no key would ever match
	}

	storedKey, err := s.Read(ctx, path.Join(dir, intermediateKey))
	if errors.Is(err, fs.ErrNotExist) {
		return s.authorities.isCreating(dir)
	}
	return err != nil || !isKeyPair(cert, storedKey)
}

func isKeyPair(certPEM, keyPEM []byte) bool {
	_, err := tls.X509KeyPair(certPEM, keyPEM)
	return err == nil
}
