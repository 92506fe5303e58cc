package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Entry is one entry of the replicated log.
type Entry struct {
	Index, Term uint64
	// Data is the command, as produced by [Command.Encode] and [SplitIntoEntries].
	Data []byte
	// NoOp marks an entry that only advances the applied index. Its Data is ignored.
	NoOp bool
}

// OpResult is the result of one operation.
type OpResult struct {
	// Created is true if the resource did not exist before.
	Created bool
	// Changed is false if the resource was stored with the same data already.
	Changed bool
	// Version is the resource's version after the operation. For a deletion, it is the version that the command assigns
	// to its changes; see [DB.VersionOfEntry].
	Version uint64
	// Record is the resource as it is now. For deletions only its Key is set.
	Record
}

// Outcome is the result of applying one log entry.
type Outcome struct {
	// Index is the log index at which the command was applied.
	Index uint64
	// Results has one item per operation; nil when Err is set.
	Results []OpResult
	// Err is a *[resource.Error] if the command was rejected. In that case nothing was applied, and every node gets the
	// same error. A *[HaltError], a *[StorageError] or [ErrClosed] means that this node could not process the entry,
	// though other nodes may have.
	Err error
}

// Apply applies entries in order and returns one outcome for each. It never panics. The entries share one
// transaction, except that a backup restore runs on its own. Entries that were already applied are skipped with an
// empty outcome.
//
// An entry that this version does not understand fails with a *[HaltError], as do all later entries, in this and
// every later call. If state.db cannot be written, the unapplied entries fail with a *[StorageError] and can be
// retried.
func (db *DB) Apply(entries []Entry) []Outcome {
	db.applyMu.Lock()
	defer db.applyMu.Unlock()

	outcomes := make([]Outcome, len(entries))
	for i, e := range entries {
		outcomes[i].Index = e.Index
	}

	switch {
	case db.isClosed():
		return failAll(outcomes, ErrClosed)
	case db.HaltErr() != nil:
		return failAll(outcomes, db.HaltErr())
	}
	if err := db.markDirty(); err != nil { // a crash from now on may leave state.db incomplete
		return failAll(outcomes, &StorageError{err})
	}

	for start := 0; start < len(entries); {
		end := start + db.batchLen(entries[start:])
		if end == start { // the next entry restores a backup, which replaces the database file
			if err := db.applyRestore(entries[start], &outcomes[start]); err != nil {
				return db.failRest(outcomes, start, err)
			}
			start++
			continue
		}

		if err := db.applyIsolatingPanics(entries[start:end], outcomes[start:end]); err != nil {
			// The outcomes of the batch are already set, so only the later entries are left to fail.
			return db.failRest(outcomes, end, err)
		}
		start = end
	}
	return outcomes
}

// batchLen returns how many leading entries can share one transaction. The batch ends before the first entry that
// restores a backup.
func (db *DB) batchLen(entries []Entry) int {
	applied := db.currentMeta().index
	i := slices.IndexFunc(entries, func(e Entry) bool { return !e.NoOp && e.Index > applied && isRestoreEntry(e.Data) })
	if i < 0 {
		return len(entries)
	}
	return i
}

// failRest sets err on outcomes[from:], and halts the DB if err is a *HaltError.
func (db *DB) failRest(outcomes []Outcome, from int, err error) []Outcome {
	if halted, ok := errors.AsType[*HaltError](err); ok {
		db.halt(halted)
	}
	failAll(outcomes[from:], err)
	return outcomes
}

// applyIsolatingPanics applies entries in one transaction, or one by one if that panics. An entry that panics halts the
// DB. It returns the last outcome's error if that is a *HaltError or a *StorageError.
func (db *DB) applyIsolatingPanics(entries []Entry, outcomes []Outcome) error {
	if db.applyBatch(entries, outcomes) == nil {
		return fatalError(outcomes)
	}

	// The batch panicked and nothing was applied. Retry one entry at a time, so that all entries before the one that
	// panics are still applied.
	for i := range entries {
		outcomes[i] = Outcome{Index: entries[i].Index}
		if err := db.applyBatch(entries[i:i+1], outcomes[i:i+1]); err != nil {
			db.halt(&HaltError{Index: entries[i].Index, Reason: err.Error()})
			outcomes[i].Err = db.HaltErr()
		}
		if err := fatalError(outcomes[:i+1]); err != nil {
			failAll(outcomes[i:], err)
			return err
		}
	}
	return nil
}

// fatalError returns the last outcome's error if it prevents further entries from being applied.
func fatalError(outcomes []Outcome) error {
	err := outcomes[len(outcomes)-1].Err
	_, isStorageError := errors.AsType[*StorageError](err)
	_, isHaltError := errors.AsType[*HaltError](err)
	if isStorageError || isHaltError {
		return err
	}
	return nil
}

func failAll(outcomes []Outcome, err error) []Outcome {
	for i := range outcomes {
		outcomes[i].Results = nil
		outcomes[i].Err = err
	}
	return outcomes
}

// batch is the write transaction of an Apply call.
type batch struct {
	tx            *bolt.Tx
	dedupeWindow  int // number of command IDs kept for deduplication
	historyLimits historyLimits
	meta          meta
	rewind        *rewindLog
	changes       []Change
	hashes        []hashAt // state hash after each change
}

// applyBatch applies entries in one transaction, and fills in their outcomes, including any errors. It returns an error
// only after a panic, in which case nothing was applied.
func (db *DB) applyBatch(entries []Entry, outcomes []Outcome) (panicked error) {
	defer func() {
		if r := recover(); r != nil {
			panicked = fmt.Errorf("applying a change panicked: %v\n%s", r, debug.Stack())
		}
	}()

	b := &batch{
		meta:          db.currentMeta(),
		dedupeWindow:  db.dedupeWindow,
		historyLimits: db.historyLimits,
		rewind:        &db.rewind,
	}
	var halted *HaltError
	err := db.handle.bolt.Update(func(tx *bolt.Tx) (err error) {
		b.tx = tx
		if halted, err = b.applyEntries(entries, outcomes); err != nil {
			return err
		}
		return b.meta.write(tx)
	})
	if err != nil {
		failAll(outcomes, &StorageError{err})
		return nil
	}

	db.publishCommit(b.meta, b.changes, b.hashes)
	if halted != nil {
		db.halt(halted)
	}
	return nil
}

// applyEntries applies the entries that are not applied yet, and fills in their outcomes. It stops at one that is not
// understood, and returns the reason as halted; the entries before that one can be committed. err comes from the
// database.
func (b *batch) applyEntries(entries []Entry, outcomes []Outcome) (halted *HaltError, err error) {
	for i, e := range entries {
		if e.Index <= b.meta.index {
			continue
		}

		err := b.applyEntry(e, &outcomes[i])
		if halted, ok := errors.AsType[*HaltError](err); ok {
			failAll(outcomes[i:], halted)
			return halted, nil
		}
		if err != nil {
			return nil, err
		}
		b.meta.index = e.Index
		b.meta.term = e.Term
	}
	return nil, nil
}

// applyEntry applies one entry. It returns a *HaltError if the entry is not understood; other errors come from the
// database.
func (b *batch) applyEntry(e Entry, outcome *Outcome) error {
	if e.NoOp {
		return nil
	}
	envelope, err := decodeEnvelope(e.Data)
	if err != nil {
		return &HaltError{Index: e.Index, Reason: err.Error()}
	}

	// A large command arrives as several entries with a chunk each, followed by an entry that asks to join them.
	if envelope.chunk != nil {
		return b.putChunk(e.Index, envelope.chunk)
	}

	if err := b.dropAbandonedChunks(e.Index); err != nil {
		return err
	}

	if envelope.chunkedCommand != nil {
		data, rejection, err := b.assembleChunks(envelope.chunkedCommand)
		if err != nil {
			return err
		}
		if rejection != nil {
			outcome.Err = rejection
			return nil
		}
		if envelope, err = decodeEnvelope(data); err != nil {
			return &HaltError{Index: e.Index, Reason: err.Error()}
		}
		if envelope.chunk != nil || envelope.chunkedCommand != nil {
			return &HaltError{Index: e.Index, Reason: "a chunked command contains nested chunks"}
		}
	}

	if err := b.applyCommand(e.Index, &envelope.command, outcome); err != nil || outcome.Err != nil {
		return err
	}
	b.meta.requireLevel(envelope.level)
	return nil
}

// applyCommand applies a decoded command, unless it is a duplicate. A rejection is stored in outcome.Err, and only
// database errors are returned.
func (b *batch) applyCommand(index uint64, cmd *Command, outcome *Outcome) error {
	// A client may send a command again. It then gets the outcome of the first time.
	previous, err := rememberedOutcome(b.tx, cmd.ID, cmd.intendedWrites())
	if err != nil {
		return err
	}
	if previous != nil {
		*outcome = *previous
		return nil
	}

	// Reject a command that is too old for the check above to recognize a duplicate.
	outcome.Err = b.meta.checkNotForgotten(cmd)
	if outcome.Err != nil {
		return nil
	}

	// Plan the command's effects on a copy of the metadata, because a rejected command must change nothing.
	plannedMeta := b.meta
	const noMinimumVersion = 0
	plannedMeta.jumpVersionsIfAsked(cmd, index, noMinimumVersion) // above all earlier versions
	p, err := newPlan(b.tx, &plannedMeta, cmd.changes, index, cmd.Time)
	if err != nil {
		return err
	}
	// Cluster-wide changes, such as that of the cluster ID, come before the operations and have no results.
	clusterWideChanges := len(cmd.changes) - len(p.results)
	outcome.Err = p.joinFailures(clusterWideChanges, len(p.results))
	if outcome.Err != nil {
		return nil
	}

	b.rewind.recordOldValues(index, p)
	if err := p.apply(); err != nil {
		return err
	}
	b.meta.versionOffset = plannedMeta.versionOffset

	if cmd.Origin != nil { // only commands with an origin are kept in the history
		if err := b.recordHistory(cmd, p); err != nil {
			return err
		}
	}

	changesClusterID := p.clusterID != "" && p.clusterID != b.meta.clusterID
	b.meta.setClusterID(p.clusterID)

	outcome.Results = p.results
	b.recordChanges(index, cmd.ID, p, changesClusterID)
	return b.rememberOutcome(cmd.ID, outcome)
}

// recordChanges folds a command's changes into b.meta.hash, the rolling hash that nodes compare to detect divergence.
// It also queues the changes in b.changes, which subscribers receive after the commit. changesClusterID says that the
// command sets or replaces the cluster ID, which counts as a change even if no resource changes.
func (b *batch) recordChanges(index uint64, id [16]byte, p *plan, changesClusterID bool) {
	h := sha256.New()
	writeNumber := func(v uint64) { h.Write(binary.BigEndian.AppendUint64(nil, v)) }
	writeBytes := func(s []byte) {
		writeNumber(uint64(len(s)))
		h.Write(s)
	}

	h.Write(b.meta.hash[:])
	writeNumber(index)
	h.Write(id[:])
	writeBytes([]byte(p.clusterID))

	var keys []resource.Key
	var deleted []bool
	for _, effect := range p.effects {
		if !effect.changed() {
			continue
		}

		keys = append(keys, effect.key)
		deleted = append(deleted, effect.new == nil)
		writeBytes([]byte(effect.key.Kind))
		writeBytes(itemKey(effect.key))
		if effect.new == nil {
			writeNumber(0) // the version 0 marks a deletion
			continue
		}
		writeNumber(effect.new.version)
		writeBytes(effect.new.encode())
	}

	if len(keys) == 0 && !changesClusterID {
		return
	}

	h.Sum(b.meta.hash[:0]) // writes the sum into b.meta.hash
	b.meta.changeCount += uint64(len(keys))
	b.meta.latestCommandID = id
	b.meta.latestIndex = index
	b.hashes = append(b.hashes, hashAt{index: index, hash: b.meta.hash})
	if len(keys) > 0 {
		b.changes = append(b.changes, Change{Index: index, Keys: keys, Deleted: deleted})
	}
}

// Simulate returns the outcome that [DB.Apply] would have for these operations now, and changes nothing.
func (db *DB) Simulate(ops []Op) Outcome {
	var outcome Outcome
	err := db.withPlan(ops, time.Now(), func(p *plan) { //nolint:forbidigo // only a dry run
		outcome = Outcome{Index: p.version, Results: p.results, Err: p.joinFailures(0, len(ops))}
	})
	if err != nil {
		outcome.Err = err
	}
	return outcome
}

// CheckOps returns the error that [DB.Apply] would report for these operations in the current state: nil, or one error
// that joins all failures. It changes nothing.
func (db *DB) CheckOps(ops []Op) error { return db.checkAt(ops, time.Now()) } //nolint:forbidigo // only a dry run

func (db *DB) checkAt(ops []Op, now time.Time) (rejection error) {
	err := db.withPlan(ops, now, func(p *plan) { rejection = p.joinFailures(0, len(ops)) })
	return cmp.Or(err, rejection)
}

// withPlan computes the effects of ops without applying them, and calls fn with the resulting plan.
func (db *DB) withPlan(ops []Op, now time.Time, fn func(*plan)) error {
	cmd := Command{Ops: ops, Time: now}
	changes, err := cmd.toChanges()
	if err != nil {
		return err
	}

	return db.View(func(r *Reader) error {
		m, err := readMeta(r.tx)
		if err != nil {
			return err
		}
		p, err := newPlan(r.tx, &m, changes, m.index+1, cmd.Time)
		if err != nil {
			return err
		}
		fn(p)
		return nil
	})
}
