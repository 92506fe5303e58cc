package event

import (
	"maps"
	"time"
)

const (
	// lapse is how long a task that only requests trigger counts as failing without another attempt. Nothing else says
	// that it is no longer in use.
	lapse = 15 * time.Minute
	// settle is how long a flapping task must work before it has recovered.
	settle = time.Minute
	// maxTasks bounds the tasks that requests can add. The number of the others follows from the resources.
	maxTasks = 10_000
)

// task is the state of a subject that has failed.
type task struct {
	since, last time.Time // its first and its latest failure
	message     string    // of the latest
	recovered   time.Time // zero while it is failing
	flapping    bool      // it has failed again soon after a recovery
	current     func() bool
}

func (t *task) failing() bool { return t != nil && t.recovered.IsZero() }

// Set records whether a task works, for callers that log its result themselves. Only a change of state is an event.
// A task is failing until err is nil, or until current, which may be nil, reports that it no longer exists.
func (l *Log) Set(s Subject, err error, current func() bool) (changed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, changed = l.set(s, err, current)
	return changed
}

func (l *Log) set(s Subject, err error, current func() bool) (e Event, changed bool) {
	t, now := l.tasks[s], time.Now()
	switch {
	case err == nil && !t.failing():
		return e, false
	case err == nil:
		t.recovered = now
		e = newEvent(now, Recovered, s, "")
	case t.failing():
		t.last, t.message, t.current = now, err.Error(), current
		return e, false
	default:
		if l.tasks == nil {
			l.tasks = map[Subject]*task{}
		}
		flapping := t != nil && now.Sub(t.recovered) < settle
		l.tasks[s] = &task{since: now, last: now, message: err.Error(), flapping: flapping, current: current}
		e = newEvent(now, Failing, s, err.Error())
	}
	l.push(e)
	return e, true
}

// Attempted records the result of work that may happen for every request, and logs a change of its state.
func (l *Log) Attempted(s Subject, err error) {
	if !l.matters(s, err) {
		return
	}
	now := time.Now()
	l.mu.Lock()
	e, changed := l.set(s, err, func() bool { return time.Since(now) < lapse })
	l.mu.Unlock()
	if changed {
		l.write(e)
	}
}

// matters reports whether the result of an attempt must be recorded. Successes usually need not be.
func (l *Log) matters(s Subject, err error) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	t := l.tasks[s]
	if err != nil {
		return t != nil || len(l.tasks) < maxTasks
	}
	return t.failing() && (!t.flapping || time.Since(t.last) >= settle)
}

// Failing returns an event for each task that is failing now, with the time of its first failure and the message of its
// latest. It does not include jobs, whose last run may have been on another node.
func (l *Log) Failing() (events []Event) {
	l.Sweep()
	l.mu.RLock()
	defer l.mu.RUnlock()
	for s, t := range l.tasks {
		if t.failing() {
			events = append(events, newEvent(t.since, Failing, s, t.message))
		}
	}
	return events
}

// Sweep forgets the tasks and warnings that are over. Their events remain.
func (l *Log) Sweep() {
	checks := map[Subject]task{}
	l.mu.Lock()
	maps.DeleteFunc(l.warned, func(_ warningKey, recent []warning) bool { return recent[len(recent)-1].expired() })
	for s, t := range l.tasks {
		if !t.failing() && time.Since(t.recovered) >= settle {
			delete(l.tasks, s)
		} else if t.current != nil {
			checks[s] = *t
		}
	}
	l.mu.Unlock()

	// The callbacks run unlocked, because they take locks that their owners hold while they call Set.
	maps.DeleteFunc(checks, func(_ Subject, t task) bool { return t.current() })

	l.mu.Lock()
	defer l.mu.Unlock()
	for s, checked := range checks {
		if t := l.tasks[s]; t != nil && t.last.Equal(checked.last) {
			delete(l.tasks, s)
		}
	}
}
