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

	claim, _ := l.newClaim(where, requester, rule)
	claim.Mode = ratelimit.ModePeekBelow // a budget admits a request while its count is below the limit
	chain := state.Chain
	stepIndex := int(state.StepIndex)
	header := w.Header()
	decision := rehearsal.DecideOrReplay(r.Context(), l.env.Limiter, &claim)
	itemIndex := len(header["Ratelimit"]) // where this limit's item will be in the header
	// Only reject may add Retry-After, so describe the request as one that passes.
	l.addHeaders(header, rule, ratelimit.Decision{Pass: true, Left: decision.Left, More: decision.More})

	// reject is also called later, if a reservation fails. Then d.Pass may be true: the budget is not used up, but what
	// is left of it is reserved by other requests. d.More is the time until the budget allows more.
	reject := func(d ratelimit.Decision) error {
		reason := "is used up; try again at " + clock.Now().Add(d.More).Round(time.Second).UTC().Format(time.RFC3339)
		if d.Pass {
			d = ratelimit.Decision{More: time.Second}
			reason = "is reserved for requests in progress; try again when they have ended, or lower their max_tokens"
		}

		if items := header["Ratelimit"]; itemIndex < len(items) {
			items[itemIndex] = rule.remainingItem(d)
		}
		header["Retry-After"] = []string{formatSeconds(d.More)}

		state.WasRateLimited = true
		if chain != nil {
			state.EnterStep(chain, stepIndex) // attribute the rejection to this step
		}
		return policy.Reject(http.StatusTooManyRequests, "the %s in %s %s", rule.budgetText, l.describeWindow(), reason)
	}

	isUnconditionalLLM := func(s resource.Step) bool { return s.Policy == "llm" && s.When == "" }
	extra := state.EnsureExtra()
	llmHasRun := extra.BeforeProxy != nil             // the policy llm sets it
	usesNoTokens := llmHasRun && r.ContentLength == 0 // such as a request for the list of models
	if !decision.Pass {
		// A service's budget that is used up need not reject yet, because a later llm step may choose another service.
		// If the request does go to this service, its reservation fails.
		mayAvoidBudget := where.service() != "" &&
			(usesNoTokens || slices.ContainsFunc(chain.Source.Steps[stepIndex:], isUnconditionalLLM))
		if !mayAvoidBudget {
			return reject(decision)
		}
	}

	state.WasRateLimited = false
	extra.Budgets = append(extra.Budgets, request.Budget{
		Limiter: l.env.Limiter,
		Claim:   claim,
		Entry:   l.billingEntry(r, where, rule),
		Service: where.service(),
		Reject:  reject,
		Count:   l.Count,
	})

	if l.Count == ratelimit.Cost {
		// The check runs just before the request is sent, when hooks can no longer change the model.
		state.Script.SetFinalCheck(func(out *http.Request) error { return requirePrice(state, out) })
	}
	return next.ServeHTTP(w, r)
}

// requirePrice rejects a request that could use a model without being charged to its cost budgets.
func requirePrice(state *request.State, r *http.Request) error {
	hasCostBudget := slices.ContainsFunc(
		state.Budgets(),
		func(b request.Budget) bool { return b.Count == ratelimit.Cost },
	)
	// BeforeProxy is set if llm has run. llm rejects WebSockets, so an Upgrade header is then only an offer of h2c.
	onlyReads := r.ContentLength == 0 && (r.Header["Upgrade"] == nil || state.EnsureExtra().BeforeProxy != nil)

	switch priced := state.EnsureExtra().AllModelsPriced; { // priced is nil unless llm is serving a call
	case !hasCostBudget:
	case priced != nil && !priced(r):
		return policy.Reject(http.StatusForbidden,
			"a cost budget applies, but a model of this request has no price: the gateway needs one in llm.models")
	case priced == nil && !onlyReads:
		return policy.Reject(http.StatusForbidden,
			"a cost budget applies, but this request has no price: the gateway needs an llm step for it")
	}
	return nil
}
