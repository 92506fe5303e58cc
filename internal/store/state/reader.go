package state

import (
	"bytes"
	"context"
	"iter"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Reader reads one consistent state. It is valid only inside the function given to [DB.View].
type Reader struct {
	tx  *bolt.Tx
	now time.Time // resources expired by this time are hidden
}

// View calls fn with a consistent, read-only view of the current state. It returns fn's error, or [ErrClosed]. fn runs
// in a read transaction, so it must be short: it must never wait for the network, a script, another view or a write.
func (db *DB) View(fn func(*Reader) error) error {
	h, err := db.acquireHandle()
	if err != nil {
		return err
	}
	defer db.releaseHandle(h)
	//nolint:forbidigo // reads do not affect replicated state
	return h.bolt.View(func(tx *bolt.Tx) error { return fn(&Reader{tx: tx, now: time.Now()}) })
}

// Get opens a view and calls [Reader.Get].
func (db *DB) Get(key resource.Key) (rec Record, found bool, err error) {
	err = db.View(func(r *Reader) (err error) {
		rec, found, err = r.Get(key)
		return err
	})
	return rec, found, err
}

// Load reads and decodes a resource from a [DB] or a [Reader], and also returns its record. If the resource does not
// exist, obj is nil.
func Load[T resource.Object](from getter, key resource.Key) (obj T, rec Record, err error) {
	rec, found, err := from.Get(key)
	if err != nil || !found {
		return obj, rec, err
	}
	decoded, err := rec.Object()
	obj, _ = decoded.(T)
	return obj, rec, err
}

type getter interface {
	Get(resource.Key) (Record, bool, error)
}

// ViewWithChanges calls fn with the current state and the changes since s was last read. If resync is true, changes
// were missed; see [Subscription.Next]. The view ends at exactly the same log index as the changes. A separate call of
// [DB.View] could see changes that s has not received yet.
func (db *DB) ViewWithChanges(s *Subscription, fn func(r *Reader, changes []Change, resync bool) error) error {
	// Holding applyMu keeps the state unchanged between opening the view and polling s.
	db.applyMu.Lock()
	h, err := db.acquireHandle()
	if err != nil {
		db.applyMu.Unlock()
		return err
	}
	defer db.releaseHandle(h)

	tx, err := h.bolt.Begin(false) // read-only
	if err != nil {
		db.applyMu.Unlock()
		return err
	}
	defer tx.Rollback() //nolint:errcheck // it fails only if the transaction has ended

	changes, resync, err := s.Poll()
	db.applyMu.Unlock()
	if err != nil {
		return err
	}
	return fn(&Reader{tx, time.Now()}, changes, resync) //nolint:forbidigo // reads do not affect replicated state
}

// Index returns the index of the last log entry applied to this view.
func (r *Reader) Index() uint64 {
	m, err := readMeta(r.tx)
	if err != nil {
		return 0 // the metadata is corrupt; a subscriber that starts at 0 rereads everything
	}
	return m.index
}

// WithExpired returns a reader of the same state that also shows expired resources which have not been deleted yet.
func (r *Reader) WithExpired() *Reader { return &Reader{tx: r.tx} } // nothing has expired by the zero time

// Get reads one resource and reports whether it exists. The record stays valid after the view ends.
func (r *Reader) Get(key resource.Key) (Record, bool, error) {
	bucket := r.tx.Bucket(bucketResources).Bucket([]byte(key.Kind))
	if bucket == nil {
		return Record{}, false, nil
	}

	value := bucket.Get(itemKey(key))
	if value == nil {
		return Record{}, false, nil
	}

	s, err := decodeStored(value, withoutLinks)
	if err != nil {
		return Record{}, false, damagedError(key, err)
	}
	if s.expired(r.now) {
		return Record{}, false, nil
	}
	return s.record(key), true, nil
}

// ClaimOwner returns the resource of a kind and namespace that holds the unique value token ([resource.Claim.Token]),
// or false if there is none. The record stays valid after the view ends.
func (r *Reader) ClaimOwner(kind, namespace, token string) (Record, bool, error) {
	key := resource.Key{Kind: kind, Namespace: namespace}
	name := r.tx.Bucket(bucketClaims).Get(claimKey(key, token))
	if name == nil {
		return Record{}, false, nil
	}
	key.Name = string(name)
	return r.Get(key)
}

// List reads the resources of a kind and namespace, ordered by namespace and name. An empty namespace selects all
// namespaces. The records stay valid after the view ends. Iteration stops after an error.
func (r *Reader) List(kind, namespace string) iter.Seq2[Record, error] {
	return r.Filter(kind, namespace, nil)
}

// Filter is like List, but skips the resources for which the predicate returns false. The predicate receives the
// undecoded database value, which includes the resource's JSON. Searching those bytes is much faster than decoding
// them.
func (r *Reader) Filter(kind, namespace string, mayMatch func(stored []byte) bool) iter.Seq2[Record, error] {
	var prefix []byte
	if namespace != "" {
		prefix = joinKey(namespace, "")
	}
	return r.list(context.Background(), kind, prefix, prefix, 0, mayMatch)
}

// ListFromOffset is like List for names that begin with prefix, and skips the first offset of them. For the documents
// of a collection, prefix is [resource.DocumentNamePrefix]. Skipping takes linear time, and stops with ctx's error if
// ctx is done.
func (r *Reader) ListFromOffset(
	ctx context.Context, kind, namespace, prefix string, offset int,
) iter.Seq2[Record, error] {
	keyPrefix := joinKey(namespace, prefix)
	return r.list(ctx, kind, keyPrefix, keyPrefix, offset, nil)
}

// ListAfter is like ListFromOffset, but starts after name, which need not exist. Paging this way misses nothing when
// other resources are added or deleted between pages.
func (r *Reader) ListAfter(ctx context.Context, kind, namespace, prefix, name string) iter.Seq2[Record, error] {
	// Appending a zero byte gives the first possible key after name. That may come before all names with the prefix.
	startKey := joinKey(namespace, max(prefix, name+"\x00"))
	return r.list(ctx, kind, joinKey(namespace, prefix), startKey, 0, nil)
}

// keysPerContextCheck is how many keys are skipped between context checks.
const keysPerContextCheck = 4096

// Count returns the number of resources of a kind and namespace whose names begin with prefix. Unlike ListFromOffset,
// it includes expired resources that have not been deleted yet.
func (r *Reader) Count(kind, namespace, prefix string) int {
	bucket := r.tx.Bucket(bucketResources).Bucket([]byte(kind))
	if bucket == nil {
		return 0
	}

	n := 0
	keyPrefix := joinKey(namespace, prefix)
	cursor := bucket.Cursor()
	for k, _ := cursor.Seek(keyPrefix); k != nil && bytes.HasPrefix(k, keyPrefix); k, _ = cursor.Next() {
		n++
	}
	return n
}

// list iterates over the unexpired resources whose database keys begin with prefix. It seeks to startKey, and then
// skips offset resources. mayMatch, unless it is nil, filters the undecoded values, as in [Reader.Filter].
func (r *Reader) list(
	ctx context.Context, kind string, prefix, startKey []byte, offset int, mayMatch func([]byte) bool,
) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		bucket := r.tx.Bucket(bucketResources).Bucket([]byte(kind))
		if bucket == nil {
			return
		}

		// If any resource has expired, even skipped values must be decoded, because expired ones do not count toward
		// offset. Finding one expired resource is enough to know that.
		const limit = 1
		someExpired, err := listExpired(r.tx, r.now, limit)
		if err != nil {
			yield(Record{}, err)
			return
		}

		cursor := bucket.Cursor()
		remainingToSkip := offset
		for k, v := cursor.Seek(startKey); k != nil && bytes.HasPrefix(k, prefix); k, v = cursor.Next() {
			if mayMatch != nil && !mayMatch(v) {
				continue
			}
			if remainingToSkip > 0 {
				if (remainingToSkip-1)%keysPerContextCheck == 0 && ctx.Err() != nil {
					yield(Record{}, context.Cause(ctx))
					return
				}
				if len(someExpired) == 0 { // nothing has expired, so skip without decoding
					remainingToSkip--
					continue
				}
			}

			key, ok := splitItemKey(kind, k)
			if !ok {
				yield(Record{}, damagedError(resource.Key{Kind: kind}, errMalformed))
				return
			}
			stored, err := decodeStored(v, withoutLinks)
			if err != nil {
				yield(Record{}, damagedError(key, err))
				return
			}

			if stored.expired(r.now) {
				continue
			}
			if remainingToSkip > 0 {
				remainingToSkip--
				continue
			}
			if !yield(stored.record(key), nil) {
				return
			}
		}
	}
}

// DirectChildren treats resource names as slash-separated paths, and lists the direct children of the directory prefix.
// It yields each name that begins with prefix, cut at the first slash after prefix. A name appears twice if it is both
// a resource and a directory. The contents of subdirectories are not read. Iteration stops with ctx's error if ctx is
// done.
func (r *Reader) DirectChildren(ctx context.Context, kind, namespace, prefix string) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		bucket := r.tx.Bucket(bucketResources).Bucket([]byte(kind))
		if bucket == nil {
			return
		}

		keyPrefix := joinKey(namespace, prefix)
		cursor := bucket.Cursor()
		for k, _ := cursor.Seek(keyPrefix); k != nil && bytes.HasPrefix(k, keyPrefix); {
			if ctx.Err() != nil {
				yield("", context.Cause(ctx))
				return
			}

			key, ok := splitItemKey(kind, k)
			if !ok {
				yield("", damagedError(resource.Key{Kind: kind}, errMalformed))
				return
			}

			slash := bytes.IndexByte(k[len(keyPrefix):], '/')
			if slash < 0 { // a resource, not a directory
				if !yield(key.Name, nil) {
					return
				}
				k, _ = cursor.Next()
				continue
			}

			end := len(keyPrefix) + slash
			if !yield(prefix+string(k[len(keyPrefix):end]), nil) {
				return
			}
			// Skip the subdirectory's contents: '/'+1 sorts after all of them.
			k, _ = cursor.Seek(append(bytes.Clone(k[:end]), '/'+1))
		}
	}
}
