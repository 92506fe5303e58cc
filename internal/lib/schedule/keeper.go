package schedule

import (
	"context"
	"errors"
	"sync"
	"time"
)

const (
	// retryPause is how long a node waits before it asks the cluster again whether a run is its own.
	retryPause = 5 * time.Second
	// busyPause is how long a run that is due waits before it tries the lock of its job again.
	busyPause = 250 * time.Millisecond
	// maxSleep bounds how late a run can be if the clock of the node is set.
	maxSleep = time.Minute
)

// Job is what runs at the times of a schedule. Two Jobs with equal fields are the same job.
type Job struct {
	// Name distinguishes it from other jobs in the cluster.
	Name string
	// Schedule is what [Parse] reads.
	Schedule string
	// Since is when the job began to exist. Runs that were due earlier are not made up for.
	Since time.Time
}

// Keeper runs scheduled jobs. Each run takes place on one of the nodes that have a Keeper, and two runs of a job never
// overlap. Runs that were missed, because no node was up or the job was still running, are made up for by a single run.
type Keeper struct {
	// Jobs returns the current jobs, and a channel that is closed when they may have changed.
	Jobs func() ([]Job, <-chan struct{})
	// IsSlotClaimed reports whether a node is known to have claimed this run of a job or a later one. It may be out of
	// date.
	IsSlotClaimed func(job, slot string) bool
	// RunIfUnlocked calls run while it holds the cluster's lock of a job, or reports that the lock is busy. The context
	// of run ends with ctx, or when the lock is lost.
	RunIfUnlocked func(ctx context.Context, job string, run func(context.Context)) (busy bool, err error)
	// ClaimSlot claims a run of a job. It reports whether this node is the first to claim that run or a later one.
	ClaimSlot func(ctx context.Context, job, slot string) (bool, error)
	// Run runs a job that was due at a time.
	Run func(ctx context.Context, job Job, due time.Time) error
	// OnRunEnded receives the result of Run, after the lock is released.
	OnRunEnded func(ctx context.Context, job Job, due time.Time, err error)
	// OnStartFailed receives the reason why a job cannot run yet.
	OnStartFailed func(job Job, err error)
}

// Slot names the run that is due at a time. The names sort in the order of their times.
func Slot(due time.Time) string { return due.UTC().Format(time.RFC3339) }

// RunJobs runs jobs until ctx ends, and then waits for the runs in progress.
func (k *Keeper) RunJobs(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()

	cancels := map[Job]context.CancelFunc{}
	for {
		jobs, changed := k.Jobs()
		cancels = k.updateJobs(ctx, &running, cancels, jobs)

		select {
		case <-changed:
		case <-ctx.Done():
			for _, cancel := range cancels {
				cancel()
			}
			return
		}
	}
}

// updateJobs starts the jobs that are new, in running, and stops those that are gone. previous has the functions that
// stop the jobs so far, and must not be used again. It returns those of the current jobs.
func (k *Keeper) updateJobs(
	ctx context.Context, running *sync.WaitGroup, previous map[Job]context.CancelFunc, jobs []Job,
) map[Job]context.CancelFunc {
	current := make(map[Job]context.CancelFunc, len(jobs))
	for _, job := range jobs {
		if cancel := previous[job]; cancel != nil {
			current[job] = cancel
			delete(previous, job)
			continue
		}
		whileScheduled, cancel := context.WithCancel(ctx)
		current[job] = cancel
		running.Go(func() { k.runOnSchedule(ctx, whileScheduled, job) })
	}

	for _, cancel := range previous {
		cancel()
	}
	return current
}

// runOnSchedule runs a job at its times until the context whileScheduled ends, as it does when the job is removed. A
// run that is in progress then continues until ctx ends.
func (k *Keeper) runOnSchedule(ctx, whileScheduled context.Context, job Job) {
	schedule, err := Parse(job.Schedule)
	if err != nil {
		k.OnStartFailed(job, err)
		return
	}

	lastHandled := job.Since
	for {
		// Make up for the latest missed run, if there is one.
		due := schedule.LastAtOrBefore(time.Now())
		if !due.After(lastHandled) {
			due = schedule.Next(time.Now())
		}
		if due.IsZero() || !sleepUntil(whileScheduled, due) { // a zero time means that the schedule has no further run
			return
		}
		if time.Now().Before(due) { // the clock was set back, so an earlier run may be next
			continue
		}

		busy, err := k.runIfUnclaimed(ctx, job, due)
		var pause time.Duration
		switch {
		case err != nil:
			if whileScheduled.Err() == nil {
				k.OnStartFailed(job, err)
			}
			pause = retryPause
		case busy:
			pause = busyPause
		default: // this node or another has taken the run
			lastHandled = due
			if schedule.LastAtOrBefore(time.Now()).After(due) {
				pause = busyPause // a job that is always late must not starve a manual run
			}
		}

		if !sleepUntil(whileScheduled, time.Now().Add(pause)) {
			return
		}
	}
}

// runIfUnclaimed runs a job unless another node has claimed the run, or the job is busy. It claims the run only while
// it holds the lock, so that no run is lost if a node dies while it waits for the lock.
func (k *Keeper) runIfUnclaimed(ctx context.Context, job Job, due time.Time) (busy bool, err error) {
	if k.IsSlotClaimed(job.Name, Slot(due)) {
		return false, nil
	}

	var claimed bool
	var claimErr, runErr error
	busy, err = k.RunIfUnlocked(ctx, job.Name, func(locked context.Context) {
		claimed, claimErr = k.ClaimSlot(locked, job.Name, Slot(due))
		if claimed {
			runErr = k.Run(locked, job, due)
		}
	})

	if claimed {
		k.OnRunEnded(ctx, job, due, runErr)
	}
	return busy, errors.Join(err, claimErr)
}

// sleepUntil sleeps until the node's wall clock shows the given time, even if the clock is set forward. It returns
// early if the clock is set back. It returns false if ctx has ended.
func sleepUntil(ctx context.Context, at time.Time) bool {
	at = at.Round(0) // strips the monotonic reading, so that the wall clock counts
	lastLeft := time.Until(at)
	for {
		left := time.Until(at)
		if left <= 0 || left > lastLeft {
			return ctx.Err() == nil
		}
		lastLeft = left

		select {
		case <-time.After(min(left, maxSleep)):
		case <-ctx.Done():
			return false
		}
	}
}
