package raftstorage

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/lock"
)

const (
	// maxBackup is the size of the largest backup that Restore accepts, in bytes.
	maxBackup = 4 << 30
	// partsInFlight is how many backup chunks (parts) are uploaded to the raft log concurrently.
	partsInFlight = 4
	// restoreRetryTimeout is how long Restore retries uploading one chunk, or proposing the command that applies them
	// all.
	restoreRetryTimeout = time.Minute
	// restoreLock names the lock that is held during a restore.
	restoreLock = "dgate/restore"
	// partsPerDelete is how many uploaded backup chunks one command deletes.
	partsPerDelete = 500
)

// Restore replaces all user data, on all nodes, with the backup in r. The cluster keeps its ID, members, sessions,
// locks and settings; the backup's encryption keys are needed to read its secrets. It works on any node and requires a
// quorum.
//
// The whole backup is verified first. It is then appended to the log in parts, and a final command applies it
// everywhere; until then nothing has changed. The error has a code: validation_failed for an invalid backup, too_large
// above 4 GiB, conflict if another restore is running, or one of those of [Node.Propose].
func (n *Node) Restore(ctx context.Context, r io.Reader) error {
	s, err := n.currentStore()
	if err != nil {
		return err
	}
	if err := s.checkWritable(); err != nil {
		return err
	}

	f, err := newSpool(s.cfg.Dir)
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}

	err = n.restoreFrom(ctx, s, f, r)
	return errors.Join(err, f.discard())
}

// restoreFrom copies the backup in r to the temporary file f, verifies it, and restores it.
func (n *Node) restoreFrom(ctx context.Context, s *store, f *spool, r io.Reader) error {
	size, sum, err := spoolBackup(ctx, s, f, r)
	if err != nil {
		return err
	}
	header, counts, err := verifyBackup(f)
	if err != nil {
		return err
	}

	patch, err := state.RestorePatchOps(ctx)
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	if len(patch) > 0 {
		return n.restorePatched(ctx, f, patch)
	}

	// Wait until the cluster's feature level (the version of its log format) covers the backup.
	if err := s.membership.awaitFeatureLevel(ctx, header.Level); err != nil {
		return fmt.Errorf("restore: %w", err)
	}

	restore := &state.Restore{ID: randomHex(8), Sum: sum}
	heldLock, err := n.lockRestore(ctx)
	if err != nil {
		return err
	}
	defer s.restorer.unlockRestore(heldLock)

	if err := n.uploadAndCommit(ctx, s, heldLock, restore, f); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	s.log().Warn("a backup was restored",
		zap.String("cluster", header.ClusterID),
		zap.Uint64("index", header.Index),
		zap.Time("taken", header.Taken),
		zap.Any("resources", counts),
	)

	// Usage counters are in the backup, but are not part of the replicated state, so this node loads them itself.
	if s.cfg.RestoreUsage != nil {
		if err := state.ScanUsage(io.NewSectionReader(f, 0, size), s.cfg.RestoreUsage); err != nil {
			return fmt.Errorf("the resources are restored, but not the usage: %w", err)
		}
	}
	return nil
}

// restorePatched restores a copy of a backup to which some operations are applied.
func (n *Node) restorePatched(ctx context.Context, backup io.Reader, patch []state.Op) error {
	patched, patchedWriter := io.Pipe()
	var wg sync.WaitGroup
	wg.Go(func() { patchedWriter.CloseWithError(state.PatchBackup(patchedWriter, backup, patch, time.Now())) })
	defer wg.Wait()

	noPatch := func() ([]state.Op, error) { return nil, nil }
	err := n.Restore(state.WithRestorePatch(ctx, noPatch), patched)
	_ = patched.Close() // unblocks the goroutine if Restore has stopped early
	return err
}

// spoolBackup copies the backup in r to f, and returns its size and its SHA-256. It fails once ctx is done or the store
// stops, or if the backup exceeds maxBackup.
func spoolBackup(ctx context.Context, s *store, f *spool, r io.Reader) (size int64, sum [sha256.Size]byte, err error) {
	digest := sha256.New()
	toFile := &stoppableWriter{w: cancelableWriter(ctx, f), stop: s.stop}
	size, err = io.Copy(io.MultiWriter(toFile, digest), io.LimitReader(r, maxBackup+1))
	if err != nil {
		return 0, sum, fmt.Errorf("restore: %w", err)
	}
	if size > maxBackup {
		return 0, sum, resource.Errorf(resource.TooLarge, "a backup must not be larger than %d bytes", maxBackup)
	}
	return size, [sha256.Size]byte(digest.Sum(nil)), nil
}

// lockRestore catches up with the leader and takes the restore lock. It fails with the code conflict if the lock is
// held.
func (n *Node) lockRestore(ctx context.Context) (*Lock, error) {
	if err := n.Barrier(ctx); err != nil {
		return nil, fmt.Errorf("restore: %w", err)
	}

	heldLock, err := n.TryLock(ctx, restoreLock)
	if err != nil {
		return nil, fmt.Errorf("restore: %w", err)
	}
	if heldLock == nil {
		return nil, resource.Errorf(
			resource.Conflict, "another backup is being restored; try again when it has finished",
		)
	}
	return heldLock, nil
}

// uploadAndCommit replaces any chunks of earlier restores with those of backup, and applies them. The upload stops if
// heldLock, the restore lock, is lost. If the upload or the commit fails, it deletes its chunks.
func (n *Node) uploadAndCommit(
	ctx context.Context, s *store, heldLock *Lock, restore *state.Restore, backup io.Reader,
) error {
	if err := s.restorer.deleteAllParts(ctx); err != nil {
		return err
	}

	uploadCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stopWatchingLock := context.AfterFunc(heldLock.Context(), func() { cancel(context.Cause(heldLock.Context())) })
	defer stopWatchingLock()

	err := s.restorer.sendParts(uploadCtx, restore, backup)
	if err == nil {
		err = n.commitRestore(ctx, s, restore)
	}
	if err != nil {
		s.restorer.deleteFailedRestoreParts(restore.ID)
	}
	return err
}

// restorer uploads a backup to the raft log in chunks, which are stored as [state.Part] records. It also deletes the
// chunks that abandoned restores leave behind.
type restorer struct {
	*data
	propose func(context.Context, state.Command) (state.Outcome, error)
}

// partCleanupInterval is how often the leader looks for backup chunks left by abandoned restores.
const partCleanupInterval = 10 * time.Second

// unlockRestore releases the restore lock. After a failure the lock manager keeps retrying.
func (r *restorer) unlockRestore(lock *Lock) {
	ctx, cancel := context.WithTimeout(context.Background(), r.cfg.timing.proposeTimeout)
	defer cancel()
	if err := lock.Unlock(ctx); err != nil {
		r.log().Warn("failed to release the restore lock", zap.Error(err))
	}
}

// ageMagic is the prefix of age-encrypted files.
const ageMagic = "age-encryption.org/"

// verifyBackup verifies the whole backup and rewinds f. counts is the number of resources of each kind.
func verifyBackup(f *spool) (header state.SnapshotHeader, counts map[string]int, err error) {
	start := make([]byte, len(ageMagic))
	n, err := f.ReadAt(start, 0)
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return header, nil, fmt.Errorf("restore: %w", err)
	case n == 0:
		return header, nil, resource.Errorf(resource.ValidationFailed, "the backup is empty")
	case bytes.Equal(start, []byte(ageMagic)):
		return header, nil, resource.Errorf(
			resource.ValidationFailed,
			"the backup is encrypted with age: decrypt it first, dgate-cli restore does so with --identity",
		)
	}

	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return header, nil, fmt.Errorf("restore: %w", err)
	}
	header, counts, err = state.VerifyBackup(f)
	if err != nil {
		return header, nil, &resource.Error{
			Code: resource.ValidationFailed, Message: "nothing was restored: " + err.Error(), Err: err,
		}
	}

	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return header, nil, fmt.Errorf("restore: %w", err)
	}
	return header, counts, nil
}

// sendParts splits backup into chunks of [state.PartSize] bytes and proposes each as a separate command.
func (r *restorer) sendParts(ctx context.Context, restore *state.Restore, backup io.Reader) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	var wg sync.WaitGroup
	slots := make(chan struct{}, partsInFlight)
	for number := 0; ctx.Err() == nil; number++ {
		part := make([]byte, state.PartSize)
		n, err := io.ReadFull(backup, part)
		if n > 0 {
			slots <- struct{}{} // blocks while partsInFlight uploads are running
			wg.Go(func() {
				defer func() { <-slots }()
				if err := r.sendPart(ctx, restore.PutPart(number, part[:n])); err != nil {
					cancel(err)
				}
			})
		}

		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			break // that was the last chunk
		}
		if err != nil {
			cancel(err)
		}
	}

	wg.Wait()
	return context.Cause(ctx)
}

// sendPart proposes the operation that stores one chunk, and retries it on transient errors.
func (r *restorer) sendPart(ctx context.Context, put state.Op) error {
	return r.retryTransient(ctx, func(ctx context.Context) error {
		_, err := r.propose(ctx, state.Command{Ops: []state.Op{put}})
		return err
	})
}

// retryTransient retries an idempotent operation on transient errors, for up to restoreRetryTimeout.
func (r *restorer) retryTransient(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, restoreRetryTimeout)
	defer cancel()

	for {
		err := do(ctx)
		if !resource.IsTemporary(err) {
			return err
		}

		select {
		case <-time.After(r.cfg.timing.retryBackoff):
		case <-ctx.Done():
			return err
		case <-r.stop:
			return closedError()
		}
	}
}

// commitRestore proposes the command that replaces all user data with the uploaded backup. Applying that command can
// take longer than the proposal timeout, so after an error, commitRestore checks whether the restore has succeeded
// anyway.
func (n *Node) commitRestore(ctx context.Context, s *store, restore *state.Restore) error {
	origin := state.OriginOf(ctx)
	return s.restorer.retryTransient(ctx, func(ctx context.Context) error {
		_, err := s.propose(ctx, state.Command{
			Restore: restore,
			// Resource versions jump past all earlier ones, so that no version is reused for other contents.
			Anew:          true,
			Origin:        &origin,
			KeepInstances: true,
		})
		if err == nil || resource.CodeOf(err) == resource.ValidationFailed {
			return err
		}

		if barrierErr := n.Barrier(ctx); barrierErr != nil {
			return err
		}
		if last, found, readErr := s.db.LastRestore(); readErr == nil && found && last.ID == restore.ID {
			return nil // the restore was applied despite the error
		}
		return err
	})
}

// deleteAllParts deletes all uploaded backup chunks. The caller must hold the restore lock, so every stored chunk
// belongs to an abandoned restore, even one committed after that restore ended.
func (r *restorer) deleteAllParts(ctx context.Context) error {
	old, err := r.partDeletionOps("") // of all restores
	if err != nil {
		return err
	}
	return r.deleteParts(ctx, old)
}

// deleteAbandonedParts deletes the backup chunks left by abandoned restores. It does nothing while a restore is
// running.
func (r *restorer) deleteAbandonedParts(ctx context.Context) error {
	// Check the restore lock and list the chunks in one read transaction. Otherwise, a restore could start between the
	// two reads, and its chunks would be deleted.
	var old []state.Op
	err := r.db.View(func(reader *state.Reader) error {
		_, locked, err := reader.Get(lock.Key(restoreLock))
		if locked || err != nil {
			return err
		}
		old, err = partDeletionOpsIn(reader, "") // of all restores
		return err
	})
	if err != nil {
		return err
	}
	return r.deleteParts(ctx, old)
}

// runPartCleanup periodically deletes the backup chunks left by abandoned restores. It runs only on the leader.
func (r *restorer) runPartCleanup(ctx context.Context) {
	for sleepUnlessDone(ctx, partCleanupInterval) {
		if err := r.deleteAbandonedParts(ctx); err != nil && ctx.Err() == nil {
			r.log().Warn("failed to remove the parts of an abandoned restore; retrying later", zap.Error(err))
		}
	}
}

// partDeletionOps returns the operations that delete the backup chunks uploaded by restore id, or all chunks if id is
// "".
func (r *restorer) partDeletionOps(id string) (ops []state.Op, err error) {
	err = r.db.View(func(reader *state.Reader) (err error) {
		ops, err = partDeletionOpsIn(reader, id)
		return err
	})
	return ops, err
}

// partDeletionOpsIn is like [restorer.partDeletionOps], but uses an open read transaction.
func partDeletionOpsIn(r *state.Reader, id string) (ops []state.Op, err error) {
	for rec, err := range r.List(state.Part, id) {
		if err != nil {
			return nil, err
		}
		ops = append(ops, state.Delete(rec.Key, state.Condition{}))
	}
	return ops, nil
}

// deleteFailedRestoreParts deletes the backup chunks uploaded by the failed restore id. If it cannot,
// [restorer.runPartCleanup] or the next restore deletes them.
func (r *restorer) deleteFailedRestoreParts(id string) {
	ctx, cancel := context.WithTimeout(context.Background(), r.cfg.timing.proposeTimeout)
	defer cancel()

	ops, err := r.partDeletionOps(id)
	if err = errors.Join(err, r.deleteParts(ctx, ops)); err != nil {
		r.log().Warn("failed to remove the parts of a failed restore; they are removed later", zap.Error(err))
	}
}

// deleteParts commits the delete operations in batches.
func (r *restorer) deleteParts(ctx context.Context, ops []state.Op) error {
	for batch := range slices.Chunk(ops, partsPerDelete) {
		if _, err := r.propose(ctx, state.Command{Ops: batch}); err != nil {
			return err
		}
	}
	return nil
}
