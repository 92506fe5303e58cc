package ratelimit

import (
	"net/http"
	"slices"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
)

// isBudget reports whether the limit counts the tokens or the cost that the policy llm reports after the response.
func (l *RateLimit) isBudget() bool { return l.Count == ratelimit.Tokens || l.Count == ratelimit.Cost }

// decideOnlyMode returns the mode of a claim that decides without counting. A claim is a request to the limiter.
func (l *RateLimit) decideOnlyMode() ratelimit.Mode {
	if l.isBudget() {
		return ratelimit.ModePeekBelow
	}
	return ratelimit.ModePeek
}

// checkCount validates the option count.
func (l *RateLimit) checkCount() error {
	switch {
	case l.Count == "" || l.Count == "requests":
		return nil
	case !l.isBudget():
		return policy.OptionError("count", "must be requests, tokens or cost, not %.100q", l.Count)
	case l.env.Site:
		return policy.OptionError("count", "can be %s only in resources, together with the policy llm", l.Count)
	case l.Burst != 0:
		return policy.OptionError(
			"burst",
			"cannot limit tokens, which are known only afterwards: add a second rate-limit with a shorter window",
		)
	}
	return nil
}

// service returns the name of the service whose steps include the limit, or "" if it belongs to another kind of
// resource.
func (p place) service() string {
	if p.owner.Kind == "service" {
		return p.owner.Name
	}
	return ""
}

// wasRejectedBeforeLLM reports whether an llm step precedes the running step but has not run, because the request was
// rejected before it. That step might have chosen another service.
func wasRejectedBeforeLLM(state *request.State) bool {
	return state.EnsureExtra().BeforeProxy == nil &&
		slices.ContainsFunc(state.Chain.Source.Steps[:state.StepIndex], func(s resource.Step) bool {
			return s.Policy == "llm"
		})
}

// serveBudget admits a request while the count is below the limit. It only registers the budget: the policy llm
// reserves tokens against it after the last step, and [request.State.Charge] charges it. A budget of a service does not
// apply to a request that another service serves.
func (l *RateLimit) serveBudget(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	where, requester, rule := l.placeClientAndRule(r)
	state := request.StateOf(r)
	if !state.ServedBy(where.service()) {
		return next.ServeHTTP(w, r)
	}

	claim := l.newClaim(where, requester, rule)
	claim.Mode = ratelimit.ModePeekBelow // a budget admits a request while its count is below the limit
	header := w.Header()
	rejecter := budgetRejecter{
		limit:     l,
		rule:      rule,
		state:     state,
		chain:     state.Chain,
		stepIndex: int(state.StepIndex),
		header:    header,
		itemIndex: len(header["Ratelimit"]),
	}
	decision := rehearsal.DecideOrReplay(r.Context(), l.env.Limiter, &claim)
	l.reportSharedBudget(r, where, rule, decision)
	// Only a rejection may add Retry-After, so describe the request as one that passes.
	l.addHeaders(header, rule, ratelimit.Decision{Pass: true, Left: decision.Left, More: decision.More})

	extra := state.EnsureExtra()
	if !decision.Pass && !mayAvoidBudget(state, r, where) {
		return rejecter.reject(decision)
	}

	state.WasRateLimited = false
	extra.Budgets = append(extra.Budgets, request.Budget{
		Limiter: l.env.Limiter,
		Claim:   claim,
		Entry:   l.billingEntry(r, where, rule),
		Service: where.service(),
		Reject:  rejecter.reject,
		Count:   l.Count,
	})

	if l.Count == ratelimit.Cost {
		// The check runs just before the request is sent, when hooks can no longer change the model.
		state.Script.SetFinalCheck(func(out *http.Request) error { return requirePrice(state, out) })
	}
	return next.ServeHTTP(w, r)
}

// mayAvoidBudget reports whether a request may go on although the budget at where is used up. That is so for a
// service's budget, if the request uses no tokens or a later llm step may choose another service. If the request does
// go to this service, its reservation fails.
func mayAvoidBudget(state *request.State, r *http.Request, where place) bool {
	if where.service() == "" {
		return false
	}

	llmHasRun := state.EnsureExtra().BeforeProxy != nil
	if llmHasRun && r.ContentLength == 0 { // such as a request for the list of models
		return true
	}
	isUnconditionalLLM := func(s resource.Step) bool { return s.Policy == "llm" && s.When == "" }
	return slices.ContainsFunc(state.Chain.Source.Steps[state.StepIndex:], isUnconditionalLLM)
}

// budgetRejecter rejects a request on behalf of a budget: at the budget's step, or later if a reservation fails.
type budgetRejecter struct {
	limit *RateLimit
	rule  limitRule
	state *request.State

	chain     *request.Chain // the chain with the budget's step, or nil
	stepIndex int

	header    http.Header // of the response
	itemIndex int         // the position of the budget's item in the header RateLimit
}

// reject updates the response headers for the decision d, and returns the error for the client. d.Pass means that the
// budget is not used up, but what is left of it is reserved by other requests.
func (b budgetRejecter) reject(d ratelimit.Decision) error {
	reason := "is used up; try again at " + clock.Now().Add(d.More).Round(time.Second).UTC().Format(time.RFC3339)
	if d.Pass {
		d = ratelimit.Decision{More: time.Second}
		reason = "is reserved for requests in progress; try again when they have ended, or lower their max_tokens"
	}

	if items := b.header["Ratelimit"]; b.itemIndex < len(items) {
		items[b.itemIndex] = b.rule.remainingItem(d)
	}
	b.header["Retry-After"] = []string{formatSeconds(d.More)}

	b.state.WasRateLimited = true
	if b.chain != nil {
		b.state.EnterStep(b.chain, b.stepIndex) // attribute the rejection to the budget's step
	}
	window := b.limit.describeWindow()
	return policy.Reject(http.StatusTooManyRequests, "the %s in %s %s", b.rule.budgetText, window, reason)
}

// requirePrice rejects a request that could use a model without being charged to its cost budgets.
func requirePrice(state *request.State, r *http.Request) error {
	countsCost := func(b request.Budget) bool { return b.Count == ratelimit.Cost }
	if !slices.ContainsFunc(state.Budgets(), countsCost) {
		return nil
	}

	extra := state.EnsureExtra()
	if extra.AllModelsPriced != nil { // llm is serving a call
		if extra.AllModelsPriced(r) {
			return nil
		}
		return policy.Reject(http.StatusForbidden,
			"a cost budget applies, but a model of this request has no price: the gateway needs one in llm.models")
	}

	// llm rejects WebSockets, so after it has run, an Upgrade header is only an offer of h2c.
	llmHasRun := extra.BeforeProxy != nil
	onlyReads := r.ContentLength == 0 && (r.Header["Upgrade"] == nil || llmHasRun)
	if onlyReads {
		return nil
	}
	return policy.Reject(http.StatusForbidden,
		"a cost budget applies, but this request has no price: the gateway needs an llm step for it")
}
