package adminext

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/change/history"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// BackupStatus describes the scheduled backups of a node.
type BackupStatus struct {
	// Dir is the backup directory on the node.
	Dir string `json:"dir"`
	// File is the path of the newest verified backup, if there is one.
	File string `json:"file,omitempty"`
	// Time is when the newest verified backup began.
	Time time.Time `json:"time,omitzero"`
	// Error explains why a scheduled backup has failed or is delayed.
	Error string `json:"error,omitempty"`
}

// failureWarning returns a message if scheduled backups are failing, and "" otherwise.
func (s *BackupStatus) failureWarning() string {
	if s == nil || s.Error == "" {
		return ""
	}
	last := "there is no backup yet"
	if s.File != "" {
		last = "the last good one is from " + s.Time.Format(time.RFC3339)
	}
	return fmt.Sprintf("this node's scheduled backups to %s are failing, and %s: %s", s.Dir, last, s.Error)
}

// maxBackupBytes limits the size of an uploaded backup, in bytes.
const maxBackupBytes = 64 << 30

// clusterBackup streams a backup. A failure midway aborts the connection; a truncated backup never passes verification.
func clusterBackup(c *call) (*reply, error) {
	c.logOperation("writing a backup")
	out := &lazyHeaderWriter{c: c}
	err := c.app.Operations().Backup(c.r.Context(), out)
	switch {
	case err != nil && out.headerSent:
		c.log.Error("backup interrupted", zap.Error(err))
		panic(http.ErrAbortHandler) // the status has been sent; aborting signals the failure
	case err != nil:
		return nil, withConflictStatus(err)
	}

	out.writeHeader()
	return &reply{alreadySent: true}, nil
}

// lazyHeaderWriter delays the response header until the first write.
type lazyHeaderWriter struct {
	c          *call
	headerSent bool
}

func (w *lazyHeaderWriter) writeHeader() {
	if w.headerSent {
		return
	}
	w.headerSent = true

	header := w.c.w.Header()
	header.Set("Content-Type", "application/octet-stream")
	header.Set("Content-Disposition", fmt.Sprintf(
		`attachment; filename="dgate-%s.backup"`, time.Now().UTC().Format("20060102-150405"),
	))
	header.Set("Cache-Control", "no-store")
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("X-DGate-Index", strconv.FormatUint(w.c.indexForHeader(), 10))
	w.c.w.WriteHeader(http.StatusOK)
}

// Write implements [io.Writer].
func (w *lazyHeaderWriter) Write(data []byte) (int, error) {
	w.writeHeader()
	return w.c.w.Write(data)
}

// clusterRestore replaces the state with the backup in the request body, and responds with the node's status and the
// warnings of [call.restoreWarnings].
func clusterRestore(c *call) (*reply, error) {
	c.logOperation("restoring a backup")
	var warnings lint.Findings
	err := c.readBackup(func(body io.Reader) (err error) {
		warnings, err = c.checkAndRestore(body)
		return err
	})
	if err != nil {
		return c.operationReply(err)
	}

	c.noteRestore(warnings)
	return c.operationReply(nil, warnings...)
}

// noteRestore sets the indexes of the response to a successful restore, and logs its warnings.
func (c *call) noteRestore(warnings lint.Findings) {
	c.responseIndex = c.app.Index()
	// Report the restore's own log entry as the one that this request wrote.
	if last, found, err := c.db.LastRestore(); err == nil && found {
		c.writtenIndex = c.db.EntryOfVersion(last.Version)
	}

	c.logWarnings(warnings)
}

// checkAndRestore replaces the state with backup, and returns the warnings of [call.planRestore].
func (c *call) checkAndRestore(backup io.Reader) (lint.Findings, error) {
	ctx := c.r.Context()
	if err := c.writer().CatchUp(ctx); err != nil { // a lagging node may not know of a revocation
		return nil, err
	}

	// A goroutine plans the restore, and forwards what it reads to Restore through a pipe. Restore reads the whole
	// backup before it asks for the patch or changes anything, so the plan compares the backup with the old state.
	var plan *history.RestorePlan
	var planErr error
	var planned sync.WaitGroup
	forwarded, forwardWriter := io.Pipe()
	planned.Go(func() {
		tee := &stickyErrorReader{r: io.TeeReader(backup, forwardWriter)}
		plan, planErr = c.planRestore(tee)
		_, err := io.Copy(io.Discard, tee) // forward what the plan has not read
		forwardWriter.CloseWithError(err)
	})

	patch := func() ([]state.Op, error) {
		planned.Wait()
		if planErr != nil {
			return nil, planErr
		}
		return plan.Patch(ctx)
	}
	err := c.app.Operations().Restore(state.WithRestorePatch(ctx, patch), forwarded)
	_ = forwarded.Close() // unblocks the goroutine if Restore stopped reading early
	planned.Wait()
	if plan == nil {
		return nil, err
	}
	return plan.Warnings, err
}

// planRestore compares a backup with the store. It fails if this node cannot decrypt the backup's secrets.
func (c *call) planRestore(backup io.Reader) (*history.RestorePlan, error) {
	// Both checks read the whole backup, so one of them gets a copy through a pipe.
	var secretsErr error
	var wg sync.WaitGroup
	backupCopy, copyWriter := io.Pipe()
	wg.Go(func() {
		secretsErr = c.app.Operations().CheckSecrets(backupCopy)
		_, _ = io.Copy(io.Discard, backupCopy) // drain the pipe, so that an early error does not block the writer
	})

	plan, err := history.PlanRestore(io.TeeReader(backup, copyWriter), history.RestoreOptions{
		Credentials:    history.Credentials(c.r.URL.Query().Get("credentials")),
		Revocations:    c.writer().Revocations(c.db),
		SealerOfBackup: c.app.Operations().SealerOfBackup,
	})
	_ = copyWriter.Close()
	wg.Wait()
	if err := cmp.Or(err, secretsErr); err != nil {
		return nil, err
	}
	return plan, nil
}

// restoreWarnings returns the warnings of [call.planRestore].
func (c *call) restoreWarnings(backup io.Reader) (lint.Findings, error) {
	plan, err := c.planRestore(backup)
	if err != nil {
		return nil, err
	}
	return plan.Warnings, nil
}

// stickyErrorReader remembers the first error from r, and returns it from all later reads.
type stickyErrorReader struct {
	r   io.Reader
	err error
}

// Read implements [io.Reader].
func (s *stickyErrorReader) Read(p []byte) (n int, err error) {
	if s.err == nil {
		n, s.err = s.r.Read(p)
	}
	return n, s.err
}

// previewRestore responds with the warnings that a restore would produce, and changes nothing.
func previewRestore(c *call) (*reply, error) {
	var warnings lint.Findings
	err := c.readBackup(func(body io.Reader) (err error) {
		warnings, err = c.restoreWarnings(body)
		return err
	})
	if err != nil {
		return nil, err
	}
	return c.replyWithWarnings(http.StatusOK, struct{}{}, warnings), nil
}

// readBackup calls the given function with the request body. It enforces the size limit and the read deadlines for
// backups.
func (c *call) readBackup(read func(io.Reader) error) error {
	controller := http.NewResponseController(c.w)
	body := http.MaxBytesReader(c.w, c.r.Body, maxBackupBytes)
	err := read(&deadlineReader{body: body, setDeadline: controller.SetReadDeadline, start: time.Now()})

	// Move the deadline far ahead, because its expiry could cancel the request. See readBodyUpTo.
	_ = controller.SetReadDeadline(time.Now().Add(time.Hour))
	return err
}
