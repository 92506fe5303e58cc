package event

import (
	"slices"
	"strings"
	"time"
)

// An identical warning is recorded again only after repeatPause. Warnings that differ only in their detail are recorded
// up to maxPerMinute times a minute, because clients may choose the details.
const (
	repeatPause  = 10 * time.Minute
	maxPerMinute = 5
)

type warningKey struct {
	subject Subject
	message string
}

type warning struct {
	time   time.Time
	detail string
}

func (w warning) isExpired() bool { return time.Since(w.time) >= repeatPause }

// Warn records and logs a problem, unless it repeats a recent one. The message is a constant, and detail has what
// varies.
func (l *Log) Warn(s Subject, message, detail string) {
	if e, ok := l.recordWarning(s, message, detail); ok {
		l.logEvent(e)
	}
}

// recordWarning records a warning as an event without logging it. It returns false if the warning is suppressed.
func (l *Log) recordWarning(s Subject, message, detail string) (e Event, ok bool) {
	key := warningKey{subject: s, message: message}
	detail = detail[:min(len(detail), 2*maxTextBytes)]

	l.mu.Lock()
	defer l.mu.Unlock()
	recent := l.recentWarnings[key]
	repeated := slices.ContainsFunc(recent, func(w warning) bool { return w.detail == detail && !w.isExpired() })
	tooFrequent := len(recent) >= maxPerMinute && time.Since(recent[len(recent)-maxPerMinute].time) < time.Minute
	if repeated || tooFrequent {
		return e, false
	}

	if l.recentWarnings == nil {
		l.recentWarnings = map[warningKey][]warning{}
	}
	recent = slices.DeleteFunc(recent, warning.isExpired)
	l.recentWarnings[key] = append(recent, warning{time: time.Now(), detail: strings.Clone(detail)})
	e = newEvent(time.Now(), Warning, s, withDetail(message, detail))
	l.appendEvent(e)
	return e, true
}

func withDetail(message, detail string) string {
	if detail == "" {
		return message
	}
	return message + ": " + detail
}
