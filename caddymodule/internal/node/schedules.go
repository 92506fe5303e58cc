package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/lib/schedule"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/raftstorage"
)

const (
	// jobPrefix is the prefix of the job name of a scheduled module: "schedule/<namespace>/<module>".
	jobPrefix = "schedule/"
	// doneRunPrefix and failedRunPrefix are prepended to a job name to form the key that records the result of its last
	// run.
	doneRunPrefix, failedRunPrefix = "done/", "failed/"
	// recordRetryDelay is the delay before retrying to store the result of a run.
	recordRetryDelay = 5 * time.Second
	// maxClockSkew is how far a run's time may be ahead of the cluster's. Beyond that, it comes from a wrong clock.
	maxClockSkew = time.Minute
)

// jobOf returns the cluster job for a scheduled module.
func jobOf(m *resource.Module) schedule.Job {
	return schedule.Job{Name: jobName(m.Key()), Schedule: m.Schedule, Since: m.UpdatedAt}
}

// jobName returns the name of a scheduled module's job, which is also the name of the job's lock.
func jobName(module resource.Key) string { return jobPrefix + module.Namespace + "/" + module.Name }

// moduleOfJob is the inverse of [jobName].
func moduleOfJob(job string) resource.Key {
	namespace, name, _ := strings.Cut(strings.TrimPrefix(job, jobPrefix), "/")
	return resource.Key{Kind: "module", Namespace: namespace, Name: name}
}

// scheduler returns the scheduler for modules. Each scheduled run happens on only one node of the cluster: the one that
// takes the job's lock and claims the run's slot (its due time).
func (n *Node) scheduler() *schedule.Keeper {
	return &schedule.Keeper{
		Jobs:          n.scheduledJobs,
		IsSlotClaimed: n.mustSkipRun,
		RunIfUnlocked: n.runIfUnlocked,
		ClaimSlot:     n.claimSlot,
		Run: func(ctx context.Context, job schedule.Job, due time.Time) error {
			return n.runJob(ctx, moduleOfJob(job.Name), due)
		},
		OnRunEnded: func(ctx context.Context, job schedule.Job, due time.Time, err error) {
			prefix := doneRunPrefix
			if err != nil {
				prefix = failedRunPrefix // the cause is in the log
			}
			n.storeRunResult(ctx, prefix+job.Name, schedule.Slot(due))
		},
		OnStartFailed: func(job schedule.Job, err error) {
			n.logger().Warn("failed to start a scheduled run", zap.String("job", job.Name), zap.Error(err))
		},
	}
}

// scheduledJobs returns the jobs of the scheduled modules, and a channel that signals a change of them. It also forgets
// the recorded runs of modules that are no longer scheduled.
func (n *Node) scheduledJobs() ([]schedule.Job, <-chan struct{}) {
	modules, changed := n.Gateway.ScheduledModules()
	n.Events().RetainRunsIf(func(namespace, name string) bool {
		return n.Gateway.CheckHasSchedule(resource.Key{Kind: "module", Namespace: namespace, Name: name}) == nil
	})

	jobs := make([]schedule.Job, len(modules))
	for i, m := range modules {
		jobs[i] = jobOf(m)
	}
	return jobs, changed
}

// runIfUnlocked calls run while holding the lock of a job. If the lock is held elsewhere, it reports busy instead.
func (n *Node) runIfUnlocked(ctx context.Context, job string, run func(context.Context)) (busy bool, err error) {
	lock, err := n.Store.TryLock(ctx, job)
	if lock == nil {
		return err == nil, err
	}
	n.runWithLock(ctx, lock, run)
	return false, nil
}

// latestClaimableSlot returns the last slot that a node with a correct clock could claim now. A slot is the due time of
// a run, as a text that sorts by time.
func (n *Node) latestClaimableSlot() string {
	return schedule.Slot(n.Store.JobTime().Add(maxClockSkew))
}

// mustSkipRun reports whether this node must skip the run of a job that is due at slot.
func (n *Node) mustSkipRun(job, slot string) bool {
	latest := n.latestClaimableSlot()
	if slot > latest { // this node's clock is ahead, so the others will run the job in time
		return true
	}

	// Skip a slot that is claimed already, unless the last claim lies in the future and so comes from a wrong clock.
	// If the last claim cannot be read, do not skip: the scheduler then tries to claim the slot, and reports a failure
	// to do so.
	last, _, err := n.Store.LastRun(job)
	return err == nil && last >= slot && last <= latest
}

// claimSlot stores a slot as the last of a job, and reports whether this call is the first for it.
func (n *Node) claimSlot(ctx context.Context, job, slot string) (bool, error) {
	return n.Store.OnceUpTo(ctx, job, slot, n.latestClaimableSlot())
}

// RunScheduled waits until no node is running the scheduled module, and then runs it on this node.
func (n *Node) RunScheduled(ctx context.Context, module resource.Key) error {
	if err := n.Gateway.CheckHasSchedule(module); err != nil {
		return err
	}

	lock, err := n.Store.Lock(ctx, jobName(module))
	if err != nil {
		return err
	}
	n.runWithLock(ctx, lock, func(ctx context.Context) { err = n.runJob(ctx, module, time.Now()) })
	return err
}

// runJob runs a scheduled module, and records the run in the events and the [jobStatus]. The caller holds the job's
// lock.
func (n *Node) runJob(ctx context.Context, module resource.Key, due time.Time) error {
	run := event.Run{Namespace: module.Namespace, Module: module.Name, Time: time.Now().UTC()}
	previous := n.storeRunBegan(ctx, module, run.Time)

	secretGeneration, _ := n.Data.SecretGeneration(ctx) // 0 after an error, which differs from every generation
	began := time.Now()
	dropped, err := n.Gateway.RunScheduled(ctx, module, due)
	run.Took = time.Since(began)

	// A module that was deleted meanwhile gets no event and no failure, because no later run could report its recovery.
	if n.Gateway.CheckHasSchedule(module) == nil {
		if err != nil {
			run.Error = n.jobError(ctx, module, err, secretGeneration)
		} else {
			run.Dropped = dropped
		}
		run = n.Events().RecordRun(run, previous.Began, previous.Failure != nil)
	}

	n.storeRunEnded(ctx, module, run)
	return err
}

// runWithLock calls run and then releases lock. If the lock is lost, run's context is canceled before another node can
// acquire the lock.
func (n *Node) runWithLock(ctx context.Context, lock *raftstorage.Lock, run func(context.Context)) {
	defer func() {
		unlockCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), exitTimeout)
		defer cancel()
		if err := lock.Unlock(unlockCtx); err != nil {
			n.logger().Warn(
				"failed to unlock a scheduled job; retrying in the background",
				zap.String("job", lock.Name),
				zap.Error(err),
			)
		}
	}()

	lockedCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop := context.AfterFunc(lock.Context(), func() {
		cancel(fmt.Errorf("canceled because this node lost the job's lock: %w", context.Cause(lock.Context())))
	})
	defer stop()
	run(lockedCtx)
}

// startSchedules runs scheduled modules in the background until ctx ends or endSchedules is called.
func (n *Node) startSchedules(ctx context.Context) {
	ctx, cancel := context.WithCancelCause(ctx)
	ended := make(chan struct{})
	n.endSchedules = func() {
		cancel(errors.New("canceled because Caddy is stopping"))
		<-ended
	}
	go func() {
		defer close(ended)
		n.followSchedules(ctx)
	}()
}

// followSchedules runs scheduled modules until ctx ends. It first records as failed any runs that were in progress
// when this node was killed.
func (n *Node) followSchedules(ctx context.Context) {
	if n.settings.Load().ManualSchedules {
		return
	}

	var recording sync.WaitGroup
	defer recording.Wait()
	modules, _ := n.Gateway.ScheduledModules()
	for _, m := range modules {
		job := jobOf(m).Name
		run, err := n.lastRun(job)
		if err != nil {
			n.logger().Warn("failed to read the last run of a scheduled module", zap.String("job", job), zap.Error(err))
		} else if run.nodeID == n.Store.ID() && !run.done && !run.failed {
			n.logger().Warn("a scheduled run did not finish before Caddy exited", zap.String("job", job))
			recording.Go(func() { n.storeRunResult(ctx, failedRunPrefix+job, run.slot) })
		}
	}

	recording.Go(func() { n.watchJobs(ctx) })
	n.scheduler().RunJobs(ctx)
}

// storeRunResult stores the result of a scheduled run for [Node.Schedules] to report. name is the job name prefixed
// with doneRunPrefix or failedRunPrefix, and slot is the run's due time.
func (n *Node) storeRunResult(ctx context.Context, name, slot string) {
	n.retryStoringResult(ctx, name, func(ctx context.Context) error {
		_, err := n.claimSlot(ctx, name, slot)
		return err
	})
}

// retryStoringResult calls store again after each error, such as a missing leader. After ctx is canceled, it makes one
// final attempt. name identifies the result in the log.
func (n *Node) retryStoringResult(ctx context.Context, name string, store func(context.Context) error) {
	for {
		isLastAttempt := ctx.Err() != nil
		attemptCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), exitTimeout)
		err := store(attemptCtx)
		cancel()

		if err == nil {
			return
		}
		if isLastAttempt {
			n.logger().Warn("failed to store the result of a scheduled run", zap.String("job", name), zap.Error(err))
			return
		}

		select {
		case <-time.After(recordRetryDelay):
		case <-ctx.Done():
		}
	}
}

// lastRun describes the most recent run of a job on any node.
type lastRun struct {
	slot, nodeID string // the due time and the node's ID; empty if the job never ran
	done, failed bool   // both false while the run is in progress
}

// lastRun reads from the store when and where a job last ran, and with what result.
func (n *Node) lastRun(job string) (run lastRun, err error) {
	if run.slot, run.nodeID, err = n.Store.LastRun(job); err != nil || run.slot == "" {
		return run, err
	}

	lastDoneSlot, _, err := n.Store.LastRun(doneRunPrefix + job)
	if err != nil {
		return run, err
	}
	lastFailedSlot, _, err := n.Store.LastRun(failedRunPrefix + job)
	run.done = lastDoneSlot == run.slot
	run.failed = lastFailedSlot == run.slot && !run.done // a restarted node may have marked a completed run as failed
	return run, err
}

// Schedules lists the scheduled modules with their last and next runs.
func (n *Node) Schedules() ([]adminext.Schedule, error) {
	modules, _ := n.Gateway.ScheduledModules()
	list := make([]adminext.Schedule, len(modules))
	for i, m := range modules {
		job := jobOf(m)
		parsed, err := schedule.Parse(m.Schedule)
		if err != nil {
			return nil, fmt.Errorf("module %s: %w", m.Name, err)
		}

		list[i] = adminext.Schedule{
			Namespace: m.Namespace, Module: m.Name, Schedule: m.Schedule, Next: parsed.Next(time.Now()),
		}

		run, err := n.lastRun(job.Name)
		if err != nil {
			return nil, err
		}
		if last, err := time.Parse(time.RFC3339, run.slot); err == nil { // the slot is empty if the job never ran
			list[i].Last = &last
			list[i].Node = run.nodeID
			list[i].Failed = run.failed
		}
	}
	return list, nil
}
