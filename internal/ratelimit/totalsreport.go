package ratelimit

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

const monthLayout = "2006-01"

// Span selects the periods of a report. The zero value selects the current day, week and month.
type Span struct {
	// Previous selects the periods before the current ones.
	Previous bool
	// Month selects one month in all time zones, and no days or weeks. It is the start of that month in UTC.
	Month time.Time
}

// ParseSpan reads "current", "previous" or a month whose totals are kept.
func ParseSpan(text string, now time.Time) (Span, error) {
	if text == "current" || text == "previous" {
		return Span{Previous: text == "previous"}, nil
	}

	const firstZone = 14 * time.Hour // how long before midnight UTC a date begins somewhere
	month, err := time.Parse(monthLayout, text)
	if err != nil {
		return Span{}, errors.New("period must be current or previous, or a month such as 2026-12")
	}
	if month.Sub(now) > firstZone {
		return Span{}, fmt.Errorf("period %s has not begun: name this month or an earlier one", text)
	}

	s := Span{Month: month}
	if monthExpired(s.endDate(), now) {
		return Span{}, fmt.Errorf("period %s is no longer kept: name one of the last %d months", text, keptMonths)
	}
	return s, nil
}

// IsCurrent reports whether s is the zero value.
func (s Span) IsCurrent() bool { return !s.Previous && s.Month.IsZero() }

// endDate returns the first date after s.Month, as in [period].
func (s Span) endDate() int64 { return s.Month.AddDate(0, 1, 0).Unix() }

// periodIn returns the selected period of a calendar, or the zero value if there is none.
func (s Span) periodIn(c *Calendar, now time.Time) Period {
	switch {
	case s.Month.IsZero():
		return c.Period(now, s.Previous)
	case c.unit == "month":
		// The 15th is safely within the month.
		return c.Period(time.Date(s.Month.Year(), s.Month.Month(), 15, 0, 0, 0, 0, c.zone), false)
	}
	return Period{}
}

// needsTotal reports whether a total can be in the report, or reveal a gap in it.
func (s Span) needsTotal(key *totalKey, now time.Time) bool {
	return !key.isPastNextPeriod(now) || (key.date == s.endDate() && !key.isExpired(now))
}

// Gap is a reason why a report is unfit for an invoice.
type Gap struct {
	Reason string
	// IsLoss is true if the report lacks counts that belong in it. Otherwise it is right, as for a month so far.
	IsLoss bool
}

// Totals lists the usage totals of a namespace in the periods that span selects, in no order.
func (l *Limiter) Totals(namespace string, now time.Time, span Span) (all []Total, gaps []Gap) {
	periods := map[*Calendar]Period{}
	hasUsers := false // whether a monthly total belongs to a user who is not a consumer
	wasSealedEarly := false
	l.totals.eachShard(func(s *totalShard) {
		for key, t := range s.totalsByKey {
			if key.namespace != namespace || !span.needsTotal(&key, now) {
				continue
			}
			hasUsers = hasUsers || (key.User != "" && key.Window == "month")

			// A total is counted in several parts. The newest has the plan, limit and time zone to report.
			newestPart := slices.MaxFunc(t.reportedParts(), byTime)
			if _, known := periods[newestPart.calendar]; !known {
				periods[newestPart.calendar] = span.periodIn(newestPart.calendar, now)
			}
			if p := periods[newestPart.calendar]; p.endDate == key.date {
				all = append(all, t.report(&key, &newestPart, p))
				wasSealedEarly = wasSealedEarly || t.sealedEarly(&key, now)
			}
		}
	})

	gaps = span.gaps(periods, hasUsers, now)
	if wasSealedEarly {
		const reason = "a node whose clock was far ahead has sealed this month, so its totals may be too low"
		gaps = append(gaps, Gap{Reason: reason, IsLoss: true})
	}
	if l.totalsUnread.Load() {
		// The other nodes may have the same problem, so it is not enough that they have answered.
		const reason = "this node cannot read its file of usage totals, so they may be too low"
		gaps = append(gaps, Gap{Reason: reason, IsLoss: true})
	}
	return all, gaps
}

// report returns t as the total of a period, with the plan, limit and calendar of its newest part.
func (t *total) report(key *totalKey, newest *totalPart, p Period) Total {
	entry := Entry{
		Namespace: key.namespace,
		Account:   key.Account,
		Item:      key.Item,
		Plan:      newest.plan,
		Limit:     newest.limit,
		Calendar:  newest.calendar,
	}
	sum, plans := t.sum()
	for i := range plans {
		plans[i].Unlimited = key.Quota != "" && plans[i].Limit == 0 // a model has no limit either
	}
	return Total{Entry: entry, Period: p, Amounts: sum, Plans: plans}
}

// IsUnlimited reports whether the entry is for a quota in which its plan has no limit. An entry without a calendar is
// one whose plan and limit are unknown.
func (e *Entry) IsUnlimited() bool { return e.Quota != "" && e.Calendar != nil && e.Limit == 0 }

func byTime(a, b totalPart) int { return cmp.Compare(a.setAt, b.setAt) }

// sum adds up all parts, and those of each plan.
func (t *total) sum() (all Amounts, plans []PlanUsage) {
	sums := sumByPlan(t.reportedParts())
	slices.SortFunc(sums, func(a, b totalPart) int { return cmp.Compare(a.plan, b.plan) })
	for _, p := range sums {
		all.add(p.Amounts)
		plans = append(plans, PlanUsage{
			Plan:       p.plan,
			Limit:      p.limit,
			Used:       p.Used + p.Input + p.Output,
			Input:      p.Input,
			Cached:     p.Cached,
			Output:     p.Output,
			CacheWrite: p.CacheWrite,
			Estimated:  p.Estimated,
		})
	}
	return all, plans
}

// gaps returns the reasons why the periods that s selects in the calendars of a namespace are unfit for an invoice.
// hasUsers says whether the namespace has monthly totals of users, as opposed to consumers.
func (s Span) gaps(periods map[*Calendar]Period, hasUsers bool, now time.Time) (gaps []Gap) {
	months := map[string]bool{}
	latestEnd := time.Time{}
	for c, p := range periods {
		if c.unit != "month" {
			continue
		}
		months[p.Start.Format(monthLayout)] = true
		if p.End.After(latestEnd) {
			latestEnd = p.End
		}
	}

	if len(months) > 1 {
		reason := "the report mixes " + strings.Join(slices.Sorted(maps.Keys(months)), " and ") +
			", because a month has ended in only some of its time zones (models use UTC): name one as the period"
		// Each row of the current period is what has been used so far. The previous one lacks rows of its month.
		gaps = append(gaps, Gap{Reason: reason, IsLoss: s.Previous})
	}

	if s.Month.IsZero() { // the other gaps concern a named month
		return gaps
	}

	add := func(reason string) { gaps = append(gaps, Gap{Reason: reason}) }
	if len(months) == 0 && len(periods) > 0 {
		add("a month has no rows for daily and weekly quotas: use the period current or previous")
	}
	latestEnd = cmp.Or(latestEnd, time.Unix(s.endDate(), 0))
	if latestEnd.After(now) {
		add("the month is still open: repeat the report after " + latestEnd.UTC().Format(time.RFC3339))
	}
	if month := (totalKey{Window: "month", date: s.endDate()}); hasUsers && month.isPastNextPeriod(now) {
		add("only consumers are listed: the totals of users are dropped after the following month")
	}
	return gaps
}
