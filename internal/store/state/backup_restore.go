package state

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"runtime/debug"

	bolt "go.etcd.io/bbolt"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// applyRestore applies an entry that restores a backup, by building a new database file and swapping it in. It sets
// outcome to the command's result, which may be a rejection. It returns a *HaltError if this version does not
// understand the entry, or a *StorageError if writing failed and the entry can be retried.
func (db *DB) applyRestore(e Entry, outcome *Outcome) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = &HaltError{
				Index: e.Index, Reason: fmt.Sprintf("restoring a backup panicked: %v\n%s", p, debug.Stack()),
			}
		}
	}()

	envelope, err := decodeEnvelope(e.Data)
	if err != nil {
		return &HaltError{Index: e.Index, Reason: err.Error()}
	}

	next := &replacement{
		dedupeWindow:  db.dedupeWindow,
		historyLimits: db.historyLimits,
		entry:         e,
		cmd:           &envelope.command,
		restore:       envelope.command.decodedRestore(),
		meta:          db.currentMeta(),
		oldDB:         db.handle.bolt,
	}
	installed, err := db.buildAndInstall(next)
	if installed {
		*outcome = next.outcome
		return nil
	}

	if dropErr := next.discard(db.newPath()); err == nil {
		err = dropErr
	}
	if halted, ok := errors.AsType[*HaltError](err); ok {
		return halted
	}
	if err != nil {
		return &StorageError{err}
	}

	// The command was rejected or is a duplicate. Only advance the applied index.
	noOpOutcome := make([]Outcome, 1)
	if panicked := db.applyBatch([]Entry{{Index: e.Index, Term: e.Term, NoOp: true}}, noOpOutcome); panicked != nil {
		return &StorageError{panicked}
	}
	*outcome = next.outcome
	return noOpOutcome[0].Err
}

// buildAndInstall builds the database of next, and makes it the file state.db. installed is false, without an error, if
// the command is rejected or a duplicate. The error is a *HaltError if the backup has a newer format.
func (db *DB) buildAndInstall(next *replacement) (installed bool, err error) {
	err = next.createEmpty(db.newPath())
	if err == nil {
		err = next.oldDB.View(next.build)
	}
	if _, ok := errors.AsType[*newerFormatError](err); ok {
		return false, &HaltError{Index: next.entry.Index, Reason: err.Error()}
	}
	if err != nil || next.outcome.Err != nil || next.isDuplicate {
		return false, err
	}

	err = db.installReplacement(next)
	return err == nil, err
}

// installReplacement makes the finished database of next the file state.db, and starts to use it.
func (db *DB) installReplacement(next *replacement) error {
	if err := next.newDB.Sync(); err != nil {
		return err
	}
	// The rename need not be synced, because the entry can be replayed from the log.
	if err := os.Rename(db.newPath(), db.path()); err != nil {
		return err
	}
	db.swapDatabase(next.newDB, next.meta)
	return nil
}

// replacement builds the database that replaces state.db when a backup is restored. It combines the backup with the
// cluster-specific data of the old database, such as members and locks.
type replacement struct {
	dedupeWindow  int // number of command IDs kept for deduplication
	historyLimits historyLimits
	entry         Entry
	cmd           *Command
	restore       *Restore
	meta          meta // starts as the old state's metadata, and is updated for the new state
	oldDB         *bolt.DB
	newDB         *bolt.DB
	outcome       Outcome
	isDuplicate   bool   // the restore command is a duplicate of one already applied
	changedCount  uint64 // the number of resources that differ from those of the old database
}

// createEmpty creates an empty database.
func (r *replacement) createEmpty(path string) (err error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if r.newDB, err = bolt.Open(path, 0o600, boltOptions()); err != nil {
		return err
	}
	return r.newDB.Update(func(tx *bolt.Tx) error { return createBuckets(tx, &meta{format: fileFormat}) })
}

// discard closes and deletes the unfinished database.
func (r *replacement) discard(path string) error {
	if r.newDB == nil {
		return nil
	}
	return errors.Join(r.newDB.Close(), os.Remove(path))
}

// build fills the new database. tx reads the old one. It returns disk errors and errors caused by a newer format. An
// invalid backup is reported in the outcome instead, identically on every node.
func (r *replacement) build(tx *bolt.Tx) error {
	r.outcome = Outcome{Index: r.entry.Index}

	previous, err := rememberedOutcome(tx, r.cmd.ID, nil) // nil: a restore has no operations with results
	if err != nil {
		return err
	}
	if previous != nil {
		r.isDuplicate = true
		r.outcome = *previous
		return nil
	}

	r.outcome.Err = r.meta.checkNotForgotten(r.cmd)
	if r.outcome.Err != nil {
		return nil
	}

	backup, rejection, err := r.verifyBackup(tx)
	if err != nil {
		return err
	}
	if rejection != nil {
		r.outcome.Err = rejection
		return nil
	}

	err = r.fill(tx, backup)
	if contentErr, ok := errors.AsType[*contentError](err); ok {
		r.outcome.Err = &resource.Error{
			Code:    resource.ValidationFailed,
			Message: "the backup cannot be restored: " + contentErr.Error(),
			Err:     contentErr,
		}
		return nil
	}
	return err
}

// contentError means that a well-formed backup has inconsistent content.
type contentError struct{ err error }

func (e *contentError) Error() string { return e.err.Error() }
func (e *contentError) Unwrap() error { return e.err }

// verifyBackup reads the whole backup from the parts that were uploaded to the old database, tx, and returns its
// metadata. If the command must be rejected, rejection gives the reason. err reports a database failure or a backup in
// a newer format. On success, if the command asks for that, it also raises the version offset in r.meta, so that new
// versions exceed all those in the backup.
func (r *replacement) verifyBackup(tx *bolt.Tx) (backup meta, rejection, err error) {
	parts := newPartReader(tx, r.restore.ID)
	var highestVersion uint64
	noteResource := func(_ resource.Key, value []byte) error {
		s, err := decodeStored(value, withoutLinks)
		if err == nil {
			highestVersion = max(highestVersion, s.version)
		}
		return err
	}
	noteOther := func(s section, key, _ []byte) error {
		if s == sectionHistory { // the key of a history record is its version
			highestVersion = max(highestVersion, binary.BigEndian.Uint64(key))
		}
		return nil
	}
	backup, err = readBackup(parts, noteResource, noteOther)

	var newerFormat *newerFormatError
	switch {
	case parts.err != nil:
		return backup, nil, parts.err
	case !parts.drainAndMatchSum(r.restore.Sum):
		// The hash is checked before err. An incomplete upload also fails to decode, but must be reported as a conflict
		// rather than as an invalid backup.
		return backup, &resource.Error{
			Code:    resource.Conflict,
			Message: "parts of the backup are missing: another one was restored at the same time",
		}, nil
	case errors.As(err, &newerFormat):
		return backup, nil, err
	case err != nil:
		return backup, &resource.Error{
			Code: resource.ValidationFailed, Message: fmt.Sprintf("the backup cannot be restored: %v", err), Err: err,
		}, nil
	}

	r.meta.jumpVersionsIfAsked(r.cmd, r.entry.Index, highestVersion)
	return backup, nil, nil
}

// fill writes the backup, the data kept from the old database, and the updated metadata to r.newDB. tx reads the old
// database.
func (r *replacement) fill(tx *bolt.Tx, backup meta) error {
	out := &bulkLoader{db: r.newDB}
	defer out.rollback()

	if err := r.copyBackup(out, tx); err != nil {
		return err
	}
	if err := r.copySurviving(out, tx); err != nil {
		return err
	}

	if err := out.ensureTx(); err != nil {
		return err
	}
	if err := checkRefs(out.tx); err != nil {
		return err
	}
	if err := r.recordRestore(out.tx, backup); err != nil {
		return err
	}

	r.updateMeta(backup)
	if err := r.meta.recountHistory(out.tx); err != nil {
		return err
	}

	if err := r.recordCommand(out.tx); err != nil {
		return err
	}
	if err := r.meta.write(out.tx); err != nil {
		return err
	}
	return out.commit()
}

// copyBackup writes the records of the backup, whose parts are in the old database, tx, to out.
func (r *replacement) copyBackup(out *bulkLoader, tx *bolt.Tx) error {
	putResource := func(key resource.Key, value []byte) error { return r.putResource(out, tx, key, value) }
	putOther := func(s section, key, value []byte) error {
		if s == sectionUsage { // usage counts are in a backup, but are not part of the state
			return nil
		}
		return out.add(s, key, value)
	}
	_, err := readBackup(newPartReader(tx, r.restore.ID), putResource, putOther)
	return err
}

// recordCommand adds the restore to the history of the new database, tx, and remembers its command ID, as for any other
// command. It updates r.meta accordingly.
func (r *replacement) recordCommand(tx *bolt.Tx) error {
	b := &batch{
		tx:            tx,
		meta:          r.meta,
		dedupeWindow:  r.dedupeWindow,
		historyLimits: r.historyLimits,
		rewind:        new(rewindLog),
	}
	if r.cmd.Origin != nil {
		transaction := &Transaction{Index: b.meta.version(r.entry.Index), Time: r.cmd.Time, Origin: *r.cmd.Origin}
		if err := b.addTransaction(transaction, nil); err != nil { // nil: the replaced values are not kept
			return err
		}
	}
	if err := b.rememberOutcome(r.cmd.ID, &r.outcome); err != nil {
		return err
	}

	r.meta = b.meta
	return nil
}

// putResource writes a resource from the backup to out. The resource gets a new version unless the old database, tx,
// holds an identical value.
func (r *replacement) putResource(out *bulkLoader, tx *bolt.Tx, key resource.Key, value []byte) error {
	var isUnchanged bool
	if kind := tx.Bucket(bucketResources).Bucket([]byte(key.Kind)); kind != nil {
		current := kind.Get(itemKey(key))
		// Instances is the kind of the address lists that services refer to by name.
		if current != nil && key.Kind == Instances && r.cmd.KeepInstances {
			return nil // copySurviving copies the current list instead
		}
		isUnchanged = bytes.Equal(current, value)
	}

	if !isUnchanged {
		s, err := decodeStored(value, withLinks)
		if err != nil {
			return damagedError(key, err)
		}
		s.version = r.meta.version(r.entry.Index)
		value = s.encode()
		r.changedCount++
	}

	return out.add(sectionResource, joinKey(key.Kind, key.Namespace, key.Name), value)
}

// copySurviving copies the data that survives a restore from the old database, tx, to the new one. That data consists
// of cluster-specific resources, the chunks of large commands not yet applied, and recent command IDs. Without the IDs,
// a retried command could be applied twice.
func (r *replacement) copySurviving(out *bulkLoader, tx *bolt.Tx) error {
	resources := tx.Bucket(bucketResources)
	kinds := clusterSpecificKinds
	if r.cmd.KeepInstances {
		kinds = append([]string{Instances}, kinds...)
	}

	for _, name := range kinds {
		kind := resources.Bucket([]byte(name))
		// Uploaded backups and pending schema changes do not survive.
		if kind == nil || name == Part || name == PendingSchema {
			continue
		}
		if err := copyKind(out, name, kind); err != nil {
			return err
		}
	}

	err := tx.Bucket(bucketIDs).ForEach(func(k, v []byte) error { return out.add(sectionCommandID, k, v) })
	if err != nil {
		return err
	}
	return tx.Bucket(bucketChunks).ForEach(func(k, v []byte) error { return out.add(sectionChunk, k, v) })
}

// copyKind writes the resources in the bucket of the named kind to out, except for the record of the last restore, of
// which recordRestore writes a new one.
func copyKind(out *bulkLoader, name string, kind *bolt.Bucket) error {
	return kind.ForEach(func(k, v []byte) error {
		if name == Setting && bytes.Equal(k, itemKey(restoredKey())) {
			return nil
		}
		// A key is the kind, a zero byte, and the key within the kind.
		key := bytes.Join([][]byte{[]byte(name), k}, []byte{0})
		return out.add(sectionResource, key, v)
	})
}

// updateMeta updates r.meta to reflect the restore: its rolling hash, its indexes, its change count, and the cluster ID
// that secrets are bound to.
func (r *replacement) updateMeta(backup meta) {
	m := &r.meta
	h := sha256.New()
	for _, part := range [][]byte{
		m.hash[:], indexKey(r.entry.Index), r.cmd.ID[:], []byte("restore"), r.restore.Sum[:], backup.hash[:],
	} {
		h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(part))))
		h.Write(part)
	}
	h.Sum(m.hash[:0])

	m.index = r.entry.Index
	m.term = r.entry.Term
	m.latestCommandID = r.cmd.ID
	m.latestIndex = r.entry.Index
	m.changeCount += r.changedCount
	m.requireLevel(backup.requiredLevel)

	// The backup's secrets are bound to the ID of the cluster that encrypted them (its seal ID), so remember that ID.
	m.originalID = backup.sealID()
	if m.originalID == m.clusterID {
		m.originalID = ""
	}
}

// checkRefs returns an error if a reference has no target.
func checkRefs(tx *bolt.Tx) error {
	resources := tx.Bucket(bucketResources)
	return tx.Bucket(bucketRefs).ForEach(func(k, _ []byte) error {
		parts := bytes.Split(k, []byte{0}) // the target's kind, namespace and name, and then the source's
		if len(parts) != 6 {
			return &contentError{errMalformed}
		}
		target := resource.Key{Kind: string(parts[0]), Namespace: string(parts[1]), Name: string(parts[2])}
		source := resource.Key{Kind: string(parts[3]), Namespace: string(parts[4]), Name: string(parts[5])}
		if kind := resources.Bucket(parts[0]); kind == nil || kind.Get(itemKey(target)) == nil {
			return &contentError{fmt.Errorf("%s refers to %s, which does not exist", source, target)}
		}
		return nil
	})
}
