package policy

import (
	"net/http"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
)

// Usage is the tokens that a request to a language model has used.
type Usage struct {
	// Model is the name of the model.
	Model string
	// Input includes Cached, the tokens that the provider read from its cache.
	Input, Cached, Output int
	// Estimated is true if the provider has not reported all counts.
	Estimated bool
	// CacheWrite is the part of Input that the provider has written to its cache.
	CacheWrite int
}

// MaxUsage bounds each count of a [Usage].
const MaxUsage = 500_000_000

// ReportUsage charges the input and output tokens of a request to the limits with `count: tokens` that it has passed,
// and records them for the access log, tail and the usage report. Call it after the response has ended, once for
// each model, from a policy with [Traits.ReportsUsage].
func (e *Env) ReportUsage(r *http.Request, usage Usage) {
	for _, n := range []*int{&usage.Input, &usage.Cached, &usage.CacheWrite, &usage.Output} {
		*n = min(max(*n, 0), MaxUsage)
	}

	ctx := r.Context()
	state := request.StateOf(r)
	extra := state.EnsureExtra()
	if extra.Usage == nil {
		extra.Usage = &tail.Usage{Model: usage.Model}
	}

	total := extra.Usage
	total.Input += usage.Input
	total.Cached += usage.Cached
	total.Output += usage.Output
	total.CacheWrite += usage.CacheWrite
	total.Estimated = total.Estimated || usage.Estimated

	state.Charge(ctx, ratelimit.Tokens, float64(usage.Input+usage.Output))
	// A request that is only replayed, to try out a change, is not billed.
	if rehearsal.RunOf(ctx) == nil && usage.Input+usage.Output > 0 {
		e.billTokens(r, usage)
	}
}

// billTokens adds tokens to the usage report, under their model and the account that pays. That is the consumer whose
// API key the request has, or else the user. Anonymous requests are not billed.
func (e *Env) billTokens(r *http.Request, u Usage) {
	state := request.StateOf(r)
	account, plan := request.PayerOf(r)
	if account == (ratelimit.Account{}) {
		return
	}

	amounts := ratelimit.Amounts{
		Input: int64(u.Input), Cached: int64(u.Cached), CacheWrite: int64(u.CacheWrite), Output: int64(u.Output),
	}
	if u.Estimated {
		amounts.Estimated = amounts.Input + amounts.Output
	}
	e.Limiter.AddTokens(ratelimit.ModelEntry(state.Namespace, account, plan, u.Model), amounts)
}
