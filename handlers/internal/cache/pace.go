package cache

import (
	"cmp"
	"time"
)

const (
	// defaultPatience is how long requests wait for a flight without progress, before one of them fetches again.
	defaultPatience = 5 * time.Second

	// maxPatience limits the doubling of that time with each further fetch.
	maxPatience = time.Minute

	// maxHope is how long an overdue flight survives failed fetches. Until then, the upstream may only be busy with
	// the first request. After that, the request counts as lost, and the failures as real.
	maxHope = time.Minute
)

// firstPatience returns the patience of a new flight.
func (c *Cache) firstPatience() time.Duration {
	return cmp.Or(time.Duration(c.MaxWait), defaultPatience)
}

// pace says when a flight gets another fetch, and when it gives up.
type pace struct {
	patience     time.Duration // how long requests wait for progress, before one of them fetches again
	lastFetch    time.Time     // when the latest fetch began
	lastActivity time.Time     // that, or when a response last made progress
	hasProgress  bool          // since lastFetch
	overdueSince time.Time     // when the second fetch began; zero before that
}

// newPace returns the pace of a flight whose first fetch begins now.
func newPace(patience time.Duration) pace {
	now := time.Now()
	return pace{patience: patience, lastFetch: now, lastActivity: now}
}

func (p *pace) noteProgress() {
	p.lastActivity = time.Now()
	p.hasProgress = true
}

// noteNextFetch records that another fetch begins, and doubles the patience.
func (p *pace) noteNextFetch() {
	now := time.Now()
	p.lastFetch = now
	p.lastActivity = now
	p.hasProgress = false
	if p.overdueSince.IsZero() {
		p.overdueSince = now
	}

	if p.patience < maxPatience { // max_wait may be longer
		p.patience = min(2*p.patience, maxPatience)
	}
}

// silence returns how long nothing has happened.
func (p pace) silence() time.Duration { return time.Since(p.lastActivity) }

// patienceLeft returns the time until the next fetch is due.
func (p pace) patienceLeft() time.Duration { return p.patience - p.silence() }

// hopeLeft returns what is left of maxHope.
func (p pace) hopeLeft() time.Duration {
	if p.overdueSince.IsZero() {
		return maxHope
	}
	return maxHope - time.Since(p.overdueSince)
}
