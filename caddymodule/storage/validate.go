package storage

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"sync"

	"github.com/caddyserver/certmagic"

	"github.com/dgate-io/caddy-dgate/caddymodule/node"
	"github.com/dgate-io/caddy-dgate/raftstorage/certstore"
)

// validating is the certificate storage for `caddy validate`. Validation must not create a store, join a cluster or
// store a CA, so writes go to a temporary directory. Reads fall back to the store of a running Caddy process, if any.
type validating struct {
	key node.Key

	once  sync.Once
	other *certstore.Client // nil if no process is running
	files *certmagic.FileStorage
	err   error
}

func newValidating(key node.Key) *validating { return &validating{key: key} }

// String names the storage in logs.
func (s *validating) String() string { return "dgate (validation only)" }

// open connects to a running process, if any, and creates the temporary directory.
func (s *validating) open(ctx context.Context) error {
	s.once.Do(func() {
		if !s.key.Memory {
			if other, err := certstore.Dial(ctx, s.key.Dir); err == nil {
				s.other = other
			}
		}
		s.files = &certmagic.FileStorage{}
		s.files.Path, s.err = os.MkdirTemp("", "dgate-trial-")
	})
	return s.err
}

func (s *validating) close() error {
	if s.files == nil || s.files.Path == "" {
		return nil
	}
	return os.RemoveAll(s.files.Path)
}

// Store implements [certmagic.Storage].
func (s *validating) Store(ctx context.Context, key string, value []byte) error {
	if err := s.open(ctx); err != nil {
		return err
	}
	return s.files.Store(ctx, key, value)
}

// Load implements [certmagic.Storage].
func (s *validating) Load(ctx context.Context, key string) ([]byte, error) {
	if err := s.open(ctx); err != nil {
		return nil, err
	}
	value, err := s.files.Load(ctx, key)
	if errors.Is(err, fs.ErrNotExist) && s.other != nil {
		return s.other.Load(ctx, key)
	}
	return value, err
}

// Delete implements [certmagic.Storage].
func (s *validating) Delete(ctx context.Context, key string) error {
	if err := s.open(ctx); err != nil {
		return err
	}
	return s.files.Delete(ctx, key)
}

// Exists implements [certmagic.Storage].
func (s *validating) Exists(ctx context.Context, key string) bool {
	if s.open(ctx) != nil {
		return false
	}
	return s.files.Exists(ctx, key) || (s.other != nil && s.other.Exists(ctx, key))
}

// List implements [certmagic.Storage].
func (s *validating) List(ctx context.Context, path string, recursive bool) ([]string, error) {
	if err := s.open(ctx); err != nil {
		return nil, err
	}
	keys, err := s.files.List(ctx, path, recursive)
	if s.other == nil {
		return keys, err
	}
	stored, other := s.other.List(ctx, path, recursive)
	if err != nil && other != nil {
		return nil, other
	}
	keys = append(keys, stored...)
	slices.Sort(keys)
	return slices.Compact(keys), nil
}

// Stat implements [certmagic.Storage].
func (s *validating) Stat(ctx context.Context, key string) (certmagic.KeyInfo, error) {
	if err := s.open(ctx); err != nil {
		return certmagic.KeyInfo{}, err
	}
	info, err := s.files.Stat(ctx, key)
	if errors.Is(err, fs.ErrNotExist) && s.other != nil {
		return s.other.Stat(ctx, key)
	}
	return info, err
}

// Lock implements [certmagic.Storage]. It does nothing, because writes are private to this process.
func (s *validating) Lock(context.Context, string) error { return nil }

// Unlock implements [certmagic.Storage].
func (s *validating) Unlock(context.Context, string) error { return nil }

var _ certmagic.Storage = (*validating)(nil)
