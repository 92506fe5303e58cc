package certs

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddypki"
	"github.com/caddyserver/certmagic"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/private"
)

// A restore replaces the certificate storage under a running Caddy, which keeps its CAs and certificates in memory.
// This file loads them again. Reloading the configuration would not do: that keeps the cached certificates, and applies
// the resource files on top of the backup.

// authorityLock is held by the node that is loading restored CAs.
const authorityLock = "dgate/restored-ca"

// restoreState remembers what restores have changed for Caddy.
type restoreState struct {
	mu       sync.Mutex
	loadedID string // of the last restore whose CAs and certificates Caddy has loaded

	// replacedCAs maps the ID of a CA to a *replacedCA. Handshakes read it, and must not wait for mu.
	replacedCAs sync.Map
}

// followRestores calls loadRestored whenever the state is replaced, until ctx is done.
func (k *Keeper) followRestores(ctx context.Context) {
	db := k.node.Store.DB()
	changes := db.Subscribe(db.AppliedIndex())
	for {
		k.loadRestoredWithRetries(ctx)

		// Wait until the subscription asks for a resync, as it does when the state has been replaced.
		for resync := false; !resync; {
			var err error
			if _, resync, err = changes.Next(ctx); err != nil {
				return
			}
		}
	}
}

// loadRestoredWithRetries calls loadRestored until it succeeds or ctx is done. It may have to wait for a configuration,
// a leader or an encryption key.
func (k *Keeper) loadRestoredWithRetries(ctx context.Context) {
	logged := false
	for {
		if c := k.node.Config(); c != nil {
			err := c.loadRestored(ctx)
			if err == nil || ctx.Err() != nil {
				return
			}
			if !logged {
				logged = true
				k.node.Logger().Error("failed to load the certificates of the backup; retrying", zap.Error(err))
			}
		}

		select {
		case <-time.After(recheckDelay):
		case <-ctx.Done():
			return
		}
	}
}

// loadRestored makes Caddy use the CAs and certificates of the last restore, unless it already does.
func (c *Config) loadRestored(ctx context.Context) error {
	k := c.keeper
	// A restore changes nothing for Caddy unless its certificates are in DGate's store.
	if c.tls() == nil || c.ctx.Storage() != k.node.Storage {
		return nil
	}

	k.restores.mu.Lock()
	defer k.restores.mu.Unlock()
	lastRestore, _, err := k.node.Store.DB().LastRestore()
	if err != nil || lastRestore.ID == k.restores.loadedID {
		return err
	}

	for _, ca := range c.authorities() {
		if err := c.loadAuthority(ctx, ca); err != nil {
			return fmt.Errorf("load the restored CA %s: %w", ca.ID, err)
		}
		c.evictFromOtherRoots(ca)
	}

	if err := c.reloadManagedCertificates(); err != nil {
		return err
	}

	k.restores.loadedID = lastRestore.ID

	// The restore may have dropped certificates, or repaired the storage that made orders fail.
	k.issuances.EndLocalBackoffs()
	wake(k.restored)
	return nil
}

// reloadManagedCertificates starts to obtain or load a certificate for each name that the TLS app manages. On-demand
// names get theirs at the next handshake.
func (c *Config) reloadManagedCertificates() error {
	for _, name := range private.Managing(c.tls()) {
		if c.automationPolicy(name) == nil || c.isOnDemand(name) {
			continue
		}

		certMagicConfig := private.Config(c.automationPolicy(name))
		if c.cachedManagedCertificate(name) != nil {
			// The cached certificate stays in service. Make sure that the restored storage has one too, because
			// CertMagic would otherwise have nothing to renew.
			go certMagicConfig.ObtainCertAsync(c.ctx, name) //nolint:errcheck // it logs its failures, and retries
			continue
		}
		if err := certMagicConfig.ManageAsync(c.ctx, []string{name}); err != nil {
			return fmt.Errorf("load the restored certificate of %s: %w", name, err)
		}
	}
	return nil
}

// loadRestoredCABeforeIssuing calls loadRestored if one of Caddy's own CAs issues the certificate for name. That keeps
// a CA that a restore has just replaced from adding a certificate to the restored storage.
func (c *Config) loadRestoredCABeforeIssuing(ctx context.Context, name string) error {
	if c != c.keeper.node.Config() || c.keeper.node.Store.DB() == nil {
		return nil
	}
	// The issuer key of one of Caddy's own CAs is its ID.
	if c.authorities()[c.issuerKeysFor(name)] == nil {
		return nil
	}
	return c.loadRestored(ctx)
}

// authorities returns the CAs of a started configuration by ID.
func (c *Config) authorities() map[string]*caddypki.CA {
	if apps := c.apps.Load(); apps != nil && apps.pki != nil {
		return apps.pki.CAs
	}
	return nil
}

// loadAuthority provisions ca again if the root certificate in the storage differs from the one in memory.
func (c *Config) loadAuthority(ctx context.Context, ca *caddypki.CA) (err error) {
	storage := c.ctx.Storage()
	key := path.Join("pki/authorities", certmagic.StorageKeys.Safe(ca.ID), "root.crt")
	stored, _ := storage.Load(ctx, key) // Provision creates a missing root, and reports other errors
	root, _ := pem.Decode(stored)
	// Nothing has to change if the configuration supplies the root (ca.Root), or if the stored root is in use already.
	if ca.Root != nil || (root != nil && slices.Equal(root.Bytes, ca.RootCertificate().Raw)) {
		return nil
	}

	if root != nil {
		// Check that the restored key is readable before taking the lock, so that retries write no locks while the
		// encryption key is missing.
		if _, err := ca.RootKey(); err != nil {
			return err
		}
	}

	// The PKI app's Start renews an intermediate that has expired since the backup. The lock lets only one node renew
	// it; the other nodes then load the new one.
	ctx, cancel := context.WithTimeout(ctx, storeWaitTimeout)
	defer cancel()
	if err := storage.Lock(ctx, authorityLock); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, storage.Unlock(context.WithoutCancel(ctx), authorityLock)) }()

	formerRoot := ca.RootCertificate()
	if err := ca.Provision(c.ctx, ca.ID, caddy.Log().Named("pki")); err != nil {
		return err
	}
	if !formerRoot.Equal(ca.RootCertificate()) {
		c.keeper.restores.replacedCAs.Store(ca.ID, &replacedCA{root: formerRoot})
	}

	c.keeper.node.Logger().Warn(
		"the restore has replaced a CA; if a trust pool or acme_server uses it, run caddy reload --force",
		zap.String("ca", ca.ID),
	)
	return c.apps.Load().pki.Start()
}
