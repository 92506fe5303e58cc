package ratelimit

import (
	"cmp"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/clock"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// billedQuota is a calendar quota in a report.
type billedQuota struct {
	use
	label  string
	period ratelimit.Period
	limits []*RateLimit // that share the counter
}

// limit returns the highest limit of a plan.
func (q *billedQuota) limit(plan string) (highest int) {
	for _, l := range q.limits {
		highest = max(highest, l.ruleOf(plan).Limit())
	}
	return highest
}

// Report returns a function that lists a consumer's calendar quotas and tokens by model, in the current or the previous
// period. It is for the dgate app.
func Report(
	limiter *ratelimit.Limiter, table *gateway.Table, namespace string, previous bool,
) func(*resource.Consumer) []ratelimit.PeriodUsage {
	now, quotas := clock.Now(), billedQuotas(limiter, table, namespace)
	for _, q := range quotas {
		q.period = q.calendar.Period(now, previous)
	}
	month, models := ratelimit.Months().Period(now, previous), limiter.Models(namespace)
	return func(c *resource.Consumer) (rows []ratelimit.PeriodUsage) {
		for _, q := range quotas {
			who, _ := q.consumer(c)
			if used := limiter.Used(q.key(q.place, who), q.period); used > 0 || q.afterKeyAuth {
				rows = append(rows, ratelimit.PeriodUsage{
					Consumer: c.Name, Plan: c.Plan, Quota: q.label, Window: q.Period, Period: q.period,
					Count: cmp.Or(q.Count, "requests"), Limit: q.limit(c.Plan), Used: used,
				})
			}
		}
		for _, u := range limiter.UsageIn(month, namespace, c.Name, models) {
			rows = append(rows, ratelimit.PeriodUsage{
				Consumer: c.Name, Plan: c.Plan, Window: "month", Period: month, Count: tokens, Used: u.Input + u.Output,
				ModelUsage: &u,
			})
		}
		return rows
	}
}

// billedQuotas lists each counter once, with the highest of its limits, so that nothing is billed twice.
func billedQuotas(limiter *ratelimit.Limiter, table *gateway.Table, namespace string) (all []*billedQuota) {
	known := map[ratelimit.Key]*billedQuota{}
	for u := range uses(limiter, table) {
		who, ok := u.consumer(&resource.Consumer{Name: "any", Plan: "any"})
		if !ok || u.calendar == nil || u.namespace() != namespace {
			continue
		}
		key := u.key(u.place, who)
		if q := known[key]; q != nil {
			if !slices.Contains(q.limits, u.RateLimit) {
				q.limits = append(q.limits, u.RateLimit)
			}
			if q.afterKeyAuth = q.afterKeyAuth || u.afterKeyAuth; cmp.Or(
				cmp.Compare(u.Limit, q.Limit), cmp.Compare(u.Timezone, q.Timezone),
			) > 0 {
				q.RateLimit = u.RateLimit
			}
			continue
		}
		label := u.owner.Kind + " " + u.owner.Name
		if u.when != "" {
			label += " when " + u.when
		}
		known[key] = &billedQuota{use: u, label: cmp.Or(u.Name, label), limits: []*RateLimit{u.RateLimit}}
		all = append(all, known[key])
	}
	slices.SortFunc(all, func(a, b *billedQuota) int {
		return cmp.Or(cmp.Compare(a.label, b.label), cmp.Compare(a.id, b.id))
	})
	return all
}
