package event

import (
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"
)

// MaxEvents is the number of events that a node keeps.
const MaxEvents = 1000

// Log holds the events of one node. It is safe for concurrent use, and its zero value is empty.
type Log struct {
	// Logger returns the logger of the running configuration. It may be nil, and is set before the first event.
	Logger func() *zap.Logger

	mu             sync.RWMutex
	events         []Event         // oldest first
	counts         map[Subject]int // the number of events of each subject
	tasks          map[Subject]*task
	recentWarnings map[warningKey][]warning // the recent warnings, oldest first
	runs           map[Subject][]Run        // oldest first
	version        uint64
}

// LogHolder is the dgate app, as a site's handlers see it when they look for the node's log. If the app is absent, the
// events of those handlers are not kept.
type LogHolder interface {
	Events() *Log
}

// ValueKey is the key of a node's log among the values that policies share.
type ValueKey struct{}

// Add records an event, and logs it.
func (l *Log) Add(at time.Time, t Type, s Subject, message string) {
	e := newEvent(at, t, s, message)
	l.mu.Lock()
	l.appendEvent(e)
	l.mu.Unlock()
	l.logEvent(e)
}

// appendEvent appends an event, and drops an older one if the log is full. The caller holds mu.
func (l *Log) appendEvent(e Event) {
	if l.counts == nil {
		l.counts = map[Subject]int{}
	}

	l.events = append(l.events, e)
	l.counts[e.Subject]++
	l.version++
	if len(l.events) > MaxEvents {
		l.dropOneEvent()
	}
}

// dropOneEvent drops the oldest event of the subject that has the most, so that one flapping task does not displace the
// others. The caller holds mu.
func (l *Log) dropOneEvent() {
	drop := 0
	highestCount := 0
	for i := range l.events {
		if n := l.counts[l.events[i].Subject]; n > highestCount {
			drop = i
			highestCount = n
		}
	}

	subject := l.events[drop].Subject
	l.counts[subject]--
	if l.counts[subject] == 0 {
		delete(l.counts, subject)
	}
	l.events = slices.Delete(l.events, drop, drop+1)
}

// logEvent writes an event to the logger, if there is one.
func (l *Log) logEvent(e Event) {
	if l.Logger == nil {
		return
	}

	level := zap.InfoLevel
	namespace := zap.Skip()
	if e.Type == Failing || e.Type == Warning {
		level = zap.WarnLevel
	}
	if e.Namespace != "" {
		namespace = zap.String("namespace", e.Namespace)
	}

	l.Logger().Named("events").Log(level, e.Summary(), namespace)
}

// Events returns the events in the order in which they were recorded.
func (l *Log) Events() []Event {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return slices.Clone(l.events)
}

// Version increases with each event and each run.
func (l *Log) Version() uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.version
}

// Restore adds the events and runs that an earlier process has saved.
func (l *Log) Restore(events []Event, runs []Run) {
	l.mu.Lock()
	defer l.mu.Unlock()

	events = slices.Concat(events, l.events)
	l.events = nil
	l.counts = nil
	for _, e := range events {
		l.appendEvent(e)
	}
	for _, run := range runs {
		l.pushRun(run)
	}
}
