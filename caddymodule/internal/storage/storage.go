// Package storage implements Caddy's `dgate` certificate storage on top of the replicated store.
package storage

import (
	"errors"
	"fmt"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/certmagic"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/node"
	"github.com/dgate-io/caddy-dgate/handlers"
)

func init() { caddy.RegisterModule(new(Storage)) }

// Storage keeps certificates, private keys and Caddy's other TLS data in DGate's replicated store, so
// that all nodes share certificates and coordinate issuance without a shared disk. Private keys are
// encrypted like secrets.
//
// A node serves the certificates that it has even when the others are unreachable, also after a
// restart. While Caddy is running, commands such as `caddy storage export` use its store.
type Storage struct {
	// Location of the store for `caddy storage export` and `import`, which do not read the `dgate` block.
	// It must match that block's `data_dir`. Default: that directory, or `dgate` inside Caddy's data
	// directory.
	DataDir string `json:"data_dir,omitempty"`

	key        node.Key
	node       *node.Node
	holdsNode  bool
	validation *validationStorage // set if the configuration is only being validated
}

// CaddyModule implements [caddy.Module].
func (*Storage) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "caddy.storage.dgate", New: func() caddy.Module { return new(Storage) }}
}

// Provision implements [caddy.Provisioner]. It does not open the store, which is opened on first use.
func (s *Storage) Provision(ctx caddy.Context) (err error) {
	if s.key, err = s.storeKey(ctx); err != nil {
		return err
	}
	if s.node, err = node.Acquire(s.key); err != nil {
		return err
	}
	s.holdsNode = true
	return nil
}

// App is the part of the dgate app that the storage needs.
type App interface {
	// StoreKey returns the location of the store.
	StoreKey() node.Key
}

// storeKey returns the location of the dgate app's store. Without a dgate app, it uses DataDir or the default
// directory.
func (s *Storage) storeKey(ctx caddy.Context) (node.Key, error) {
	dataDirKey, err := node.KeyOf(s.DataDir)
	if err != nil {
		return node.Key{}, err
	}

	app, err := ctx.AppIfConfigured("dgate")
	switch {
	case errors.Is(err, caddy.ErrNotConfigured):
		return dataDirKey, nil
	case err != nil:
		return node.Key{}, err
	}

	appKey := app.(App).StoreKey()
	if s.DataDir != "" && appKey != dataDirKey {
		return node.Key{}, fmt.Errorf(
			"storage dgate has data_dir %s, but the dgate block has %s: omit the first, or make them the same",
			dataDirKey,
			appKey,
		)
	}
	return appKey, nil
}

// CertMagicStorage implements [caddy.StorageConverter].
func (s *Storage) CertMagicStorage() (certmagic.Storage, error) {
	if node.IsValidating() {
		s.validation = newValidationStorage(s.key)
		return s.validation, nil
	}
	return s.node.Storage, nil
}

// Cleanup implements [caddy.CleanerUpper].
func (s *Storage) Cleanup() error {
	var err error
	if s.validation != nil {
		err = s.validation.close()
	}
	if s.holdsNode {
		s.holdsNode = false
		err = errors.Join(err, node.Release(s.key))
	}
	return err
}

// UnmarshalCaddyfile sets up the storage from Caddyfile tokens. Syntax:
//
//	storage dgate {
//	    data_dir <path>
//	}
func (s *Storage) UnmarshalCaddyfile(d *caddyfile.Dispenser) error {
	d.Next()
	if d.NextArg() {
		return d.ArgErr()
	}

	var seenOptions handlers.Once
	for nesting := d.Nesting(); d.NextBlock(nesting); {
		if err := seenOptions.Check(d); err != nil { // rejects a repeated option
			return err
		}
		if d.Val() != "data_dir" {
			return d.Errf("unrecognized option %q of storage dgate; expected data_dir", d.Val())
		}
		if !d.AllArgs(&s.DataDir) {
			return d.ArgErr()
		}
		s.DataDir = handlers.Beside(d, s.DataDir) // relative to the Caddyfile
	}
	return nil
}

var (
	_ caddy.Provisioner      = (*Storage)(nil)
	_ caddy.CleanerUpper     = (*Storage)(nil)
	_ caddy.StorageConverter = (*Storage)(nil)
	_ caddyfile.Unmarshaler  = (*Storage)(nil)
)
