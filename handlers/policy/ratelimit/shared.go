package ratelimit

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// isSharedBudget reports whether the limit is a budget with one counter for all clients. A window below an hour does
// not qualify: such a limit only paces requests, and is used up routinely.
func (l *RateLimit) isSharedBudget() bool {
	hasOneCounter := l.By != "" && !policyinfo.Placeholder.MatchString(l.By)
	hasLongWindow := l.Period != "" || time.Duration(l.Window) >= ratelimit.MinQuotaWindow
	return l.isBudget() && hasOneCounter && hasLongWindow
}

// sharedBudgetName names a shared budget in events and reports.
func (l *RateLimit) sharedBudgetName(where place) string {
	name := l.billingItem(where).Quota
	if l.By != "all" { // each constant has its own counter
		name += " by " + l.By
	}
	return name
}

// reportSharedBudget records for events, status and metrics whether a shared budget is used up, which stops all its
// clients. It does nothing for other limits.
func (l *RateLimit) reportSharedBudget(r *http.Request, where place, rule limitRule, d ratelimit.Decision) {
	if l.eventReporter == nil || overlay.ViewOf(r.Context()).SeesChanges() { // a canary has its own report
		return
	}

	name := fmt.Sprintf("%s (%s per %s)", l.sharedBudgetName(where), l.Count, l.shortWindowText())
	if rule.plan != "" { // the clients of a plan with a higher limit still pass
		name += " for plan " + rule.plan
	}

	var err error
	if !d.Pass {
		err = fmt.Errorf("the shared %s in %s is used up", rule.budgetText, l.describeWindow())
	}
	subject := event.Subject{Namespace: where.namespace(), Task: "budget", Name: name}
	l.eventReporter.RecordAttempt(r.Context(), subject, err)
}

// SharedBudgets returns a row of the usage report for each budget that all clients of a namespace share, in the current
// or the previous period. Such budgets have no totals, so the rows come from their counters. It is for the dgate app.
func SharedBudgets(
	limiter *ratelimit.Limiter, table *gateway.Table, namespace string, previous bool,
) []ratelimit.PeriodUsage {
	now := clock.Now()
	rows := map[quotaKey]ratelimit.PeriodUsage{}
	for limit := range limitsInChains(limiter, table) {
		if !limit.isSharedBudget() || limit.namespace() != namespace {
			continue
		}
		if previous && limit.calendar == nil { // a sliding window has no previous period
			continue
		}

		claim := limit.newClaim(limit.place, client{kind: byValue, id: limit.By}, limit.defaultRule)
		id := quotaKey{key: claim.Key, limit: limit.defaultRule.Limit(), timezone: limit.Timezone}
		rows[id] = limit.sharedBudgetRow(claim, now, previous)
	}

	return slices.SortedFunc(maps.Values(rows), func(a, b ratelimit.PeriodUsage) int {
		return cmp.Or(
			cmp.Compare(a.Quota, b.Quota),
			cmp.Compare(a.Window, b.Window),
			cmp.Compare(a.Count, b.Count),
			cmp.Compare(a.Limit, b.Limit),
			a.Start.Compare(b.Start),
		)
	})
}

// sharedBudgetRow describes the use of a shared budget, whose counter is that of claim.
func (u limitInChain) sharedBudgetRow(claim ratelimit.Claim, now time.Time, previous bool) ratelimit.PeriodUsage {
	row := ratelimit.PeriodUsage{
		Quota: u.sharedBudgetName(u.place), Window: u.shortWindowText(), Count: u.Count, Limit: claim.Rule.Limit(),
	}
	if u.calendar != nil {
		row.Period = u.calendar.Period(now, previous)
		row.Used = u.env.Limiter.Used(claim.Key, row.Period)
		return row
	}

	row.End = now.UTC().Truncate(time.Second)
	row.Start = row.End.Add(-time.Duration(u.Window))
	claim.Mode = u.decideOnlyMode()
	row.Used = u.env.Limiter.Decide(&claim).Used
	return row
}
