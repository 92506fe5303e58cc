package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/caddyserver/certmagic"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/private"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Caddy's storage has a folder for each issuer that was ever configured. CertMagic reads only those of the issuers in a
// name's automation policy, and only certificates that have all their files. This file looks in the same places.

// storedCertificate is the issued certificate of a name in storage.
type storedCertificate struct {
	leaf *x509.Certificate // nil if there is none, or if it cannot be used
	dir  string
	err  error // why it cannot be used
}

// serial returns the serial number of the certificate, or "" if there is none.
func (s storedCertificate) serial() string {
	if s.leaf == nil {
		return ""
	}
	return s.leaf.SerialNumber.Text(16)
}

// storageFor returns the storage in which CertMagic looks for the certificate of name, and the issuers' folders there.
func (c *Config) storageFor(ctx context.Context, name string) (storage certmagic.Storage, issuers []string) {
	policy := c.automationPolicy(name)
	if policy == nil { // Caddy does not expose its default policies
		return c.ctx.Storage(), issuersIn(ctx, c.ctx.Storage())
	}

	certMagic := private.Config(policy)
	for _, issuer := range certMagic.Issuers {
		issuers = append(issuers, certmagic.StorageKeys.Safe(issuer.IssuerKey()))
	}
	return certMagic.Storage, issuers
}

// needsOrder reports whether the current issuers of name have no certificate for it in storage.
func (c *Config) needsOrder(ctx context.Context, name string) bool {
	storage, issuers := c.storageFor(ctx, name)
	return !slices.ContainsFunc(issuers, func(issuer string) bool { return hasAllFiles(ctx, storage, issuer, name) })
}

func hasAllFiles(ctx context.Context, storage certmagic.Storage, issuer, name string) bool {
	return storage.Exists(ctx, certmagic.StorageKeys.SiteCert(issuer, name)) &&
		storage.Exists(ctx, certmagic.StorageKeys.SitePrivateKey(issuer, name)) &&
		storage.Exists(ctx, certmagic.StorageKeys.SiteMeta(issuer, name))
}

// loadStored returns the certificate that CertMagic would load for name: the newest from its current issuers. As in
// CertMagic, one that cannot be read hides the others.
func (c *Config) loadStored(ctx context.Context, name string) storedCertificate {
	var found storedCertificate
	storage, issuers := c.storageFor(ctx, name)
	for _, issuer := range issuers {
		if !hasAllFiles(ctx, storage, issuer, name) {
			continue
		}

		dir := certmagic.StorageKeys.CertsSitePrefix(issuer, name)
		leaf, err := loadKeyPair(ctx, storage, issuer, name)
		switch {
		case errors.Is(err, fs.ErrNotExist): // it has just been deleted
		case err != nil:
			return storedCertificate{dir: dir, err: unusableError(err)}
		case newest(found.leaf, leaf) == leaf:
			found = storedCertificate{leaf: leaf, dir: dir}
		}
	}
	return found
}

// loadKeyPair returns a stored certificate, after checking that its private key can be used.
func loadKeyPair(ctx context.Context, storage certmagic.Storage, issuer, name string) (*x509.Certificate, error) {
	certPEM, err := storage.Load(ctx, certmagic.StorageKeys.SiteCert(issuer, name))
	if err != nil {
		return nil, err
	}
	keyPEM, err := storage.Load(ctx, certmagic.StorageKeys.SitePrivateKey(issuer, name))
	if err != nil {
		return nil, err
	}

	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	return pair.Leaf, err
}

// unusableError explains why a stored certificate cannot be loaded.
func unusableError(err error) error {
	if isUndecryptable(err) {
		return fmt.Errorf(
			"the stored certificate cannot be used: %w; give this node the encryption key that was used, "+
				"or, if that is lost, restore a backup with dgate-cli restore --drop-unreadable",
			err,
		)
	}
	return fmt.Errorf("the stored certificate cannot be used: %w", err)
}

// isUndecryptable reports whether DGate's storage has failed because the node lacks the right encryption key.
func isUndecryptable(err error) bool { return resource.CodeOf(err) == resource.Conflict }

// checkEncryption returns an error if a new certificate could not be stored, because the node lacks the right
// encryption key. CertMagic makes the same test before an order, but emits no event if it fails.
func (k *Keeper) checkEncryption(ctx context.Context, storage certmagic.Storage) error {
	if storage != k.node.Storage {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, failureTimeout)
	defer cancel()

	// The storage encrypts a value with this prefix, but keeps it only in memory.
	if err := storage.Store(ctx, "rw_test_dgate", []byte("test")); isUndecryptable(err) {
		return err
	}
	return nil
}

// findStorageDir returns the directory that holds leaf, whichever issuer it is from, or "".
func (c *Config) findStorageDir(ctx context.Context, name string, leaf *x509.Certificate) string {
	storage, _ := c.storageFor(ctx, name)
	for _, issuer := range issuersIn(ctx, storage) {
		data, _ := storage.Load(ctx, certmagic.StorageKeys.SiteCert(issuer, name)) // an error leaves no data
		if block, _ := pem.Decode(data); block != nil && slices.Equal(block.Bytes, leaf.Raw) {
			return certmagic.StorageKeys.CertsSitePrefix(issuer, name)
		}
	}
	return ""
}

// wasEverIssued reports whether storage has a certificate for name from any issuer, even a former one.
func wasEverIssued(ctx context.Context, storage certmagic.Storage, name string) bool {
	return slices.ContainsFunc(issuersIn(ctx, storage), func(issuer string) bool {
		return storage.Exists(ctx, certmagic.StorageKeys.SiteCert(issuer, name))
	})
}

// issuersIn lists the issuers that have certificates in storage.
func issuersIn(ctx context.Context, storage certmagic.Storage) []string {
	if storage == nil {
		return nil
	}

	paths, err := storage.List(ctx, "certificates", false)
	if err != nil { // no certificates are stored, or storage is unavailable
		return nil
	}
	for i := range paths {
		paths[i] = path.Base(paths[i])
	}
	return paths
}

// newest returns the certificate that was issued last, or b in a tie. Either may be nil.
func newest(a, b *x509.Certificate) *x509.Certificate {
	if b == nil || (a != nil && a.NotBefore.After(b.NotBefore)) {
		return a
	}
	return b
}
