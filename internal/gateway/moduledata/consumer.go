package moduledata

import (
	"context"
	"encoding/hex"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// keyOwner is the consumer of a key, with what decides whether the key is accepted.
type keyOwner struct {
	identity.Consumer

	suspended bool
	expiresAt resource.Time // of the key
	useID     uint64        // the key's [traffic.KeyID]
	usedAt    *atomic.Int64 // the Unix time of the last use that was recorded
}

// ErrSuspended is the reason why the keys of a suspended consumer are rejected.
var ErrSuspended = errors.New("the consumer is suspended")

// RejectedKeyError is the rejection of a key whose owner is known.
type RejectedKeyError struct {
	Owner *identity.Consumer
	Err   error
}

func (e *RejectedKeyError) Error() string { return e.Err.Error() }

// Unwrap returns the reason.
func (e *RejectedKeyError) Unwrap() error { return e.Err }

// Consumer returns the consumer that the text of an API key belongs to, and records the key's use. If the key is
// unknown, expired or suspended, the error has the code unauthorized. The result reflects every change that this node
// has applied before the call.
func (d *Data) Consumer(ctx context.Context, namespace, text string) (*identity.Consumer, error) {
	id := keyID{namespace: namespace, hash: resource.HashKey(text)}
	db, err := d.consumers.openDB(ctx, d)
	if err != nil {
		return nil, err
	}

	owner, err := d.consumers.find(db, id)
	// The cache has only stored keys. If the request is served by a candidate (a change under test) that changes this
	// key or its consumer, both are read again with the candidate's changes.
	if view := overlay.ViewOf(ctx); view != nil && noteCandidateUse(view, id, owner) && view.SeesChanges() {
		owner, err = readConsumer(db, view, id)
	}
	if err != nil {
		return nil, err
	}

	if resource.IsUnexpandedReference(text) { // the store has only its hash, so this is the first chance to tell
		reason := resource.Errorf(resource.Unauthorized, "the key %s %s", owner.Key, resource.UnexpandedProblem)
		return nil, &RejectedKeyError{Owner: &owner.Consumer, Err: reason}
	}

	now := clock.Now()
	if reason := owner.rejectionAt(now); reason != nil {
		return nil, &RejectedKeyError{Owner: &owner.Consumer, Err: reason}
	}

	// A key's use is recorded at most once a second. The load spares most requests a write to shared memory.
	if second := now.Unix(); owner.usedAt.Load() != second && owner.usedAt.Swap(second) != second {
		d.Traffic.RecordKeyUse(owner.useID, second)
	}
	return &owner.Consumer, nil
}

// rejectionAt returns why the key is not accepted at a time, or nil if it is.
func (c *keyOwner) rejectionAt(now time.Time) error {
	switch {
	case c.expiresAt.HasPassed(now):
		return resource.Errorf(resource.Unauthorized, "the key %s has expired", c.Key)
	case c.suspended:
		message := "consumer " + c.Name + " is suspended"
		return &resource.Error{Code: resource.Unauthorized, Message: message, Err: ErrSuspended}
	}
	return nil
}

// keyID identifies an API key in the cache. The hash need not be compared in constant time: finding a text whose hash
// begins like that of a key brings an attacker no closer to the key.
type keyID struct {
	namespace string
	hash      [32]byte
}

// noteCandidateUse records in the view that the request depends on a key and its consumer, and reports whether the
// candidate changes either. storedOwner is nil if the store lacks the key.
func noteCandidateUse(view *overlay.View, id keyID, storedOwner *keyOwner) bool {
	var keys []resource.Key
	if key, ok := view.APIKeyByHash(id.namespace, hex.EncodeToString(id.hash[:])); ok {
		keys = append(keys, key)
	}
	if storedOwner != nil {
		keys = append(keys,
			resource.Key{Kind: "key", Namespace: id.namespace, Name: storedOwner.Key},
			resource.Key{Kind: "consumer", Namespace: id.namespace, Name: storedOwner.Name},
		)
	}
	return view.RecordUse(keys...)
}

// readKey returns the API key with a hash, or nil. view may be nil, and otherwise adds the changes of a candidate.
func readKey(r *state.Reader, view *overlay.View, id keyID) (*resource.APIKey, error) {
	hash := hex.EncodeToString(id.hash[:])
	rec, found, err := readKeyRecord(r, view, id.namespace, hash)
	if !found || err != nil {
		return nil, err
	}

	key, err := decode[*resource.APIKey](rec)
	if err != nil || key.Hash != hash { // the candidate gives the key another value
		return nil, err
	}
	return key, nil
}

// readKeyRecord finds the key that has a hash in the candidate, or else in the store, and returns its record as view
// sees it. view may be nil.
func readKeyRecord(r *state.Reader, view *overlay.View, namespace, hash string) (state.Record, bool, error) {
	stored, found, err := r.ClaimOwner("key", namespace, hash)
	if view == nil || err != nil {
		return stored, found, err
	}

	if key, inCandidate := view.APIKeyByHash(namespace, hash); inCandidate {
		return view.Get(r, key)
	}
	if !found {
		return state.Record{}, false, nil
	}
	return view.Get(r, stored.Key) // the candidate may change or delete it
}

// readConsumer reads a key and its consumer. If either is missing, the error has the code unauthorized. view is as for
// readKey.
func readConsumer(db *state.DB, view *overlay.View, id keyID) (*keyOwner, error) {
	var key *resource.APIKey
	var consumerRecord state.Record
	err := db.View(func(r *state.Reader) (err error) {
		key, consumerRecord, err = readKeyAndConsumer(r, view, id)
		return err
	})
	if err != nil {
		return nil, err
	}

	consumer, err := decode[*resource.Consumer](consumerRecord)
	if err != nil {
		return nil, err
	}
	return &keyOwner{
		Key:       key.Name,
		Name:      consumer.Name,
		Plan:      consumer.Plan,
		Tags:      consumer.Tags,
		JSON:      consumerRecord.Data,
		suspended: consumer.Suspended,
		expiresAt: key.ExpiresAt,
		useID:     traffic.KeyID(id.namespace, key.Hash),
		usedAt:    new(atomic.Int64),
	}, nil
}

// readKeyAndConsumer is the part of [readConsumer] that needs a transaction.
func readKeyAndConsumer(r *state.Reader, view *overlay.View, id keyID) (*resource.APIKey, state.Record, error) {
	key, err := readKey(r, view, id)
	if err != nil {
		return nil, state.Record{}, err
	}

	if key != nil {
		consumer, found, err := view.Get(r, resource.MustKind("consumer").KeyOf(key.Namespace, key.Consumer))
		if found || err != nil {
			return key, consumer, err
		}
	}
	err = resource.Errorf(resource.Unauthorized, "the key is unknown in the namespace %s", id.namespace)
	return nil, state.Record{}, err
}

// maxCacheBytes returns the size limit of a consumerCache: a 32nd of the node's limit, up to 64 MiB.
func maxCacheBytes() int {
	const most = 64 << 20
	if limit := memory.Process.Limit(); limit > 0 {
		return int(min(limit/32, most))
	}
	return most
}

// size estimates the memory that a cache entry takes, in bytes.
func (c *keyOwner) size() int { return 512 + len(c.JSON) }

// consumerCache holds the consumers whose keys have been used. It is emptied when any key or consumer changes, because
// reading one again takes only microseconds. The zero value is ready to use.
type consumerCache struct {
	mu         sync.Mutex
	db         *state.DB
	changes    *state.Subscription
	byKey      map[keyID]*keyOwner
	size       int
	generation int // how often the cache has been emptied
}

// openDB returns the store's database. The first call opens it, and subscribes to its changes.
func (c *consumerCache) openDB(ctx context.Context, d *Data) (*state.DB, error) {
	c.mu.Lock()
	db := c.db
	c.mu.Unlock()
	if db != nil {
		return db, nil
	}

	w, err := d.writer(ctx)
	if err != nil {
		return nil, err
	}
	db = w.Store.DB()
	if db == nil {
		return nil, resource.Errorf(resource.NoLeader, "the store is not open yet")
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.db == nil {
		c.db = db
		c.changes = db.Subscribe(db.AppliedIndex())
		c.byKey = map[keyID]*keyOwner{}
	}
	return c.db, nil
}

// find returns the consumer of a stored key, from the cache if possible.
func (c *consumerCache) find(db *state.DB, id keyID) (*keyOwner, error) {
	owner, generation, err := c.refreshAndGet(id)
	if owner != nil || err != nil {
		return owner, err
	}

	owner, err = readConsumer(db, nil, id) // nil: without a candidate's changes
	if err == nil {
		c.add(id, owner, generation)
	}
	return owner, err
}

// refreshAndGet returns a cached consumer or nil, and the cache's generation. It first empties the cache if that is
// outdated.
func (c *consumerCache) refreshAndGet(id keyID) (*keyOwner, int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	changes, resync, err := c.changes.Poll()
	if err != nil {
		return nil, 0, err
	}

	if resync || changesKeyOrConsumer(changes) { // resync: changes were missed
		clear(c.byKey)
		c.size = 0
		c.generation++
	}
	return c.byKey[id], c.generation, nil
}

// changesKeyOrConsumer reports whether any of the changes concerns an API key or a consumer.
func changesKeyOrConsumer(changes []state.Change) bool {
	for _, c := range changes {
		for _, key := range c.Keys {
			if key.Kind == "key" || key.Kind == "consumer" {
				return true
			}
		}
	}
	return false
}

// add caches a consumer, unless the cache has been emptied since refreshAndGet returned generation. It evicts others
// to make room.
func (c *consumerCache) add(id keyID, owner *keyOwner, generation int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.generation != generation || c.byKey[id] != nil {
		return
	}

	limit := maxCacheBytes()
	for other, evicted := range c.byKey {
		if c.size+owner.size() <= limit {
			break
		}
		delete(c.byKey, other) // map iteration makes this a random entry
		c.size -= evicted.size()
	}

	c.byKey[id] = owner
	c.size += owner.size()
}
