package ratelimit

import (
	"cmp"
	"net/http"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
)

// item names the limit in totals. Limits have the same item if and only if they share their counters.
func (l *RateLimit) item(at place) ratelimit.Item {
	item := ratelimit.Item{Quota: l.Name, Window: l.Period, Count: cmp.Or(l.Count, "requests")}
	if !l.countsUsers() {
		item.By = l.By
	}
	if l.Name == "" {
		item.Quota = at.owner.Kind + " " + at.owner.Name
		if at.when != "" {
			item.Quota += " when " + at.when
		}
	}
	return item
}

// entry returns the total to which a request is billed, or nil.
func (l *RateLimit) entry(r *http.Request, at place, rule limitRule) *ratelimit.Entry {
	if !l.billed || rehearsal.Of(r.Context()) != nil {
		return nil
	}
	account, plan := request.AccountOf(r)
	if account == (ratelimit.Account{}) {
		return nil
	}
	return &ratelimit.Entry{
		Namespace: at.namespace(), Account: account, Item: l.item(at), Plan: plan, Limit: rule.Limit(),
		Calendar: l.calendar,
	}
}

// bill adds one request to a total. After llm, a limit runs once for each attempt, and only the first is billed.
func (l *RateLimit) bill(state *request.State, key ratelimit.Key, entry *ratelimit.Entry) {
	if extra := state.PeekExtra(); extra != nil {
		if extra.Billed.Has(key) {
			return
		}
		extra.Billed = &request.Counted{Key: key, Earlier: extra.Billed}
	}
	l.env.Limiter.AddTotal(*entry, ratelimit.Amounts{Used: 1})
}
