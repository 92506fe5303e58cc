package ratelimit

import (
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
)

// Period is a day, week or month of a [Calendar].
type Period struct {
	// Start and End are in the calendar's zone. End belongs to the next period.
	Start time.Time `json:"start"`
	End   time.Time `json:"end"`

	endDate int64 // identifies the period in the keys of counters
}

// Period returns the period of a time, or the one before it.
func (c *Calendar) Period(at time.Time, previous bool) Period {
	p := c.periodAt(at.Unix())
	if previous {
		p = c.periodAt(p.start - 1)
	}
	return Period{Start: time.Unix(p.start, 0).In(c.zone), End: time.Unix(p.end, 0).In(c.zone), endDate: p.date}
}

// Used returns the count of all nodes for a key in the current or the previous period.
func (l *Limiter) Used(key Key, p Period) int64 {
	key = key.withDate(p.endDate)
	s := l.shard(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.counters[key]; c != nil {
		return int64(c.used())
	}
	return 0
}

// retention is how long the counter of a calendar period is kept after it has expired: for users, until the next period
// has ended. Files and messages do not say whether the period is a day, a week or a month, so it assumes the longest
// one that can begin on the date at which the counter's period ends.
func (c *counter) retention(now int64) time.Duration {
	if c.pool != UserPool {
		return 0
	}

	const day = 24 * time.Hour
	date := clock.Now().Add(time.Duration(c.expires-now) - lastZoneDelay).Round(day).UTC()
	switch {
	case date.Day() == 1:
		return MaxWindow
	case date.Weekday() == time.Monday:
		return 7 * day
	}
	return day
}

// PeriodUsage is what a consumer or user has used in a period: of a quota, or of a model.
type PeriodUsage struct {
	Account
	Plan string `json:"plan,omitempty"`
	// Quota is the name of the limit, or else its resource and condition.
	Quota  string `json:"quota,omitempty"`
	Window string `json:"window"`
	Period
	// Count is "requests", "tokens" or "cost". The amounts of a cost are in millionths.
	Count string `json:"count"`
	// Limit is that of the consumer's current plan. In any other period, or without the consumer or the limit, it
	// is the last that applied.
	Limit int `json:"limit,omitempty"`
	// Unlimited replaces Limit if the plan has no limit.
	Unlimited bool  `json:"unlimited,omitempty"`
	Used      int64 `json:"used"`
	// ModelUsage is nil for a quota.
	*ModelUsage
	// CacheWrite is the part of a model's input that the provider has written to its prompt cache.
	CacheWrite int64 `json:"cache_write,omitempty"`
	// Estimated is the part of a model's tokens that comes from attempts without complete counts from the provider.
	Estimated int64 `json:"estimated,omitempty"`
	// Plans divides the amounts by the plan that the account had at each request.
	Plans []PlanUsage `json:"plans,omitempty"`
}

// PlanUsage is the part of a [PeriodUsage] that was used under one plan.
type PlanUsage struct {
	Plan string `json:"plan"`
	// Limit is that of the last request under the plan.
	Limit      int   `json:"limit,omitempty"`
	Unlimited  bool  `json:"unlimited,omitempty"`
	Used       int64 `json:"used"`
	Input      int64 `json:"input,omitempty"`
	Cached     int64 `json:"cached,omitempty"`
	Output     int64 `json:"output,omitempty"`
	CacheWrite int64 `json:"cache_write,omitempty"`
	Estimated  int64 `json:"estimated,omitempty"`
}

// ByPlan returns a row for each of the plans in u.Plans, or u itself if there are none, because nothing was used.
func (u PeriodUsage) ByPlan() (rows []PeriodUsage) {
	if len(u.Plans) == 0 {
		return []PeriodUsage{u}
	}

	for _, p := range u.Plans {
		row := u
		row.Plan = p.Plan
		row.Limit = p.Limit
		row.Unlimited = p.Unlimited
		row.Used = p.Used
		row.Plans = nil
		if u.ModelUsage != nil {
			row.ModelUsage = &ModelUsage{Model: u.Model, Input: p.Input, Cached: p.Cached, Output: p.Output}
			row.CacheWrite = p.CacheWrite
			row.Estimated = p.Estimated
		}
		rows = append(rows, row)
	}
	return rows
}
