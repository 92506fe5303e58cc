package disk

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/event"
)

// Options configure a [RetryingStore].
type Options struct {
	Logs         raft.LogStore
	Stable       raft.StableStore
	Logger       func() *zap.Logger
	RetryDelay   time.Duration // initial retry delay; doubles up to 100 times that
	Stop         <-chan struct{}
	OnAppend     func(entries, bytes int) // called after every append
	StallTimeout time.Duration            // an append that takes longer counts as a hung disk
}

// NewRetryingStore returns a RetryingStore that is usable until o.Stop is closed. Each restart of raft needs a new one.
func NewRetryingStore(o Options) *RetryingStore { return &RetryingStore{Options: o} }

// RetryingStore wraps raft's log and stable stores to keep storage errors from crashing the process. Raft panics in its
// own goroutines when it cannot save its term or read an entry. So while raft runs, a failed operation is logged and
// retried until it succeeds or the store is closed. Meanwhile the status reports the failure and proposals are
// rejected.
type RetryingStore struct {
	Options

	running       atomic.Bool
	appendStarted atomic.Pointer[time.Time] // start of the running append, or nil
	blockedSince  atomic.Pointer[time.Time] // when state writes began to fail, or nil

	mu            sync.Mutex
	failures      []failure
	cancelWatcher context.CancelCauseFunc // cancels the context of UntilFailure; may be nil
}

// failure is an operation that is currently failing.
type failure struct {
	operation string
	err       error
	since     time.Time
}

// EnableRetries enables retries, and is called just before raft starts its goroutines. Before that, a failed log or
// stable store operation returns its error immediately.
func (s *RetryingStore) EnableRetries() { s.running.Store(true) }

// CurrentFailures returns the errors of the operations that are failing now, or nil.
func (s *RetryingStore) CurrentFailures() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.currentFailuresLocked()
}

// currentFailuresLocked is like CurrentFailures, but the caller must hold s.mu.
func (s *RetryingStore) currentFailuresLocked() error {
	var errs []error
	for _, f := range s.failures {
		errs = append(errs, fmt.Errorf("%s: %w", f.operation, f.err))
	}
	return errors.Join(errs...)
}

// UntilFailure returns a context that is canceled on the first storage failure, with the failure as its cause. A hung
// append does not count, because it may still succeed. It supports one caller at a time.
func (s *RetryingStore) UntilFailure(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.currentFailuresLocked(); err != nil && !errors.Is(err, ErrHung) {
		cancel(err)
	}
	s.cancelWatcher = cancel
	return ctx, func() { cancel(nil) }
}

// Stalled returns an error if the disk has hung or failed for so long that another server should lead. A definite
// failure, such as a full disk, gets a shorter timeout than a hang.
func (s *RetryingStore) Stalled() error {
	s.mu.Lock()
	for _, f := range s.failures {
		if time.Since(f.since) > s.StallTimeout/failureStallDivisor {
			s.mu.Unlock()
			return fmt.Errorf("the storage of this server fails: %s: %w", f.operation, f.err)
		}
	}
	s.mu.Unlock()

	for _, since := range []*time.Time{s.appendStarted.Load(), s.blockedSince.Load()} {
		if since == nil {
			continue
		}
		if elapsed := time.Since(*since); elapsed > s.StallTimeout {
			return fmt.Errorf("a disk write on this server has been stalled for %s", elapsed.Round(time.Second))
		}
	}
	return nil
}

// failureStallDivisor shortens the timeout for a disk that returns errors. Such a disk counts as stalled after
// Options.StallTimeout divided by this value.
const failureStallDivisor = 8

// RecordResult records that the named operation failed with err. A nil err records that the operation works again. It
// logs only the first failure and the recovery.
func (s *RetryingStore) RecordResult(operation string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil && !errors.Is(err, ErrHung) && s.cancelWatcher != nil {
		s.cancelWatcher(fmt.Errorf("%s: %w", operation, err))
	}

	i := slices.IndexFunc(s.failures, func(f failure) bool { return f.operation == operation })
	if i < 0 && err == nil {
		return // it was not failing before either
	}

	taskField := event.TaskStateField("storage (" + operation + ")")
	switch {
	case i < 0: // a new failure
		s.failures = append(s.failures, failure{operation: operation, err: err, since: time.Now()})
		s.Logger().Error("storage is failing; retrying", zap.String("operation", operation), zap.Error(err), taskField)
	case err == nil:
		s.failures = slices.Delete(s.failures, i, i+1)
		s.Logger().Info("storage recovered", zap.String("operation", operation), taskField)
	default:
		s.failures[i].err = err
	}
}

// SetStateBlocked records whether writes to the state are currently failing; see [RetryingStore.Stalled].
func (s *RetryingStore) SetStateBlocked(blocked bool) {
	if !blocked {
		s.blockedSince.Store(nil)
		return
	}
	now := time.Now()
	s.blockedSince.CompareAndSwap(nil, &now)
}

// RetryUntilSuccess runs op until it succeeds. It returns false if the store is closed first.
func (s *RetryingStore) RetryUntilSuccess(operation string, op func() error) bool {
	err := CatchPanic(op)
	if err == nil {
		return true
	}

	for pause := s.RetryDelay; ; pause = min(2*pause, 100*s.RetryDelay) {
		s.RecordResult(operation, err)
		timer := time.NewTimer(pause)
		select {
		case <-timer.C:
		case <-s.Stop:
			timer.Stop()
			return false
		}
		if err = CatchPanic(op); err == nil {
			s.RecordResult(operation, nil)
			return true
		}
	}
}

// CatchPanic turns a panic of the database into an error.
func CatchPanic(op func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	return op()
}

// callForRaft runs op for raft and, once raft runs, retries until op succeeds. If s.Stop is closed first, it ends the
// calling goroutine with runtime.Goexit. That goroutine belongs to raft, which is shutting down and would panic if this
// returned the error.
func (s *RetryingStore) callForRaft(operation string, op func() error) error {
	if !s.running.Load() {
		return CatchPanic(op)
	}

	var result error
	completed := s.RetryUntilSuccess(operation, func() error {
		result = op()
		if IsNilOrNotFound(result) {
			return nil
		}
		return result
	})
	if !completed {
		runtime.Goexit()
	}
	return result
}

// IsNilOrNotFound reports whether err is nil or a not-found result that raft expects, rather than a disk failure.
func IsNilOrNotFound(err error) bool {
	return err == nil || errors.Is(err, raft.ErrLogNotFound) || strings.EqualFold(err.Error(), "not found")
}

// FirstIndex implements raft.LogStore.
func (s *RetryingStore) FirstIndex() (index uint64, err error) {
	err = s.callForRaft("read log", func() (err error) { index, err = s.Logs.FirstIndex(); return err })
	return index, err
}

// LastIndex implements raft.LogStore.
func (s *RetryingStore) LastIndex() (index uint64, err error) {
	err = s.callForRaft("read log", func() (err error) { index, err = s.Logs.LastIndex(); return err })
	return index, err
}

// GetLog implements raft.LogStore.
func (s *RetryingStore) GetLog(index uint64, entry *raft.Log) error {
	return s.callForRaft("read log", func() error { return s.Logs.GetLog(index, entry) })
}

// StoreLog implements raft.LogStore.
func (s *RetryingStore) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (s *RetryingStore) StoreLogs(entries []*raft.Log) error {
	began := time.Now()
	s.appendStarted.Store(&began)
	defer s.appendStarted.Store(nil)

	err := s.callForRaft("write log", func() error {
		defer s.watchForHang()()
		return s.Logs.StoreLogs(entries)
	})
	if err == nil && s.OnAppend != nil {
		var size int
		for _, e := range entries {
			size += len(e.Data)
		}
		s.OnAppend(len(entries), size)
	}
	return err
}

// ErrHung is the failure of a disk while an append has taken longer than Options.StallTimeout.
var ErrHung = errors.New("the disk does not respond")

// watchForHang records [ErrHung] once StallTimeout has passed, until the returned function is called.
func (s *RetryingStore) watchForHang() (stop func()) {
	const operation = "wait for a write"
	recorded := make(chan struct{})
	timer := time.AfterFunc(s.StallTimeout, func() {
		s.RecordResult(operation, ErrHung)
		close(recorded)
	})

	return func() {
		if !timer.Stop() {
			<-recorded
			s.RecordResult(operation, nil)
		}
	}
}

// DeleteRange implements raft.LogStore. It is not retried, because raft handles its errors without panicking.
func (s *RetryingStore) DeleteRange(first, last uint64) error {
	return CatchPanic(func() error { return s.Logs.DeleteRange(first, last) })
}

// Set implements raft.StableStore.
func (s *RetryingStore) Set(key, value []byte) error {
	return s.saveIfChanged(
		func() bool {
			old, err := s.Stable.Get(key)
			return err == nil && bytes.Equal(old, value)
		},
		func() error { return s.Stable.Set(key, value) },
	)
}

// saveIfChanged calls write to update the stable store, unless isStored reports that the value is already there.
// Unchanged values are common: raft saves its term at every start, and a sole voter always votes for itself. A retry
// always writes, because a value that can be read back after a failed write may not be durable.
func (s *RetryingStore) saveIfChanged(isStored func() bool, write func() error) error {
	tried := false
	return s.callForRaft("write raft state", func() error {
		if !tried && isStored() {
			return nil
		}
		tried = true
		return write()
	})
}

// Get implements raft.StableStore.
func (s *RetryingStore) Get(key []byte) (value []byte, err error) {
	err = s.callForRaft("read raft state", func() (err error) { value, err = s.Stable.Get(key); return err })
	return value, err
}

// SetUint64 implements raft.StableStore.
func (s *RetryingStore) SetUint64(key []byte, value uint64) error {
	return s.saveIfChanged(
		func() bool {
			old, err := s.Stable.GetUint64(key)
			return err == nil && old == value
		},
		func() error { return s.Stable.SetUint64(key, value) },
	)
}

// GetUint64 implements raft.StableStore.
func (s *RetryingStore) GetUint64(key []byte) (value uint64, err error) {
	err = s.callForRaft("read raft state", func() (err error) { value, err = s.Stable.GetUint64(key); return err })
	return value, err
}

var (
	_ raft.LogStore    = (*RetryingStore)(nil)
	_ raft.StableStore = (*RetryingStore)(nil)
)
