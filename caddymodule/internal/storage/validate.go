package storage

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"sync"

	"github.com/caddyserver/certmagic"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/node"
	"github.com/dgate-io/caddy-dgate/raftstorage/certstore"
)

// validationStorage is the certificate storage for `caddy validate`. Validation must not create a store, join a cluster
// or store a CA, so writes go to a temporary directory. Reads fall back to the store of a running Caddy process, if
// any.
type validationStorage struct {
	key node.Key

	once   sync.Once
	remote *certstore.Client // nil if no process is running
	files  *certmagic.FileStorage
	err    error
}

func newValidationStorage(key node.Key) *validationStorage { return &validationStorage{key: key} }

// String names the storage in logs.
func (s *validationStorage) String() string { return "dgate (validation only)" }

// open connects to a running process, if any, and creates the temporary directory.
func (s *validationStorage) open(ctx context.Context) error {
	s.once.Do(func() {
		if !s.key.Memory {
			if remote, err := certstore.Dial(ctx, s.key.Dir); err == nil {
				s.remote = remote
			}
		}
		s.files = &certmagic.FileStorage{}
		s.files.Path, s.err = os.MkdirTemp("", "dgate-trial-")
	})
	return s.err
}

func (s *validationStorage) close() error {
	if s.files == nil || s.files.Path == "" {
		return nil
	}
	return os.RemoveAll(s.files.Path)
}

// Store implements [certmagic.Storage].
func (s *validationStorage) Store(ctx context.Context, key string, value []byte) error {
	if err := s.open(ctx); err != nil {
		return err
	}
	return s.files.Store(ctx, key, value)
}

// Load implements [certmagic.Storage].
func (s *validationStorage) Load(ctx context.Context, key string) ([]byte, error) {
	if err := s.open(ctx); err != nil {
		return nil, err
	}

	value, err := s.files.Load(ctx, key)
	if errors.Is(err, fs.ErrNotExist) && s.remote != nil {
		return s.remote.Load(ctx, key)
	}
	return value, err
}

// Delete implements [certmagic.Storage].
func (s *validationStorage) Delete(ctx context.Context, key string) error {
	if err := s.open(ctx); err != nil {
		return err
	}
	return s.files.Delete(ctx, key)
}

// Exists implements [certmagic.Storage].
func (s *validationStorage) Exists(ctx context.Context, key string) bool {
	if s.open(ctx) != nil {
		return false
	}
	return s.files.Exists(ctx, key) || (s.remote != nil && s.remote.Exists(ctx, key))
}

// List implements [certmagic.Storage].
func (s *validationStorage) List(ctx context.Context, path string, recursive bool) ([]string, error) {
	if err := s.open(ctx); err != nil {
		return nil, err
	}

	keys, err := s.files.List(ctx, path, recursive)
	if s.remote == nil {
		return keys, err
	}

	stored, remoteErr := s.remote.List(ctx, path, recursive)
	if err != nil && remoteErr != nil {
		return nil, remoteErr
	}

	keys = append(keys, stored...)
	slices.Sort(keys)
	return slices.Compact(keys), nil
}

// Stat implements [certmagic.Storage].
func (s *validationStorage) Stat(ctx context.Context, key string) (certmagic.KeyInfo, error) {
	if err := s.open(ctx); err != nil {
		return certmagic.KeyInfo{}, err
	}

	info, err := s.files.Stat(ctx, key)
	if errors.Is(err, fs.ErrNotExist) && s.remote != nil {
		return s.remote.Stat(ctx, key)
	}
	return info, err
}

// Lock implements [certmagic.Storage]. It does nothing, because writes are private to this process.
func (s *validationStorage) Lock(context.Context, string) error { return nil }

// Unlock implements [certmagic.Storage].
func (s *validationStorage) Unlock(context.Context, string) error { return nil }

var _ certmagic.Storage = (*validationStorage)(nil)
