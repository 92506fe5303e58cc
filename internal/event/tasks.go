package event

import (
	"maps"
	"time"
)

const (
	// failureLapse is how long a task that only requests trigger counts as failing without another attempt. There is no
	// other sign that it is no longer in use.
	failureLapse = 15 * time.Minute

	// settleTime is how long a flapping task must work before it counts as recovered.
	settleTime = time.Minute

	// maxTasks bounds the tasks that requests can add. The number of other tasks is bounded by the stored resources.
	maxTasks = 10_000
)

// task is the state of a subject, such as a health check or a key fetch, that has failed.
type task struct {
	since, last time.Time   // its first and its latest failure
	message     string      // the message of the latest failure
	recovered   time.Time   // zero while it is failing
	flapping    bool        // it has failed again soon after a recovery
	stillExists func() bool // may be nil; see [Log.RecordResult]
}

func (t *task) isFailing() bool { return t != nil && t.recovered.IsZero() }

// RecordResult records whether a task works, for callers that log its result themselves. Only a change of state is an
// event. A task is failing until err is nil, or until stillExists, which may be nil, returns false.
func (l *Log) RecordResult(s Subject, err error, stillExists func() bool) (changed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, changed = l.set(s, err, stillExists)
	return changed
}

// set is [Log.RecordResult] for a caller that holds mu. It also returns the event, if the state has changed.
func (l *Log) set(s Subject, err error, stillExists func() bool) (e Event, changed bool) {
	state := l.tasks[s]
	now := time.Now()
	switch {
	case err == nil && !state.isFailing(): // it still works
		return e, false
	case err == nil: // it has recovered
		state.recovered = now
		e = newEvent(now, Recovered, s, "")
	case state.isFailing(): // it is still failing
		state.last = now
		state.message = err.Error()
		state.stillExists = stillExists
		return e, false
	default: // it has begun to fail
		if l.tasks == nil {
			l.tasks = map[Subject]*task{}
		}
		flapping := state != nil && now.Sub(state.recovered) < settleTime
		l.tasks[s] = &task{since: now, last: now, message: err.Error(), flapping: flapping, stillExists: stillExists}
		e = newEvent(now, Failing, s, err.Error())
	}

	l.appendEvent(e)
	return e, true
}

// RecordAttempt records the result of work that may happen for every request, and logs a change of its state.
func (l *Log) RecordAttempt(s Subject, err error) {
	if !l.mustRecord(s, err) {
		return
	}

	now := time.Now()
	l.mu.Lock()
	e, changed := l.set(s, err, func() bool { return time.Since(now) < failureLapse })
	l.mu.Unlock()
	if changed {
		l.logEvent(e)
	}
}

// mustRecord reports whether the result of an attempt must be recorded. A failure must, unless it would add a task
// beyond maxTasks. A success must only if it ends a failure, which for a flapping task takes settleTime.
func (l *Log) mustRecord(s Subject, err error) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()

	t := l.tasks[s]
	if err != nil {
		return t != nil || len(l.tasks) < maxTasks
	}
	return t.isFailing() && (!t.flapping || time.Since(t.last) >= settleTime)
}

// Failing returns an event for each task that is failing now, with the time of its first failure and the message of its
// latest. It does not include jobs, whose last run may have been on another node.
func (l *Log) Failing() (events []Event) {
	l.ForgetResolved()
	l.mu.RLock()
	defer l.mu.RUnlock()
	for s, t := range l.tasks {
		if t.isFailing() {
			events = append(events, newEvent(t.since, Failing, s, t.message))
		}
	}
	return events
}

// ForgetResolved forgets what is over: expired warnings, tasks that have worked for settleTime since they recovered,
// and tasks whose subject no longer exists. Their events remain.
func (l *Log) ForgetResolved() {
	toForget := l.forgetExpired()

	// Keep the tasks whose subjects still exist. The stillExists callbacks run without l.mu, because they take locks
	// that their owners hold while they call RecordResult.
	maps.DeleteFunc(toForget, func(_ Subject, t task) bool { return t.stillExists() })

	l.mu.Lock()
	defer l.mu.Unlock()
	// A task that has failed again in the meantime stays.
	for s, checked := range toForget {
		if t := l.tasks[s]; t != nil && t.last.Equal(checked.last) {
			delete(l.tasks, s)
		}
	}
}

// forgetExpired forgets expired warnings, and tasks that have worked for settleTime since they recovered. It returns
// copies of the remaining tasks that have a stillExists callback.
func (l *Log) forgetExpired() map[Subject]task {
	l.mu.Lock()
	defer l.mu.Unlock()

	allExpired := func(_ warningKey, recent []warning) bool { return recent[len(recent)-1].isExpired() }
	maps.DeleteFunc(l.recentWarnings, allExpired)

	checkable := map[Subject]task{}
	for s, t := range l.tasks {
		if !t.isFailing() && time.Since(t.recovered) >= settleTime {
			delete(l.tasks, s)
		} else if t.stillExists != nil {
			checkable[s] = *t
		}
	}
	return checkable
}
