package raftstorage

import (
	"errors"
	"fmt"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/disk"
)

// storageFailure returns the current storage failure and its remedy as a no_leader error, or nil.
func (s *store) storageFailure() error {
	if rn := s.raftNode.Load(); rn != nil {
		rn.checkLogFile()
	}

	err := s.retryingStore().CurrentFailures()
	if err == nil {
		return nil
	}

	text := strings.ReplaceAll(err.Error(), "\n", "; ") // err may join several failures, one per line
	if gone := new(goneError); !errors.As(err, &gone) {
		text += "; free space on its disk or repair it, and this node recovers automatically"
	}
	return &resource.Error{Code: resource.NoLeader, Message: "the storage of this node fails: " + text, Err: err}
}

// retryingStore returns the RetryingStore of the current raftNode. Before raft first starts, it returns s.retryingLog.
func (s *store) retryingStore() *disk.RetryingStore {
	if rn := s.raftNode.Load(); rn != nil {
		return rn.retryingLog
	}
	return s.retryingLog
}

// checkLogFile records a storage failure while raft.db is missing from its path or has been replaced. Writes cannot
// detect that: they still succeed on the open file, but the data is lost when the file is closed.
func (rn *raftNode) checkLogFile() {
	if rn.logFile == nil || rn.ctx.Err() != nil { // a repair moves the file while raft is stopped
		return
	}

	moved, err := rn.logFile.Moved()
	if moved {
		err = &goneError{dir: rn.store.cfg.Dir, err: err}
	}
	rn.retryingLog.RecordResult("look for "+disk.LogFile, err)
}

// goneError reports that the data directory was removed or replaced while in use.
type goneError struct {
	dir string
	err error // from os.Stat; nil if the file was replaced
}

func (e *goneError) Error() string {
	detail := "another file is in its place"
	if e.err != nil {
		detail = e.err.Error()
	}
	return fmt.Sprintf("the data directory %s was removed or replaced while it is in use (%s): put it back, "+
		"or save what is needed with a backup and restart", e.dir, detail)
}

// Unwrap returns the cause.
func (e *goneError) Unwrap() error { return e.err }
