package ratelimit

import (
	"cmp"
	"net/http"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
)

// billingItem names the limit in totals, which record each account's usage for billing. Limits have the same item if
// and only if they share their counters.
func (l *RateLimit) billingItem(where place) ratelimit.Item {
	item := ratelimit.Item{Quota: l.Name, Window: l.Period, Count: cmp.Or(l.Count, "requests")}
	if !l.countsUsers() {
		item.By = l.By
	}
	if l.Name == "" {
		item.Quota = where.owner.Kind + " " + where.owner.Name
		if where.when != "" {
			item.Quota += " when " + where.when
		}
	}
	return item
}

// billingEntry returns the total to which a request is billed. It returns nil if the limit is not billed, or if the
// request is a replay or has no account.
func (l *RateLimit) billingEntry(r *http.Request, where place, rule limitRule) *ratelimit.Entry {
	if !l.isBilled || rehearsal.RunOf(r.Context()) != nil {
		return nil
	}
	account, plan := request.AccountOf(r)
	if l.CountsConsumers() {
		account, plan = request.PayerOf(r)
	}
	if account == (ratelimit.Account{}) {
		return nil
	}
	return &ratelimit.Entry{
		Namespace: where.namespace(), Account: account, Item: l.billingItem(where), Plan: plan, Limit: rule.Limit(),
		Calendar: l.calendar,
	}
}

// bill makes the count of a request final, and adds it to the total of entry, unless that is nil.
func (l *RateLimit) bill(state *request.State, key ratelimit.Key, entry *ratelimit.Entry) {
	state.KeepCounted(key)
	if entry != nil {
		l.env.Limiter.AddTotal(*entry, ratelimit.Amounts{Used: 1})
	}
}
