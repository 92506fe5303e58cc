package request

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// Budget is a limit on tokens or cost that has admitted a request, and to which the request's usage is charged.
type Budget struct {
	Limiter *ratelimit.Limiter
	Claim   ratelimit.Claim
	// Count is [ratelimit.Tokens] or [ratelimit.Cost].
	Count string
	// Entry is the total to which the charges are billed, or nil.
	Entry *ratelimit.Entry
	// Service is the service that lists the limit, or "".
	Service string
	// Reject sets the headers of a rejection and returns its error. If the budget is not spent, but only reserved by
	// other requests, the decision that it gets has Pass set.
	Reject func(ratelimit.Decision) error
}

// ServedBy reports whether the current attempt goes to the given service. It is true for "".
func (s *State) ServedBy(service string) bool {
	return service == "" || service == cmp.Or(s.EnsureExtra().Service, s.Chain.Match.Route.Resource.Service)
}

// Budgets returns the budgets that apply to the current attempt. Several may have the same counter.
func (s *State) Budgets() []Budget {
	return slices.DeleteFunc(
		slices.Clone(s.EnsureExtra().Budgets),
		func(b Budget) bool { return !s.ServedBy(b.Service) },
	)
}

// reservationWait is how long a request waits for other requests to release their reservations. Most requests use far
// less than they have reserved.
const reservationWait = 10 * time.Second

// Reserve sets aside tokens, or their cost in millionths of the currency, in the budgets of the current attempt, until
// the caller calls release. If other requests have reserved what is left, it waits for up to reservationWait. The error
// is the rejection by a budget.
func (s *State) Reserve(ctx context.Context, tokens int, cost float64) (release func(), _ error) {
	budgets := s.Budgets()
	// A request that is only replayed, to try out a change, reserves nothing.
	if len(budgets) == 0 || rehearsal.RunOf(ctx) != nil {
		return func() {}, nil
	}

	claims := claimsFor(budgets, tokens, cost)
	deadline := time.Now().Add(reservationWait)
	for {
		release, refusal := budgets[0].Limiter.Reserve(claims)
		if refusal == nil {
			return release, nil
		}
		// Pass means that the budget is only reserved, not spent, so waiting may help.
		if !refusal.Pass || !time.Now().Before(deadline) {
			// refusal.Claim is the index of the claim that was refused.
			return nil, budgets[refusal.Claim].Reject(refusal.Decision)
		}

		select {
		case <-refusal.Released:
		case <-time.After(time.Until(deadline)):
		case <-ctx.Done():
			return nil, &httpmsg.StatusError{Status: httpmsg.StatusClientClosed, Err: ctx.Err()}
		}
	}
}

// claimsFor returns a claim on each budget, for either tokens or cost, depending on what the budget counts.
func claimsFor(budgets []Budget, tokens int, cost float64) []ratelimit.Claim {
	claims := make([]ratelimit.Claim, len(budgets))
	for i, b := range budgets {
		claims[i] = b.Claim
		if b.Count == ratelimit.Cost {
			claims[i].Cost = int(min(math.Ceil(cost), ratelimit.MaxBudget))
		} else {
			claims[i].Cost = tokens
		}
	}
	return claims
}

// ChargeCost is [State.Charge] for a cost in millionths, which it also records for the access log.
func (s *State) ChargeCost(ctx context.Context, cost float64) {
	extra := s.EnsureExtra()
	if extra.Cost == nil {
		extra.Cost = new(float64)
	}
	*extra.Cost += cost

	s.Charge(ctx, ratelimit.Cost, cost)
}

// Charge adds amount to the budgets of the current attempt that count in unit, and to their totals. unit is
// [ratelimit.Tokens], or [ratelimit.Cost] for millionths of the currency. A counter that several budgets share is
// charged once.
func (s *State) Charge(ctx context.Context, unit string, amount float64) {
	budgets := s.Budgets()
	for i, b := range budgets {
		alreadyCharged := slices.ContainsFunc(budgets[:i], func(other Budget) bool {
			return other.Claim.Key == b.Claim.Key
		})
		if alreadyCharged || b.Count != unit {
			continue
		}

		total := chargeInParts(ctx, b.Limiter, b.Claim, amount)
		if b.Entry != nil {
			b.Limiter.AddTotal(*b.Entry, total)
		}
	}
}

// chargeInParts charges amount, up to [ratelimit.MaxBudget], to the counter of claim, and returns what was charged. One
// claim holds at most [ratelimit.MaxLimit], which a response may exceed in a currency with a small unit.
func chargeInParts(
	ctx context.Context, limiter *ratelimit.Limiter, claim ratelimit.Claim, amount float64,
) ratelimit.Amounts {
	claim.Mode = ratelimit.ModeCharge

	var total ratelimit.Amounts
	for rest := min(amount, ratelimit.MaxBudget); rest > 0; rest -= ratelimit.MaxLimit {
		part := min(math.Ceil(rest), ratelimit.MaxLimit)
		addedByRounding := max(part-rest, 0)
		claim.Cost = int(part)
		claim.Excess = uint32(math.Round(addedByRounding * ratelimit.Million))

		// Unless the request is only a replay, DecideOrReplay passes the claim to the limiter, which charges it.
		total.Used += rehearsal.DecideOrReplay(ctx, limiter, &claim).Receipt.Cost()
	}
	return total
}
