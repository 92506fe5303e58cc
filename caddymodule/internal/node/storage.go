package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/caddyserver/certmagic"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/raftstorage/certstore"
)

// Storage is the certificate storage of a node. Its first use opens the store, possibly before the app has started,
// because the local CA is loaded during provisioning. If another process has the store open, operations are forwarded
// to that process.
type Storage struct {
	node  *Node
	local *certstore.Storage

	mu     sync.Mutex
	remote *certstore.Client // the process that has the store open, or nil
	server *certstore.Server // serves other processes; may be nil
}

func newStorage(n *Node) *Storage {
	return &Storage{node: n, local: certstore.New(n.measuredStore(), n.Keys)}
}

// backend is the certificate storage that [Storage] delegates to: either this process's store, or a client for
// another process that has the store open.
type backend interface {
	certmagic.Storage
	certmagic.TryLocker
	certmagic.LockLeaseRenewer
}

// String names the storage in logs.
func (s *Storage) String() string { return "dgate:" + s.node.dataLocation.String() }

// selectBackend returns the certificate storage to delegate an operation to. If another process has the store open,
// that is a client for the process. Otherwise it is the local store, which is opened if necessary.
func (s *Storage) selectBackend(ctx context.Context) (backend, error) {
	if s.node.Open() { // the store is already open
		return s.local, nil
	}
	if remote := s.remoteBackend(ctx); remote != nil {
		return remote, nil
	}

	if err := checkStoreExists(s.node.dataLocation); err != nil {
		return nil, err
	}
	_, err := s.node.Opened(ctx) // opens the store
	if err == nil {
		return s.local, nil
	}
	if remote := s.remoteBackend(ctx); remote != nil { // another process opened it first
		return remote, nil
	}
	return nil, err
}

// remoteBackend returns a client for the process that has the store open, or nil.
func (s *Storage) remoteBackend(ctx context.Context) backend {
	if s.node.dataLocation.Memory {
		return nil
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.remote != nil {
		if s.remote.Alive(ctx) {
			return s.remote
		}
		s.remote = nil
	}

	remote, err := certstore.Dial(ctx, s.node.dataLocation.Dir)
	if err != nil {
		return nil
	}
	s.remote = remote
	return remote
}

// checkStoreExists returns an error if this process is `caddy storage` and there is no store at location. That command
// must not create a store.
func checkStoreExists(location Key) error {
	if !isCaddyCommand("storage") || location.Memory {
		return nil
	}
	if !location.Used() {
		return fmt.Errorf(
			"there is no store in %s; %s; if the dgate block has another data_dir, "+
				"write `storage dgate { data_dir <path> }`",
			location.Dir,
			moveSteps,
		)
	}
	return nil
}

// serveOtherProcesses lets other processes, such as `caddy storage export`, use the certificate storage while this
// process has the store open.
func (s *Storage) serveOtherProcesses() {
	if s.node.dataLocation.Memory {
		return
	}

	server, err := certstore.Serve(s.node.dataLocation.Dir, s.local)
	if err != nil {
		s.node.logger().Warn("caddy storage export and import will not work while Caddy runs", zap.Error(err))
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.server = server
}

// close stops serving other processes.
func (s *Storage) close() error {
	s.mu.Lock()
	server := s.server
	s.server = nil
	s.mu.Unlock()

	if server == nil {
		return nil
	}
	return server.Close()
}

// Store implements [certmagic.Storage].
func (s *Storage) Store(ctx context.Context, key string, value []byte) error {
	imported, err := importedArchive()
	if err != nil {
		return err
	}
	if imported != nil {
		return s.importFile(ctx, imported, key, value)
	}
	return s.store(ctx, key, value)
}

func (s *Storage) store(ctx context.Context, key string, value []byte) error {
	b, err := s.selectBackend(ctx)
	if err != nil {
		return err
	}
	return b.Store(ctx, key, value)
}

// Load implements [certmagic.Storage].
func (s *Storage) Load(ctx context.Context, key string) ([]byte, error) {
	b, err := s.selectBackend(ctx)
	if err != nil {
		return nil, err
	}

	value, err := b.Load(ctx, key)
	// Caddy does not start without the keys of its CAs, and the repair needs its admin endpoint. `caddy storage` may
	// lack a key only because it does not read the dgate block.
	if keyring.IsMissingKEK(err) && strings.HasPrefix(key, "pki/") && !isCaddyCommand("storage") {
		return nil, fmt.Errorf(
			"%w; if that key is lost, start Caddy without `storage dgate`, %s", err, keyring.DropSteps,
		)
	}
	return value, err
}

// Delete implements [certmagic.Storage].
func (s *Storage) Delete(ctx context.Context, key string) error {
	b, err := s.selectBackend(ctx)
	if err != nil {
		return err
	}
	return b.Delete(ctx, key)
}

// Exists implements [certmagic.Storage].
func (s *Storage) Exists(ctx context.Context, key string) bool {
	b, err := s.selectBackend(ctx)
	return err == nil && b.Exists(ctx, key)
}

// List implements [certmagic.Storage].
func (s *Storage) List(ctx context.Context, path string, recursive bool) ([]string, error) {
	b, err := s.selectBackend(ctx)
	if err != nil {
		return nil, err
	}
	return b.List(ctx, path, recursive)
}

// Stat implements [certmagic.Storage].
func (s *Storage) Stat(ctx context.Context, key string) (certmagic.KeyInfo, error) {
	b, err := s.selectBackend(ctx)
	if err != nil {
		return certmagic.KeyInfo{}, err
	}
	return b.Stat(ctx, key)
}

// Lock implements [certmagic.Storage].
func (s *Storage) Lock(ctx context.Context, name string) error {
	b, err := s.selectBackend(ctx)
	if err != nil {
		return err
	}
	return b.Lock(ctx, name)
}

// TryLock implements [certmagic.TryLocker].
func (s *Storage) TryLock(ctx context.Context, name string) (bool, error) {
	b, err := s.selectBackend(ctx)
	if err != nil {
		return false, err
	}
	return b.TryLock(ctx, name)
}

// Unlock implements [certmagic.Storage]. It never opens the store, since an unopened store holds no locks.
func (s *Storage) Unlock(ctx context.Context, name string) error {
	s.mu.Lock()
	remote := s.remote
	s.mu.Unlock()
	if remote != nil {
		return errors.Join(remote.Unlock(ctx, name), s.local.Unlock(ctx, name))
	}
	return s.local.Unlock(ctx, name)
}

// RenewLockLease implements [certmagic.LockLeaseRenewer].
func (s *Storage) RenewLockLease(ctx context.Context, name string, lease time.Duration) error {
	b, err := s.selectBackend(ctx)
	if err != nil {
		return err
	}
	return b.RenewLockLease(ctx, name, lease)
}

var _ backend = (*Storage)(nil)
