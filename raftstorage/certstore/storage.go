package certstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/caddyserver/certmagic"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage"
)

// Node is the part of a [raftstorage.Node] that the storage uses.
type Node interface {
	Propose(ctx context.Context, ops ...state.Op) (state.Outcome, error)
	DB() *state.DB
	Barrier(ctx context.Context) error
	Lock(ctx context.Context, name string) (*raftstorage.Lock, error)
	TryLock(ctx context.Context, name string) (*raftstorage.Lock, error)
}

// Keys encrypts and decrypts values. A keyring implements it.
type Keys interface {
	Seal(ctx context.Context, key resource.Key, field, plain string) (string, error)
	Open(key resource.Key, field, text string) (string, error)
}

// Size limits, in bytes.
const (
	// MaxKey bounds a key.
	MaxKey = 1 << 10
	// MaxValue bounds a value.
	MaxValue = 1 << 20
)

const (
	// recentPeriod is how long after a local write other nodes are assumed to be writing too. During that time, a
	// lookup that finds nothing catches up with the leader and tries again.
	recentPeriod = 5 * time.Second
	// checkTimeout limits catching up with the leader before a read. It also limits a [Client]'s ping.
	checkTimeout = 2 * time.Second
	// unlockTimeout bounds the wait for an unlock, which then continues in the background.
	unlockTimeout = 2 * time.Second
)

// deleteBatchSize is how many values one command deletes.
const deleteBatchSize = 5_000

// Storage is a [certmagic.Storage]. Use one per node, because Unlock finds only the locks that the same Storage
// acquired. It is safe for concurrent use.
type Storage struct {
	node Node
	keys Keys

	testValues  storageTestValues
	freshness   freshness
	locks       heldLocks
	authorities authorities
	pending     pendingCertificates
}

// New makes a storage on an open node.
func New(node Node, keys Keys) *Storage {
	s := &Storage{node: node, keys: keys}
	s.freshness.barrier = node.Barrier
	return s
}

// String names the storage in logs.
func (s *Storage) String() string { return "dgate" }

// Store implements [certmagic.Storage]. It waits up to 5 s for a leader, or a minute when storing a certificate, and
// then fails with the code no_leader. If encryption fails, Store returns the keyring's error.
//
// A CA's new intermediate certificate is written only together with its key, when that is stored.
func (s *Storage) Store(ctx context.Context, key string, value []byte) error {
	name, err := cleanKey(key)
	if err != nil {
		return err
	}
	if len(value) > MaxValue {
		return resource.Errorf(
			resource.TooLarge, "store %s: %d bytes exceed the limit of %d", name, len(value), MaxValue,
		)
	}

	store := func() error { return s.storeAcrossRestores(ctx, name, value) }
	switch {
	case isStorageTest(name): // keep retrying, because certmagic abandons the order if its storage test fails
		err = retryTransient(ctx, store)
	case strings.HasPrefix(name, "certificates/"):
		retryCtx, cancel := context.WithTimeout(ctx, storeTimeout)
		defer cancel()
		err = retryTransient(retryCtx, store)
	default:
		err = store()
	}
	return withContextErr(ctx, err)
}

// store makes one attempt to write a value. Like a file system, it refuses a name that is a directory, or whose parent
// directories include a value. The attempt fails if a backup has been restored after lastRestore.
func (s *Storage) store(ctx context.Context, name string, value []byte, lastRestore state.Restored) error {
	data, err := s.encode(ctx, name, value)
	if err != nil {
		return fmt.Errorf("store %s: %w", name, err)
	}

	if isStorageTest(name) { // kept in memory only, once its encryption has been shown to work
		s.testValues.put(name, value)
		return nil
	}
	if s.hasChildren(name) {
		return pathError("store", name, errIsDirectory)
	}

	write := state.Op{Key: fileKey(name), Data: data}
	if deferred := s.deferUntilKey(ctx, name, value, write); deferred {
		return nil
	}

	ops := []state.Op{write, lastRestore.RequireLast()}
	if certificate, found := s.pending.writeForKey(name, value); found {
		ops = append(ops, certificate)
	}

	s.freshness.recordWrite()
	// The write is conditional: no parent of name may be a value itself.
	for _, parent := range parents(name) {
		ops = append(ops, state.Require(fileKey(parent), state.Condition{Mode: state.Absent}))
	}

	_, err = s.node.Propose(ctx, ops...)
	if resource.CodeOf(err) == resource.PreconditionFailed {
		// Catch up, so that the caller can see whether a restore is the cause.
		if err = s.node.Barrier(ctx); err == nil {
			return pathError("store", name, errNotDirectory)
		}
	}
	if err != nil {
		return fmt.Errorf("store %s: %w", name, err)
	}

	s.authorities.unlockIfCAComplete(name)
	return nil
}

var (
	errIsDirectory  = errors.New("it is a directory: there are values below it")
	errNotDirectory = errors.New("a parent of the key is not a directory")
)

// Load implements [certmagic.Storage]. Before reporting a CA file as missing, Load acquires the CA's lock, in case
// another node is creating that CA. If there is no leader, Load waits up to a minute for the lock and then fails.
func (s *Storage) Load(ctx context.Context, key string) ([]byte, error) {
	value, err := s.Read(ctx, key)
	if !errors.Is(err, fs.ErrNotExist) {
		return value, err
	}

	name, _ := cleanKey(key) // Read has validated it
	createdMeanwhile, lockErr := s.lockMissingCA(ctx, name)
	if lockErr != nil {
		return nil, lockErr
	}
	if createdMeanwhile {
		return s.Read(ctx, name)
	}
	return nil, err
}

// Read is like Load, but reports a missing CA file without taking the lock for creating that CA. It is for callers that
// do not create missing values.
func (s *Storage) Read(ctx context.Context, key string) ([]byte, error) {
	name, err := cleanKey(key)
	if err != nil {
		return nil, err
	}

	if isStorageTest(name) {
		if value, ok := s.testValues.get(name); ok {
			return value, nil
		}
		return nil, notExist("load", name)
	}

	rec, found, err := s.getFresh(ctx, name)
	if err != nil {
		return nil, fmt.Errorf("load %s: %w", name, err)
	}
	if !found {
		return nil, notExist("load", name)
	}

	value, err := s.decode(rec)
	if err != nil {
		return nil, fmt.Errorf("load %s: %w", name, err)
	}
	return value, nil
}

// getFresh is like get, but catches up with the leader where this node's copy may be outdated.
func (s *Storage) getFresh(ctx context.Context, name string) (rec state.Record, found bool, err error) {
	// For an ACME challenge, catch up before reading, because this node may hold an outdated token.
	if isChallenge(name) {
		s.freshness.catchUpIfNeeded(ctx, name)
		return s.get(name)
	}

	rec, found, err = s.get(name)
	// Soon after a local write, other nodes may be writing too. catchUpIfNeeded then catches up, and returns true.
	if err == nil && !found && s.freshness.catchUpIfNeeded(ctx, name) {
		return s.get(name)
	}
	return rec, found, err
}

// Delete implements [certmagic.Storage]. Deleting a directory deletes everything below it. The root cannot be deleted.
func (s *Storage) Delete(ctx context.Context, key string) error {
	name, err := cleanKey(key)
	if err != nil {
		return err
	}
	if isStorageTest(name) {
		s.testValues.delete(name)
		return nil
	}

	s.freshness.catchUpIfNeeded(ctx, name)
	for {
		ops, err := s.nextDeleteBatch(ctx, name)
		if err != nil {
			return fmt.Errorf("delete %s: %w", name, err)
		}
		if len(ops) == 0 {
			return nil
		}

		s.freshness.recordWrite()
		_, err = s.node.Propose(ctx, ops...)
		if resource.CodeOf(err) == resource.PreconditionFailed {
			// Another caller deleted one of the values first. Catch up, so that the next batch leaves that value out.
			err = s.node.Barrier(ctx)
		}
		if err != nil {
			return withContextErr(ctx, fmt.Errorf("delete %s: %w", name, err))
		}
	}
}

// withContextErr adds ctx.Err to err if ctx is done, because certmagic checks for ctx.Err and not for the context's
// cause.
func withContextErr(ctx context.Context, err error) error {
	if err == nil || ctx.Err() == nil || errors.Is(err, ctx.Err()) {
		return err
	}
	return fmt.Errorf("%w: %w", ctx.Err(), err)
}

// nextDeleteBatch returns the next batch of operations that delete name or the values below it. Each operation fails if
// its value is already gone.
func (s *Storage) nextDeleteBatch(ctx context.Context, name string) (ops []state.Op, err error) {
	err = s.view(func(r *state.Reader) (err error) {
		ops, err = deleteBatchIn(ctx, r, name)
		return err
	})
	return ops, err
}

// deleteBatchIn is [Storage.nextDeleteBatch] for the state that r reads.
func deleteBatchIn(ctx context.Context, r *state.Reader, name string) ([]state.Op, error) {
	present := state.Condition{Mode: state.Present}
	_, isValue, err := r.Get(fileKey(name))
	if err != nil {
		return nil, err
	}
	if isValue { // and not a directory
		return []state.Op{state.Delete(fileKey(name), present)}, nil
	}

	var ops []state.Op
	const namespace, offset = "", 0
	for rec, err := range r.ListFromOffset(ctx, state.File, namespace, name+"/", offset) {
		if err != nil {
			return nil, err
		}
		ops = append(ops, state.Delete(rec.Key, present))
		if len(ops) == deleteBatchSize {
			break
		}
	}
	return ops, nil
}

// view reads the state of this node.
func (s *Storage) view(read func(*state.Reader) error) error {
	db := s.node.DB()
	if db == nil {
		return errNotOpen()
	}
	return db.View(read)
}

func errNotOpen() error { return resource.Errorf(resource.NoLeader, "the store is not open yet") }

func (s *Storage) get(name string) (rec state.Record, found bool, err error) {
	err = s.view(func(r *state.Reader) (err error) {
		rec, found, err = r.Get(fileKey(name))
		return err
	})
	return rec, found, err
}

func notExist(op, name string) error { return pathError(op, name, fs.ErrNotExist) }

func pathError(op, name string, err error) error { return &fs.PathError{Op: op, Path: name, Err: err} }

// storageTestValues holds, in memory, the values that certmagic writes to test the storage before it orders a
// certificate. They are not replicated, because acquiring the lock for that order already proves that the cluster
// accepts writes.
type storageTestValues struct {
	mu     sync.Mutex
	values map[string][]byte
	order  []string
}

const maxTestValues = 64

func (p *storageTestValues) put(name string, value []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.values == nil {
		p.values = map[string][]byte{}
	}
	if _, ok := p.values[name]; !ok {
		p.order = append(p.order, name)
	}

	p.values[name] = append([]byte(nil), value...)
	for len(p.order) > maxTestValues {
		delete(p.values, p.order[0])
		p.order = p.order[1:]
	}
}

func (p *storageTestValues) get(name string) ([]byte, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	value, ok := p.values[name]
	return append([]byte(nil), value...), ok
}

func (p *storageTestValues) delete(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.values, name)
	p.order = slices.DeleteFunc(p.order, func(other string) bool { return other == name })
}

var (
	_ certmagic.Storage          = (*Storage)(nil)
	_ certmagic.TryLocker        = (*Storage)(nil)
	_ certmagic.LockLeaseRenewer = (*Storage)(nil)
)

const (
	// storeTimeout is how long Store keeps trying to save a certificate. If it gives up, the certificate must be
	// ordered again.
	storeTimeout = time.Minute
	// retryDelay is the delay between retryTransient's attempts. It can be short, as each attempt itself waits for a
	// leader.
	retryDelay = 200 * time.Millisecond
)

// retryTransient retries transient errors until ctx is done.
func retryTransient(ctx context.Context, try func() error) error {
	for {
		err := try()
		if !isTransient(err) {
			return err
		}
		select {
		case <-time.After(retryDelay):
		case <-ctx.Done():
			return err
		}
	}
}

// isTransient reports whether err is transient, such as a missing leader.
func isTransient(err error) bool {
	return resource.IsTemporary(err) && !errors.Is(err, raftstorage.ErrClosed)
}
