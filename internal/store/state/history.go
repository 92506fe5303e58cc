package state

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"

	bolt "go.etcd.io/bbolt"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// The history records the author and the previous content of each change made by a command with an [Origin]. A
// resource's content is copied to the history only when it is replaced or deleted, and identical contents are stored
// once, under their hash. The current content is read from the resource itself.

// History limits. The oldest transactions are trimmed when a new one is added, and their age is measured from the new
// transaction's timestamp. All nodes must trim alike, so changing these requires a new feature level.
const (
	maxHistory      = 10_000
	maxHistoryBytes = 64 << 20
	maxHistoryAge   = 90 * 24 * time.Hour
)

// historyLimits limits the number of transactions in the history and their total size. If a single transaction
// overwrites or deletes more than bytes/2 of resource data, it is recorded without that old data; see
// [Transaction.OmitsOldData].
type historyLimits struct{ count, bytes uint64 }

// Transaction is the history's record of one applied command.
type Transaction struct {
	// Index is the version that the command assigned to the changed resources.
	Index uint64
	// Time is when the command was proposed, in UTC.
	Time time.Time
	Origin
	// Changes lists the changed resources. It is empty for a backup restore, or if there is only a [CanaryEvent].
	Changes []Revision
	// OmitsOldData is true if the history omits the old data of the changed resources, because there was too much of
	// it.
	OmitsOldData bool
}

// Revision is what a transaction did to a resource.
type Revision struct {
	Key resource.Key
	// Before and After identify the old and new content.
	Before, After Content
	// VersionBefore is the resource's version before the transaction, or 0 if the resource did not exist.
	VersionBefore uint64
}

// Content is the SHA-256 of [Record.Data]. The zero value stands for a resource that does not exist.
type Content [sha256.Size]byte

// ContentOf hashes data. It returns the zero value for nil.
func ContentOf(data []byte) Content {
	if data == nil {
		return Content{}
	}
	return sha256.Sum256(data)
}

// Exists reports whether c belongs to an existing resource.
func (c Content) Exists() bool { return c != Content{} }

// recordHistory records a command's changes of user-facing resources in the history, with their old content. It records
// nothing if there are no such changes and no canary event.
func (b *batch) recordHistory(cmd *Command, p *plan) error {
	changes, oldValues := p.revisionsOf(cmd)
	transaction := Transaction{Index: p.version, Time: cmd.Time, Origin: *cmd.Origin, Changes: changes}
	if len(changes) == 0 && transaction.Canary.ID == "" {
		return nil
	}

	oldDataSize := 0
	for _, old := range oldValues {
		oldDataSize += len(old.data)
	}
	transaction.OmitsOldData = uint64(oldDataSize) > b.historyLimits.bytes/2
	if transaction.OmitsOldData {
		oldValues = nil
	}
	return b.addTransaction(&transaction, oldValues)
}

// revisionsOf returns a revision for each user-facing resource that cmd changes according to p, and the values that it
// replaces or deletes.
func (p *plan) revisionsOf(cmd *Command) (revisions []Revision, oldValues []*storedValue) {
	seen := map[resource.Key]bool{}
	for _, c := range cmd.changes {
		effect := p.effectByKey[c.key]
		if effect == nil || seen[c.key] || IsInternalKind(c.key.Kind) {
			continue
		}
		seen[c.key] = true

		old := effect.old
		if old != nil && old.expired(p.now) {
			old = nil // an expired resource counts as absent
		}
		if (old == nil && effect.new == nil) || equalStored(old, effect.new) {
			continue
		}

		revision := Revision{Key: c.key}
		if old != nil {
			revision.Before = ContentOf(old.data)
			revision.VersionBefore = old.version
			oldValues = append(oldValues, old)
		}
		if effect.new != nil {
			revision.After = ContentOf(effect.new.data)
		}
		revisions = append(revisions, revision)
	}
	return revisions, oldValues
}

// addTransaction stores a transaction with the values that it has replaced or deleted, and trims the history.
func (b *batch) addTransaction(t *Transaction, oldValues []*storedValue) error {
	history, err := b.tx.CreateBucketIfNotExists(bucketHistory)
	if err != nil {
		return err
	}
	contents, err := b.tx.CreateBucketIfNotExists(bucketContents)
	if err != nil {
		return err
	}

	for _, old := range oldValues {
		if err := b.adjustContentRefs(contents, ContentOf(old.data), old.data, +1); err != nil {
			return err
		}
	}

	value := t.encode()
	if old := history.Get(indexKey(t.Index)); old != nil {
		// The history already has a transaction at t.Index, which came from a restored backup. Replace it. Indexes can
		// collide only if the restore did not make versions jump ahead with [Command.Anew].
		if err := b.deleteTransaction(history, contents, indexKey(t.Index), old); err != nil {
			return err
		}
	}

	if err := history.Put(indexKey(t.Index), value); err != nil {
		return err
	}
	b.meta.historyCount++
	b.meta.historyBytes += uint64(len(value))
	return b.trimHistory(history, contents, t.Time)
}

// trimHistory deletes the oldest transactions while the history exceeds its count, size or age limit.
func (b *batch) trimHistory(history, contents *bolt.Bucket, now time.Time) error {
	for {
		key, value := history.Cursor().First()
		if key == nil {
			return nil
		}
		withinLimits := b.meta.historyCount <= b.historyLimits.count && b.meta.historyBytes <= b.historyLimits.bytes
		if withinLimits && now.Sub(transactionTime(value)) <= maxHistoryAge {
			return nil
		}
		if err := b.deleteTransaction(history, contents, key, value); err != nil {
			return err
		}
	}
}

// deleteTransaction deletes a stored transaction, and releases the old resource data that it refers to.
func (b *batch) deleteTransaction(history, contents *bolt.Bucket, key, value []byte) error {
	t, err := decodeTransaction(key, value)
	if err != nil {
		return err
	}

	for _, r := range t.Changes {
		if !r.Before.Exists() || t.OmitsOldData {
			continue // no content was stored for it
		}
		if err := b.adjustContentRefs(contents, r.Before, nil, -1); err != nil {
			return err
		}
	}

	b.meta.historyCount--
	b.meta.historyBytes -= uint64(len(value))
	return history.Delete(key)
}

// adjustContentRefs adds delta to the reference count of the old resource data that the contents bucket holds under the
// given hash. It deletes the entry when the count reaches zero. data is needed only if the entry does not exist yet.
func (b *batch) adjustContentRefs(contents *bolt.Bucket, content Content, data []byte, delta int) error {
	var refCount uint64
	if value := contents.Get(content[:]); value != nil {
		var err error
		if refCount, data, err = decodeContent(value); err != nil {
			return err
		}
	} else {
		b.meta.historyBytes += uint64(len(data))
	}

	refCount += uint64(delta)
	if refCount == 0 {
		b.meta.historyBytes -= uint64(len(data))
		return contents.Delete(content[:])
	}

	encoded := appendVarint(nil, contentRefCountField, refCount)
	encoded = appendString(encoded, contentDataField, data)
	return contents.Put(content[:], appendChecksum(encoded))
}

// Protobuf field numbers of a value of bucketContents.
const (
	contentRefCountField protowire.Number = 1
	contentDataField     protowire.Number = 2
)

// decodeContent decodes a value of bucketContents.
func decodeContent(value []byte) (refCount uint64, data []byte, err error) {
	body, err := cutChecksum(value)
	if err != nil {
		return 0, nil, fmt.Errorf("history: %w", err)
	}

	err = eachField(body, func(f field) (err error) {
		switch f.number {
		case contentRefCountField:
			refCount, err = f.varint()
		case contentDataField:
			data, err = f.bytes()
		default:
			return unknownFieldError("a history value", f)
		}
		return err
	})
	return refCount, data, err
}

// Protobuf field numbers of a stored [Transaction]. Index has no field, because it is the key in bucketHistory.
const (
	txTime         protowire.Number = 1
	txOrigin       protowire.Number = 2
	txRevision     protowire.Number = 3
	txOmitsOldData protowire.Number = 4
)

// Protobuf field numbers of a stored [Revision].
const (
	revisionKind      protowire.Number = 1
	revisionNamespace protowire.Number = 2
	revisionName      protowire.Number = 3
	revisionBefore    protowire.Number = 4
	revisionAfter     protowire.Number = 5
	revisionVersion   protowire.Number = 6
)

// transactionTime reads the time of a transaction, which is its first field.
func transactionTime(value []byte) time.Time {
	_, _, n := protowire.ConsumeTag(value)
	ns, _ := protowire.ConsumeVarint(value[max(n, 0):])
	return time.Unix(0, int64(ns))
}

// encode returns the transaction as a value of bucketHistory: a protobuf message with a checksum.
func (t *Transaction) encode() []byte {
	b := appendVarint(nil, txTime, uint64(t.Time.UnixNano()))
	b = appendString(b, txOrigin, t.Origin.encode())

	var nested []byte
	for _, r := range t.Changes {
		nested = appendString(nested[:0], revisionKind, r.Key.Kind)
		nested = appendString(nested, revisionNamespace, r.Key.Namespace)
		nested = appendString(nested, revisionName, r.Key.Name)
		if r.Before.Exists() {
			nested = appendString(nested, revisionBefore, r.Before[:])
		}
		if r.After.Exists() {
			nested = appendString(nested, revisionAfter, r.After[:])
		}
		nested = appendVarint(nested, revisionVersion, r.VersionBefore)
		b = appendString(b, txRevision, nested)
	}

	if t.OmitsOldData {
		b = appendVarint(b, txOmitsOldData, 1)
	}
	return appendChecksum(b)
}

// decodeTransaction decodes an entry of bucketHistory, whose key is the transaction's index.
func decodeTransaction(key, value []byte) (*Transaction, error) {
	body, err := cutChecksum(value)
	if err != nil || len(key) != 8 {
		return nil, fmt.Errorf("history: %w", errMalformed)
	}

	t := &Transaction{Index: binary.BigEndian.Uint64(key)}
	err = eachField(body, func(f field) (err error) {
		switch f.number {
		case txTime:
			ns, err := f.varint()
			t.Time = time.Unix(0, int64(ns)).UTC()
			return err
		case txOrigin:
			o, err := decodeOrigin(f.data)
			t.Origin = *o
			return err
		case txRevision:
			r, err := decodeRevision(f.data)
			t.Changes = append(t.Changes, r)
			return err
		case txOmitsOldData:
			t.OmitsOldData = f.value != 0
			return nil
		}
		return unknownFieldError("a history transaction", f)
	})
	return t, err
}

// decodeRevision decodes one element of [Transaction.Changes].
func decodeRevision(msg []byte) (r Revision, err error) {
	err = eachField(msg, func(f field) (err error) {
		switch f.number {
		case revisionKind:
			r.Key.Kind, err = f.string()
		case revisionNamespace:
			r.Key.Namespace, err = f.string()
		case revisionName:
			r.Key.Name, err = f.string()
		case revisionBefore:
			copy(r.Before[:], f.data)
		case revisionAfter:
			copy(r.After[:], f.data)
		case revisionVersion:
			r.VersionBefore, err = f.varint()
		default:
			return unknownFieldError("a history change", f)
		}
		return err
	})
	return r, err
}
