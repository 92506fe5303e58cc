package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// jobStatusPrefix is prepended to a job name to form the key of its [jobStatus].
const jobStatusPrefix = "status/"

// jobStatus is the replicated record of how a job's runs went, scheduled or manual. A run writes it when it begins and
// when it ends, both while it holds the job's lock. Unlike the runs in a node's events, it outlives the node.
type jobStatus struct {
	// Began is when the latest run began, and Node is the name of its node.
	Began time.Time `json:"began,omitzero"`
	Node  string    `json:"node,omitempty"`
	// Running is true until the result of that run is stored.
	Running bool `json:"running,omitempty"`
	// Failure is the last run that has ended, if it failed.
	Failure *event.Run `json:"failure,omitempty"`
	// Slot is the last scheduled run that the record accounts for. A result for a later slot was stored by a release
	// before 0.11.0, or by a node that was killed before it wrote this record.
	Slot string `json:"slot,omitempty"`

	version uint64 // of the stored record, or 0 if there is none
}

func jobStatusKey(module resource.Key) resource.Key {
	return resource.Key{Kind: state.Job, Name: jobStatusPrefix + jobName(module)}
}

// readJobStatus returns the status of a module's job, including the result of a run that has not written the record.
func (n *Node) readJobStatus(module resource.Key) (jobStatus, error) {
	db := n.Store.DB()
	if db == nil {
		return jobStatus{}, errors.New("the store is not open")
	}

	doneSlot, _, doneErr := n.Store.LastRun(doneRunPrefix + jobName(module))
	failedSlot, failedNode, failedErr := n.Store.LastRun(failedRunPrefix + jobName(module))
	if err := errors.Join(doneErr, failedErr); err != nil {
		return jobStatus{}, err
	}

	record, found, err := db.Get(jobStatusKey(module))
	if err != nil {
		return jobStatus{}, err
	}
	status := jobStatus{version: record.Version}
	if found {
		if err := json.Unmarshal(record.Data, &status); err != nil {
			return jobStatus{}, err
		}
	}

	slot := max(doneSlot, failedSlot) // slots sort by time
	if slot <= status.Slot {
		return status, nil
	}

	due, err := time.Parse(time.RFC3339, slot)
	status = jobStatus{Began: due, Slot: slot, version: record.Version}
	if failedSlot > doneSlot {
		status.Failure = &event.Run{
			Namespace: module.Namespace,
			Module:    module.Name,
			Time:      due,
			Error:     "the cause is in the node's log",
			Node:      n.Store.NameOf(failedNode),
		}
	}
	return status, err
}

// writeJobStatus stores the status of a module's job, if cond holds.
func (n *Node) writeJobStatus(ctx context.Context, module resource.Key, status jobStatus, cond state.Condition) error {
	data, err := json.Marshal(status)
	if err != nil {
		return err
	}

	outcome, err := n.Store.Propose(ctx, state.Op{Key: jobStatusKey(module), Data: data, If: cond})
	return cmp.Or(err, outcome.Err)
}

// storeRunBegan stores that this node begins a run, and returns the status before it. The caller holds the job's lock.
// An error is only logged, because the run matters more than its record.
func (n *Node) storeRunBegan(ctx context.Context, module resource.Key, began time.Time) (previous jobStatus) {
	previous, readErr := n.readJobStatus(module)
	if previous.Running { // its node no longer has the lock
		previous = n.failInterruptedRun(ctx, module, previous)
	}

	claimedSlot, _, claimErr := n.Store.LastRun(jobName(module))
	writeErr := n.writeJobStatus(ctx, module, jobStatus{
		Began:   began,
		Node:    n.Store.NameOf(n.Store.ID()),
		Running: true,
		Failure: previous.Failure,
		Slot:    max(previous.Slot, claimedSlot),
	}, state.Condition{})

	if err := errors.Join(readErr, claimErr, writeErr); err != nil {
		n.logger().Warn(
			"failed to store the start of a scheduled run", zap.String("job", jobName(module)), zap.Error(err),
		)
	}
	return previous
}

// storeRunEnded stores the result of a run of this node, unless a later run has begun.
func (n *Node) storeRunEnded(ctx context.Context, module resource.Key, run event.Run) {
	n.retryStoringResult(ctx, jobName(module), func(ctx context.Context) error {
		status, err := n.readJobStatus(module)
		if err != nil || !status.Began.Equal(run.Time) {
			return err
		}

		run.Node = status.Node
		status.Running = false
		status.Failure = nil
		if run.Error != "" {
			status.Failure = &run
		}
		return n.writeJobStatus(ctx, module, status, state.IfVersion(status.version))
	})
}

// jobStatuses yields the scheduled modules with the status of their jobs. It skips those that cannot be read; the
// node reports a damaged store elsewhere.
func (n *Node) jobStatuses(yield func(resource.Key, jobStatus) bool) {
	modules, _ := n.Gateway.ScheduledModules()
	for _, m := range modules {
		status, err := n.readJobStatus(m.Key())
		if err != nil {
			continue
		}
		if !yield(m.Key(), status) {
			return
		}
	}
}

// failedRuns yields the last run of each job that is failing.
func (n *Node) failedRuns(yield func(event.Run) bool) {
	for _, status := range n.jobStatuses {
		if status.Failure != nil && !yield(*status.Failure) {
			return
		}
	}
}
