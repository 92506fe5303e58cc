package ratelimit

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// billedQuota is a calendar quota that exists now, and whose use is totaled for each consumer. A calendar quota is a
// limit per period of the calendar, such as a month.
type billedQuota struct {
	limitInChain
	item   ratelimit.Item
	period ratelimit.Period
	limits []*RateLimit // the limits that share the counter
}

// highestLimit returns the highest limit that a plan has among the limits that share the counter. It is 0 if the
// plan is unlimited in one of them.
func (q *billedQuota) highestLimit(plan string) (highest int) {
	for _, l := range q.limits {
		rule := l.ruleOf(plan)
		if rule.IsUnlimited() {
			return 0
		}
		highest = max(highest, rule.Limit())
	}
	return highest
}

// entryOf returns the entry under which a consumer's use of the quota is totaled.
func (q *billedQuota) entryOf(consumer, plan string) ratelimit.Entry {
	return ratelimit.Entry{
		Namespace: q.namespace(),
		Consumer:  consumer,
		Item:      q.item,
		Plan:      plan,
		Limit:     q.highestLimit(plan),
		Calendar:  q.calendar,
	}
}

// Report returns the usage report of a namespace for a span: the current period, the previous one, or a named month.
// The dgate app calls it for the admin API. The rows come from the limiter's totals, which record each account's use.
//
// For the current period, the rows of an existing consumer show its present plan and limits, and include the quotas
// that it has not used. For the previous period, unused quotas are included if the consumer existed then. A named month
// comes from the totals alone, so that no later change of a resource alters its report.
func Report(
	limiter *ratelimit.Limiter, table *gateway.Table, namespace string, span ratelimit.Span,
) adminapi.UsageReport {
	now := clock.Now()
	r := &report{totals: map[ratelimit.Account][]ratelimit.Total{}, listed: map[string]bool{}}
	r.isCurrentPeriod = span.IsCurrent()
	if r.isCurrentPeriod || span.Previous {
		r.quotas = billedQuotas(limiter, table, now, span.Previous)[namespace]
	}

	totals, gaps := limiter.Totals(namespace, now, span) // gaps says why the totals may be unfit for an invoice
	for _, t := range totals {
		r.totals[t.Account] = append(r.totals[t.Account], t)
	}

	if len(totals) == 0 {
		return adminapi.UsageReport{RowsOfConsumer: r.rowsOfConsumer, Gaps: gaps}
	}
	return adminapi.UsageReport{RowsOfConsumer: r.rowsOfConsumer, RemainingRows: r.remainingRows, Gaps: gaps}
}

// report has the data of one call of [Report].
type report struct {
	quotas          []*billedQuota
	totals          map[ratelimit.Account][]ratelimit.Total
	listed          map[string]bool // the consumers whose rows have been requested
	isCurrentPeriod bool            // whether the report is for the current period
}

// rowsOfConsumer returns the rows of an existing consumer, including the quotas that it has not used.
func (r *report) rowsOfConsumer(consumer *resource.Consumer) []ratelimit.PeriodUsage {
	r.listed[consumer.Name] = true
	byItem := map[ratelimit.Item]ratelimit.Total{}
	for _, total := range r.totals[ratelimit.Account{Consumer: consumer.Name}] {
		if r.isCurrentPeriod {
			total.Plan = consumer.Plan
		}
		byItem[total.Item] = total
	}

	for _, quota := range r.quotas {
		total, wasUsed := byItem[quota.item]
		// A quota can apply to a consumer that has not used it only if it runs after the step that checks API keys.
		switch {
		case r.isCurrentPeriod && (wasUsed || quota.afterKeyAuth):
			total.Entry = quota.entryOf(consumer.Name, consumer.Plan)
			total.Period = cmp.Or(total.Period, quota.period)
		case !wasUsed && quota.afterKeyAuth && consumer.CreatedAt.Before(quota.period.End):
			// An unused quota of the previous period, in which the consumer existed.
			total.Consumer = consumer.Name
			total.Item = quota.item
			total.Period = quota.period
			// The plan of that time is known only if the consumer has not changed since.
			if consumer.UpdatedAt.Before(quota.period.End) {
				total.Entry = quota.entryOf(consumer.Name, consumer.Plan)
			}
		default:
			continue
		}
		byItem[quota.item] = total
	}

	return rowsOf(slices.Collect(maps.Values(byItem)))
}

// remainingRows yields the rows of the consumers that were not passed to rowsOfConsumer, and then those of users.
func (r *report) remainingRows(yield func(ratelimit.PeriodUsage) bool) {
	accounts := slices.SortedFunc(maps.Keys(r.totals), func(a, b ratelimit.Account) int {
		return cmp.Or(cmp.Compare(a.Issuer, b.Issuer), cmp.Compare(a.User, b.User), cmp.Compare(a.Consumer, b.Consumer))
	})

	for _, account := range accounts {
		if r.listed[account.Consumer] {
			continue
		}
		for _, row := range rowsOf(r.totals[account]) {
			if !yield(row) {
				return
			}
		}
	}
}

// rowsOf converts the totals of one account to the rows of a report. It sorts totals, so that quotas come before
// models.
func rowsOf(totals []ratelimit.Total) (rows []ratelimit.PeriodUsage) {
	slices.SortFunc(totals, func(a, b ratelimit.Total) int {
		return cmp.Or(
			cmp.Compare(a.Model, b.Model),
			cmp.Compare(a.Quota, b.Quota),
			cmp.Compare(a.Window, b.Window),
			cmp.Compare(a.Count, b.Count),
			cmp.Compare(a.By, b.By),
		)
	})

	for _, t := range totals {
		row := ratelimit.PeriodUsage{
			Account: t.Account,
			Plan:    t.Plan,
			Quota:   t.Quota,
			Window:  t.Window,
			Period:  t.Period,
			Count:   t.Count,
			Limit:   t.Limit,
			Used:    t.Used,
			Plans:   t.Plans,
		}
		row.Unlimited = t.IsUnlimited()
		if t.Quota == "" { // the total of a model's tokens
			row.ModelUsage = &ratelimit.ModelUsage{Model: t.Model, Input: t.Input, Cached: t.Cached, Output: t.Output}
			row.Used = t.Input + t.Output
			row.CacheWrite = t.CacheWrite
			row.Estimated = t.Estimated
		}
		rows = append(rows, row)
	}
	return rows
}

// billedQuotas returns the calendar quotas of a routing table by namespace, for the current or the previous period.
// Limits that share a counter form one quota, which embeds the highest of them.
func billedQuotas(
	limiter *ratelimit.Limiter, table *gateway.Table, now time.Time, previous bool,
) map[string][]*billedQuota {
	type counterID struct {
		namespace string
		item      ratelimit.Item
	}

	byCounter := map[counterID]*billedQuota{}
	for limit := range limitsInChains(limiter, table) {
		if !limit.isBilled {
			continue
		}
		id := counterID{limit.namespace(), limit.billingItem(limit.place)}
		if byCounter[id] == nil {
			byCounter[id] = &billedQuota{limitInChain: limit, item: id.item}
		}
		byCounter[id].add(limit)
	}

	byNamespace := map[string][]*billedQuota{}
	for id, q := range byCounter {
		q.period = q.calendar.Period(now, previous)
		byNamespace[id.namespace] = append(byNamespace[id.namespace], q)
	}
	return byNamespace
}

// add adds a limit that shares q's counter. q embeds the highest of its limits. The time zone breaks ties, so that the
// choice does not depend on the order of the chains.
func (q *billedQuota) add(limit limitInChain) {
	if !slices.Contains(q.limits, limit.RateLimit) {
		q.limits = append(q.limits, limit.RateLimit)
	}
	q.afterKeyAuth = q.afterKeyAuth || limit.afterKeyAuth
	if limit.Limit > q.Limit || (limit.Limit == q.Limit && limit.Timezone > q.Timezone) {
		q.RateLimit = limit.RateLimit
	}
}
