package state

import (
	"encoding/binary"
	"errors"
	"fmt"

	bolt "go.etcd.io/bbolt"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// dedupeWindow is the number of recent command IDs that are kept for deduplication. The limit is a count rather than a
// duration, so that all nodes evict the same IDs.
const dedupeWindow = 65_536

// ErrForgotten is wrapped by the error for a retry that is too old to deduplicate. The retry is rejected, but an
// earlier attempt of the command may have been applied.
var ErrForgotten = errors.New("the outcome of the command is no longer known")

// checkNotForgotten returns an error if cmd is too old to be deduplicated. An earlier attempt of cmd may have been
// applied at any index after cmd.Since. Once a command ID from that range has been evicted, a duplicate can no longer
// be ruled out. The result is the same on every node.
func (m *meta) checkNotForgotten(cmd *Command) error {
	if cmd.ID == [16]byte{} || cmd.Since >= m.lastEvicted {
		return nil
	}
	return &resource.Error{
		Code: resource.OutcomeUnknown, Err: ErrForgotten,
		Message: fmt.Sprintf(
			"it is not known whether the change was made: it was first proposed at log index %d, and outcomes up to index %d are no longer kept",
			cmd.Since,
			m.lastEvicted,
		),
	}
}

// These are the flags of an operation's result. For deduplication, each command ID is stored with its log index and
// with the flags and version of each operation. Failed commands are not stored: they changed nothing, so a retry can
// run normally.
const (
	flagCreated = 1
	flagChanged = 2
)

// intendedWrite is the record that an operation asks to store. It is used to reconstruct the result of an already
// applied command if the resource has changed since.
type intendedWrite struct {
	Record
	isIncrement bool // the operation is an increment, so Data is not the resulting value
}

// Outcome returns the outcome of a command that this node has applied, as [DB.Apply] would for a duplicate. known is
// false if the command was rejected or is outside the deduplication window.
func (db *DB) Outcome(cmd *Command) (outcome Outcome, known bool, err error) {
	intended := make([]intendedWrite, len(cmd.Ops))
	for i, op := range cmd.Ops {
		intended[i] = intendedWrite{
			Key:         op.Key,
			Data:        op.Data,
			CreatedAt:   cmd.Time,
			UpdatedAt:   cmd.Time,
			isIncrement: op.Increment != nil,
		}
	}

	err = db.View(func(r *Reader) error {
		o, err := rememberedOutcome(r.tx, cmd.ID, intended)
		if o != nil {
			outcome = *o
			known = true
		}
		return err
	})
	return outcome, known, err
}

// intendedWrites returns the record that each operation asks to store. c must have been decoded from a log entry.
func (c *Command) intendedWrites() (all []intendedWrite) {
	for _, ch := range c.changes {
		if !ch.typ.isClusterWide() {
			all = append(all, intendedWrite{
				Key: ch.key, Data: ch.data, CreatedAt: c.Time, UpdatedAt: c.Time, Fingerprint: ch.fingerprint,
				isIncrement: ch.increment != nil,
			})
		}
	}
	return all
}

// rememberedOutcome returns the outcome of the command with the given ID if it was already applied, or else nil. The
// outcome holds the records as that command wrote them; those that have since changed are reconstructed from intended.
// Returning current versions instead would let the caller use them in a conditional write, and overwrite a change that
// it has never seen.
func rememberedOutcome(tx *bolt.Tx, id [16]byte, intended []intendedWrite) (*Outcome, error) {
	if id == [16]byte{} { // a command without an ID is never deduplicated
		return nil, nil
	}
	value := tx.Bucket(bucketIDs).Get(id[:])
	if value == nil {
		return nil, nil
	}

	// The value is the log index, followed by the flags and version of each operation, all as varints.
	index, n := binary.Uvarint(value)
	if n <= 0 {
		return nil, fmt.Errorf("remembered command: %w", errMalformed)
	}
	outcome := &Outcome{Index: index}
	value = value[n:]

	for _, write := range intended {
		flags, flagsSize := binary.Uvarint(value)
		version, versionSize := binary.Uvarint(value[max(flagsSize, 0):])
		if flagsSize <= 0 || versionSize <= 0 {
			return idConflict(index), nil // the stored command had fewer operations
		}
		value = value[flagsSize+versionSize:]

		if err := checkKey(write.Key); err != nil {
			return idConflict(index), nil // the stored command cannot have had an invalid key
		}

		result := OpResult{Created: flags&flagCreated != 0, Changed: flags&flagChanged != 0, Version: version}
		record, known, err := write.writtenRecord(tx, version, result.Created)
		if err != nil {
			return nil, err
		}
		if !known {
			return &Outcome{Index: index, Err: resource.Errorf(resource.OutcomeUnknown,
				"%s was incremented, but has changed since: the resulting value is unknown", write.Key)}, nil
		}
		result.Record = record
		outcome.Results = append(outcome.Results, result)
	}

	if len(value) > 0 {
		return idConflict(index), nil // the stored command had more operations
	}
	return outcome, nil
}

// writtenRecord returns the record as an applied operation left it at version. created says whether that operation
// created the resource. known is false for an increment whose result has changed since.
func (w intendedWrite) writtenRecord(tx *bolt.Tx, version uint64, created bool) (_ Record, known bool, _ error) {
	current, err := getStored(tx, w.Key)
	switch {
	case err != nil:
		return Record{}, false, err
	case current != nil && current.version == version: // unchanged since the command
		return current.record(w.Key), true, nil
	case w.isIncrement:
		return Record{}, false, nil
	case w.Data == nil: // the operation stored nothing
		return Record{Key: w.Key}, true, nil
	}

	// The operation was a put, whose record has been overwritten or deleted since.
	record := w.Record
	record.Version = version
	if current != nil && !created {
		record.CreatedAt = current.record(w.Key).CreatedAt
	}
	return record, true, nil
}

// idConflict returns the outcome of a command that reuses another command's ID.
func idConflict(index uint64) *Outcome {
	return &Outcome{
		Index: index, Err: resource.Errorf(resource.Conflict, "another command had the same id, at index %d", index),
	}
}

// rememberOutcome stores a command's outcome under its ID, so that a retry is recognized as a duplicate. It evicts the
// oldest IDs once there are more than b.dedupeWindow.
func (b *batch) rememberOutcome(id [16]byte, outcome *Outcome) error {
	if id == [16]byte{} {
		return nil
	}

	value := binary.AppendUvarint(nil, outcome.Index)
	for _, r := range outcome.Results {
		var flags uint64
		if r.Created {
			flags |= flagCreated
		}
		if r.Changed {
			flags |= flagChanged
		}
		value = binary.AppendUvarint(value, flags)
		value = binary.AppendUvarint(value, r.Version)
	}

	ids := b.tx.Bucket(bucketIDs)
	order := b.tx.Bucket(bucketIDOrder)
	if err := ids.Put(id[:], value); err != nil {
		return err
	}
	if err := order.Put(indexKey(outcome.Index), id[:]); err != nil {
		return err
	}

	b.meta.commandIDCount++
	return b.evictOldIDs(ids, order)
}

// evictOldIDs deletes the oldest command IDs from the buckets ids and order, until at most b.dedupeWindow are left.
func (b *batch) evictOldIDs(ids, order *bolt.Bucket) error {
	for b.meta.commandIDCount > uint64(b.dedupeWindow) {
		oldestIndexKey, oldestID := order.Cursor().First()
		if oldestIndexKey == nil {
			return fmt.Errorf("order of command ids: %w", errMalformed)
		}
		if err := ids.Delete(oldestID); err != nil {
			return err
		}
		if err := order.Delete(oldestIndexKey); err != nil {
			return err
		}
		b.meta.commandIDCount--
		b.meta.lastEvicted = max(b.meta.lastEvicted, binary.BigEndian.Uint64(oldestIndexKey))
	}
	return nil
}

// indexOfOutcome decodes the log index of a stored outcome. It returns false if the value is malformed.
func indexOfOutcome(value []byte) (uint64, bool) {
	index, n := binary.Uvarint(value)
	return index, n > 0
}
