package ratelimit

import (
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// This file finds the counts that old releases have saved. Their keys are hashes, so they cannot be renamed.
//
//   - Format 2 keys a counter by its position, which is the ID of its step in a chain, and not by the resource that
//     owns the limit.
//   - Formats 3 and 4 have no totals, and bill from the counters.
//   - Formats up to 5 have another name for a user.

// oldCounterKeys returns the other keys under which a client may have counts.
func (l *RateLimit) oldCounterKeys(where place, cl client) (keys []ratelimit.Key) {
	if cl.user.Subject != "" {
		keys = append(keys, l.keyByClientID(where, cl))
	}
	if !l.supportsPosition() || !l.env.Limiter.HasPositions() {
		return keys
	}

	limitKey := l.keyByClientID(where, client{})
	for _, step := range l.env.Limiter.AppendPositions(make([]string, 0, 2), limitKey) {
		keys = append(keys, ratelimit.NewKey(step, l.counterID, cl.kind, cl.id))
	}
	return keys
}

// supportsPosition reports whether the limit is of a kind that format 2 has.
func (l *RateLimit) supportsPosition() bool {
	return !l.env.Site && l.Name == "" && l.Period == "" && !l.isBudget()
}

// RecordPositions tells a limiter the position of each limit of a table, which is the ID of its step. The dgate
// app calls it once, when it has loaded counts of format 2.
func RecordPositions(limiter *ratelimit.Limiter, table *gateway.Table) {
	seen := map[ratelimit.Key]bool{} // two steps with the same key have counted the same requests
	for limit := range limitsInChains(limiter, table) {
		key := limit.keyByClientID(limit.place, client{}) // without a client, the key identifies the limit
		if limit.supportsPosition() && !seen[key] {
			seen[key] = true
			limiter.AddPosition(key, limit.step, time.Duration(limit.Window))
		}
	}
}

// CarryOver copies the counts that older releases have stored to the totals. Those counts have hashes as their keys and
// cannot be listed by consumer, so it tries each quota and model for each consumer. plans maps the consumers to their
// plans. The dgate app calls it.
func CarryOver(limiter *ratelimit.Limiter, table *gateway.Table, plans map[resource.Key]string) {
	now := clock.Now()
	for _, previous := range []bool{true, false} {
		quotas := billedQuotas(limiter, table, now, previous)
		month := ratelimit.Months().Period(now, previous)
		for consumer, plan := range plans {
			for _, q := range quotas[consumer.Namespace] {
				counted, _ := q.clientOfConsumer(&resource.Consumer{Name: consumer.Name, Plan: plan})
				limiter.CarryQuota(q.entryOf(consumer.Name, plan), q.period, q.keyByClientID(q.place, counted))
			}
			account := ratelimit.Account{Consumer: consumer.Name}
			for _, model := range limiter.Models(consumer.Namespace) {
				limiter.CarryModel(ratelimit.ModelEntry(consumer.Namespace, account, plan, model), month)
			}
		}
	}
}
