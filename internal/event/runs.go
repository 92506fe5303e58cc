package event

import (
	"maps"
	"time"
)

// MaxRuns is the number of runs that a node keeps of each job.
const MaxRuns = 20

// Run is a finished run of a scheduled module.
type Run struct {
	Namespace string `json:"namespace"`
	Module    string `json:"module"`
	// Time is when it began.
	Time time.Time     `json:"time"`
	Took time.Duration `json:"took"`
	// Error is why it has failed, if it has.
	Error string `json:"error,omitempty"`
	// Dropped names the timers of a successful run that were due after its timeout, if there were any.
	Dropped string `json:"dropped,omitempty"`
	// Node is as in [Event].
	Node string `json:"node"`
}

// Job returns the subject of the run's events.
func (r Run) Job() Subject { return Subject{Namespace: r.Namespace, Task: "job", Name: r.Module} }

// RecordRun records a run. Jobs move between nodes, so the caller says when the previous run that the cluster knows of
// was due, and whether it failed. A run with another result than its predecessor is an event. It returns the run
// as recorded, with an error that is safe to show.
func (l *Log) RecordRun(run Run, previousDue time.Time, previousFailed bool) Run {
	run.Error = sanitize(run.Error)

	l.mu.Lock()
	// This node's own last run may be newer than the cluster's, if it could not be stored.
	if localRuns := l.runs[run.Job()]; len(localRuns) > 0 && !localRuns[len(localRuns)-1].Time.Before(previousDue) {
		previousFailed = localRuns[len(localRuns)-1].Error != ""
	}
	l.pushRun(run)
	if run.Error != "" && !previousFailed { // not logged, because the module's logger has the error
		l.appendEvent(newEvent(time.Now(), Failing, run.Job(), run.Error))
	}
	l.mu.Unlock()

	if run.Error == "" && previousFailed {
		l.Add(time.Now(), Recovered, run.Job(), "")
	}
	return run
}

// pushRun appends a run. The caller holds mu.
func (l *Log) pushRun(run Run) {
	if l.runs == nil {
		l.runs = map[Subject][]Run{}
	}
	runs := append(l.runs[run.Job()], run)
	l.runs[run.Job()] = runs[max(len(runs)-MaxRuns, 0):]
	l.version++
}

// Runs returns up to n runs of each job. Those of one job are its latest, oldest first.
func (l *Log) Runs(n int) (all []Run) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, runs := range l.runs {
		all = append(all, runs[max(len(runs)-n, 0):]...)
	}
	return all
}

// RetainRunsIf drops the runs of modules that are no longer scheduled.
func (l *Log) RetainRunsIf(scheduled func(namespace, module string) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.runs, func(job Subject, _ []Run) bool { return !scheduled(job.Namespace, job.Name) })
}
