// Package backup writes backups to a directory on a schedule, and deletes old ones. The time of the newest file
// decides when the next one is due, so restarts and reloads neither add nor postpone backups.
package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/event"
)

const (
	// maxPause bounds how long the scheduler sleeps, and so the delay of a retry and of noticing that the clock was
	// set.
	maxPause = time.Minute
	// readyPause is how often a source that is not ready is asked again.
	readyPause = time.Second
)

// ErrNothingToBackUp is returned by [Source.Ready] while there is nothing to back up. After a loss, a backup of the
// new, empty store would be the newest file, and so the one that is restored.
var ErrNothingToBackUp = errors.New("the store has no resources")

// Options configure the backups. The zero value disables them.
type Options struct {
	// Dir is an absolute path.
	Dir string
	// Interval is the time between two backups, at least a second.
	Interval time.Duration
	// Keep is how many files of this node remain, at least one.
	Keep int
}

// Source is the store of a node.
type Source interface {
	// ID identifies the node's data directory.
	ID() string
	// Ready returns an error while a backup would not have the cluster's data.
	Ready(ctx context.Context) error
	// Backup writes a backup.
	Backup(ctx context.Context, w io.Writer) error
}

// Status is the state of the backups.
type Status struct {
	Options
	// Last is the newest verified backup, or the zero value.
	Last File
	// Problem is why the last attempt has failed or was not made, or nil.
	Problem error
	// NothingToBackUp is true while the source returns [ErrNothingToBackUp], which does not count as a Problem.
	NothingToBackUp bool
	// Failures counts the failed attempts of this process.
	Failures uint64
}

// Scheduler makes the backups of one node.
type Scheduler struct {
	source  Source
	logger  func() *zap.Logger
	changed chan struct{}

	mu     sync.Mutex
	status Status
}

// task is the name of scheduled backups in events.
const task = "backup"

// New returns a scheduler that is disabled until [Scheduler.Configure].
func New(source Source, logger func() *zap.Logger) *Scheduler {
	return &Scheduler{source: source, logger: logger, changed: make(chan struct{}, 1)}
}

// Configure changes the options. A backup in progress finishes with the previous ones.
func (s *Scheduler) Configure(options Options) {
	s.update(func(status *Status) { status.Options = options })
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// Status returns the current state.
func (s *Scheduler) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status
}

func (s *Scheduler) update(change func(*Status)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.status)
}

// Run makes backups until ctx is done. It follows changes of the options, and is idle while no directory is set.
func (s *Scheduler) Run(ctx context.Context) {
	var files series
	var previous Options
	for {
		var timer <-chan time.Time // nil, and so never ready, while backups are off
		options := s.Status().Options
		if options.Dir != "" {
			files = s.selectSeries(options.Dir, files)
			if options != previous {
				s.deleteSurplus(files, options.Keep)
			}
			wait := s.backUpIfDue(ctx, files, options)
			timer = time.After(min(wait, maxPause))
		} else if previous.Dir != "" {
			s.logger().Info("scheduled backups are turned off", event.TaskStateField(task))
		}
		previous = options

		select {
		case <-timer:
		case <-s.changed:
		case <-ctx.Done():
			return
		}
	}
}

// selectSeries returns the series, that is, the files, of this node in dir. If that is not the previous one, because
// the directory or the node's ID has changed, it loads the last backup of the new series.
func (s *Scheduler) selectSeries(dir string, previous series) series {
	files := series{dir: dir, node: s.source.ID()}
	if files != previous {
		s.loadLastBackup(files)
	}
	return files
}

// deleteSurplus applies a new value of [Options.Keep] to the existing files, and only logs an error.
func (s *Scheduler) deleteSurplus(files series, keep int) {
	if err := files.trimToKeep(time.Now(), keep); err != nil {
		s.logger().Warn("cannot delete surplus backups before the next one is written", zap.Error(err))
	}
}

// loadLastBackup finds the last backup of an earlier process or configuration.
func (s *Scheduler) loadLastBackup(files series) {
	last, err := files.newest(time.Now())
	if err != nil {
		s.logger().Warn("an earlier backup is unusable", zap.Error(err))
	}
	s.update(func(status *Status) {
		status.Last = last
		status.Problem = nil
	})
}

// sourceReady reports whether a backup can be made, and otherwise records why not.
func (s *Scheduler) sourceReady(ctx context.Context) bool {
	err := s.source.Ready(ctx)
	untouched := errors.Is(err, ErrNothingToBackUp)
	if untouched && !s.Status().NothingToBackUp {
		s.logger().Info("scheduled backups begin when the store has resources")
	}

	s.update(func(status *Status) {
		status.NothingToBackUp = untouched
		if untouched {
			status.Problem = nil
		} else if err != nil {
			status.Problem = err
		}
	})
	return err == nil
}

// backUpIfDue makes a backup if one is due, deletes the surplus ones, and returns how long to wait. A failure is logged
// and recorded in the status.
func (s *Scheduler) backUpIfDue(ctx context.Context, files series, options Options) time.Duration {
	began := time.Now()
	if age := began.Sub(s.Status().Last.Time); age >= 0 && age < options.Interval {
		return options.Interval - age
	}
	if !s.sourceReady(ctx) {
		return readyPause
	}

	err := s.backUp(ctx, files, began, options.Keep)
	if ctx.Err() != nil {
		return 0
	}
	if err != nil {
		s.logger().Error(
			"the scheduled backup failed", zap.String("dir", options.Dir), zap.Error(err), event.TaskStateField(task),
		)
		s.update(func(status *Status) {
			status.Problem = err
			status.Failures++
		})
		return options.Interval
	}

	s.update(func(status *Status) { status.Problem = nil })
	return time.Since(began) // pause for as long as the backup took, in case that exceeds the interval
}

// backUp writes the backup for a time, records it as the last one, and deletes all but the newest keep files.
func (s *Scheduler) backUp(ctx context.Context, files series, now time.Time, keep int) error {
	file, err := files.writeNew(now, func(w io.Writer) error { return s.source.Backup(ctx, w) })
	if err != nil {
		return err
	}
	s.logger().Info(
		"wrote a backup", zap.String("file", file.Path), zap.Int64("bytes", file.Size), event.TaskStateField(task),
	)
	s.update(func(status *Status) { status.Last = file })

	if err := files.deleteAllButNewest(file, keep); err != nil {
		return fmt.Errorf("delete old backups: %w", err)
	}
	return nil
}
