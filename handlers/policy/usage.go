package policy

import (
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/change/rehearsal"
	"github.com/dgate-io/caddy-dgate/internal/gateway/tail"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

// Usage is the tokens that a request to a language model has used.
type Usage struct {
	// Model is the name of the model.
	Model string
	// Input includes Cached, the tokens that the provider read from its cache.
	Input, Cached, Output int
	// Estimated is true if the provider has not reported all counts.
	Estimated bool
}

// MaxUsage bounds each count of a [Usage].
const MaxUsage = 500_000_000

// ReportUsage charges the input and output tokens of a request to the limits with `count: tokens` that it has passed,
// and records them for the access log, tail and the consumer's usage. Call it after the response has ended, once for
// each model, from a policy with [Traits.ReportsUsage].
func (e *Env) ReportUsage(r *http.Request, u Usage) {
	u.Input, u.Cached, u.Output = min(max(u.Input, 0), MaxUsage), min(
		max(u.Cached, 0), MaxUsage,
	), min(max(u.Output, 0), MaxUsage)
	ctx, state := r.Context(), request.StateOf(r)
	extra := state.Extra()
	if extra.Usage == nil {
		extra.Usage = &tail.Usage{Model: u.Model}
	}
	sum := extra.Usage
	sum.Input, sum.Cached, sum.Output, sum.Estimated =
		sum.Input+u.Input, sum.Cached+u.Cached, sum.Output+u.Output, sum.Estimated ||
			u.Estimated
	budgets := state.Budgets()
	for i, budget := range budgets {
		claim := budget.Claim
		if slices.ContainsFunc(budgets[:i], func(other request.Budget) bool { return other.Claim.Key == claim.Key }) {
			continue
		}
		claim.Mode, claim.Cost = ratelimit.Charge, u.Input+u.Output
		rehearsal.Decide(ctx, e.Limiter, &claim)
	}
	if consumer := state.State.Identity.Consumer; consumer != nil && rehearsal.Of(ctx) == nil {
		e.Limiter.AddUsage(state.Namespace, consumer.Name, ratelimit.ModelUsage{
			Model: u.Model, Input: int64(u.Input), Cached: int64(u.Cached), Output: int64(u.Output),
		})
	}
}
