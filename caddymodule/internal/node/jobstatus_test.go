package node

import (
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/lib/schedule"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

const (
	workingJob = `export const scheduled = () => {}`
	failingJob = `export const scheduled = () => { throw new Error("no") }`
)

// testJob is a yearly job on a node whose background work for schedules has ended, so that a test decides what runs.
type testJob struct {
	t    *testing.T
	node *Node
	key  resource.Key
}

func newTestJob(t *testing.T, code string) testJob {
	t.Helper()
	j := testJob{t, start(t, Key{Memory: true}), resource.Key{Kind: "module", Namespace: "default", Name: "export"}}
	j.node.endSchedules()
	j.store(code, "@yearly")
	return j
}

func (j testJob) store(code, when string) {
	j.t.Helper()
	m := &resource.Module{
		Name: j.key.Name, Namespace: j.key.Namespace, Type: resource.JavaScript, Schedule: when, Payload: []byte(code),
	}
	if _, err := j.node.Writer().Put(j.t.Context(), m, state.Condition{}); err != nil {
		j.t.Fatal(err)
	}
}

// run runs the job by hand. Its error shows in what [testJob.want] checks.
func (j testJob) run() { _ = j.node.RunScheduled(j.t.Context(), j.key) }

// want checks that the gauge and the status agree on whether the job is failing, and how many runs are listed.
func (j testJob) want(when string, failing bool, runs int) {
	j.t.Helper()
	if got, found := j.gauge(); !found || got != boolToFloat(failing) {
		j.t.Errorf("dgate_job_failing %s = %v (found: %t), want %v", when, got, found, boolToFloat(failing))
	}

	query := traffic.Query{Limit: 10}
	if got := j.node.Stats.Events(j.t.Context(), query).Failing; (len(got) == 1) != failing {
		j.t.Errorf("failing tasks %s = %v, want the job among them: %t", when, got, failing)
	}
	if got := j.node.Stats.Runs(j.t.Context(), query).Runs; len(got) != runs {
		j.t.Errorf("runs %s = %+v, want %d", when, got, runs)
	}
}

func (j testJob) gauge() (value float64, found bool) {
	j.t.Helper()
	families, err := j.node.Metrics().Gather()
	if err != nil {
		j.t.Fatal(err)
	}
	for _, family := range families {
		if family.GetName() == "dgate_job_failing" {
			return family.GetMetric()[0].GetGauge().GetValue(), true
		}
	}
	return 0, false
}

func TestJobFailsUntilItSucceedsOrIsRemoved(t *testing.T) {
	j := newTestJob(t, failingJob)
	j.want("before the first run", false, 0)
	j.run()
	j.want("after a failure", true, 1)
	j.store(workingJob, "@yearly")
	j.want("after an edit", true, 1)
	j.run()
	j.want("after a success", false, 2)

	j.store(failingJob, "@yearly")
	j.run()
	j.node.Events().RetainRunsIf(func(string, string) bool { return false })
	j.want("after the node has lost its runs", true, 1)

	j.store(failingJob, "")
	if value, found := j.gauge(); found {
		t.Errorf("dgate_job_failing without a schedule = %v, want no series", value)
	}
	j.node.forgetFailureIfUnscheduled(t.Context(), j.key)
	j.store(failingJob, "@yearly")
	j.want("with a new schedule", false, 0)
}

func TestRunNamesDroppedTimers(t *testing.T) {
	j := newTestJob(t, `export const scheduled = () => { setTimeout(() => {}, 36e5) }`)
	j.run()

	runs := j.node.Stats.Runs(t.Context(), traffic.Query{Limit: 10}).Runs
	const want = "timers due after the timeout of 30s: 1h0m0s"
	if len(runs) != 1 || runs[0].Error != "" || runs[0].Dropped != want {
		t.Errorf("runs = %+v, want a successful one that has dropped %q", runs, want)
	}
}

func TestRunWithoutItsLockHasFailed(t *testing.T) {
	j := newTestJob(t, workingJob)
	lock, err := j.node.Store.Lock(t.Context(), jobName(j.key))
	if err != nil {
		t.Fatal(err)
	}

	j.node.storeRunBegan(t.Context(), j.key, time.Now())
	j.node.failInterruptedRuns(t.Context())
	j.want("during a run", false, 0)

	if err := lock.Unlock(t.Context()); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		j.node.failInterruptedRuns(t.Context())
		j.want("after the lock is gone", true, 1)
	}

	j.node.storeRunBegan(t.Context(), j.key, time.Now())
	j.want("during the next run", true, 1)
	j.run()
	j.want("after a run that follows a killed one at once", false, 3)
}

// A node of release 0.10.0 stores only the slots of its results.
func TestRunsOfOlderNodesCount(t *testing.T) {
	j := newTestJob(t, workingJob)
	runOnOlderNode := func(resultPrefix string, year int) {
		slot := schedule.Slot(time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC))
		j.node.storeRunResult(t.Context(), jobName(j.key), slot)
		j.node.storeRunResult(t.Context(), resultPrefix+jobName(j.key), slot)
	}

	runOnOlderNode(failedRunPrefix, 2001)
	j.want("after a failure", true, 1)
	runOnOlderNode(doneRunPrefix, 2002)
	j.want("after a success", false, 0)
	runOnOlderNode(failedRunPrefix, 2003)
	j.run()
	j.want("after a failure, and a success on this node", false, 1)
}
