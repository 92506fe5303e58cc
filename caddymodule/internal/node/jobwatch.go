package node

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// jobWatchInterval is how often a node looks for runs that have lost their node.
const jobWatchInterval = 2 * time.Second

// watchJobs makes the changes to each [jobStatus] that no run can make, until ctx ends. Every node watches every job,
// because a killed node may never return. The writes are conditional, so only one node succeeds.
func (n *Node) watchJobs(ctx context.Context) {
	tick := time.NewTicker(jobWatchInterval)
	defer tick.Stop()

	var earlier []*resource.Module
	for {
		modules, changed := n.Gateway.ScheduledModules()
		for _, m := range earlier {
			n.forgetFailureIfUnscheduled(ctx, m.Key())
		}
		earlier = modules

		select {
		case <-changed:
		case <-tick.C:
			n.failInterruptedRuns(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// forgetFailureIfUnscheduled lets a module that has lost its schedule start afresh if it gets one again.
func (n *Node) forgetFailureIfUnscheduled(ctx context.Context, module resource.Key) {
	if n.Gateway.CheckHasSchedule(module) == nil {
		return
	}
	status, err := n.readJobStatus(module)
	if err != nil || (status.Failure == nil && !status.Running) {
		return
	}

	// This fails on all nodes but one. If it fails on all, the job's next run corrects the record.
	_ = n.writeJobStatus(ctx, module, jobStatus{Slot: status.Slot}, state.IfVersion(status.version))
}

// failInterruptedRuns records as failed the runs that have neither a result nor the lock of their job.
func (n *Node) failInterruptedRuns(ctx context.Context) {
	for module, status := range n.jobStatuses {
		if !status.Running {
			continue
		}

		_, isLocked, err := n.Store.DB().Get(resource.Key{Kind: state.Lock, Name: jobName(module)})
		if err == nil && !isLocked {
			n.failInterruptedRun(ctx, module, status)
		}
	}
}

// failInterruptedRun records as failed the run that status says is in progress, and returns the new status. It records
// nothing if the stored status has changed, as when the run has ended after all or another node was faster.
func (n *Node) failInterruptedRun(ctx context.Context, module resource.Key, status jobStatus) jobStatus {
	wasFailing := status.Failure != nil
	status.Running = false
	status.Failure = &event.Run{
		Namespace: module.Namespace,
		Module:    module.Name,
		Time:      status.Began,
		Error:     "the run did not finish, because its node stopped or lost contact with the cluster",
		Node:      status.Node,
	}
	if n.writeJobStatus(ctx, module, status, state.IfVersion(status.version)) != nil {
		return status // if the run is still without a result, the next check tries again
	}

	job := jobName(module)
	n.Events().RecordRun(*status.Failure, status.Began, wasFailing)
	n.logger().Warn("a scheduled run did not finish", zap.String("job", job), zap.String("node", status.Node))

	// Tell [Node.Schedules] too. After an error, the run's node does that when it returns.
	last, err := n.lastRun(job)
	if err == nil && last.slot != "" && last.slot == status.Slot && !last.done {
		_, _ = n.claimSlot(ctx, failedRunPrefix+job, last.slot)
	}
	return status
}
