package request

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change/rehearsal"
	"github.com/dgate-io/caddy-dgate/internal/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

// Budget is a limit of tokens that a request has passed.
type Budget struct {
	Limiter *ratelimit.Limiter
	Claim   ratelimit.Claim
	// Entry is the total to which the tokens are billed, or nil.
	Entry *ratelimit.Entry
	// Service is the service that lists the limit, or "".
	Service string
	// Reject sets the headers of a rejection and returns its error. The decision passes if the budget is only reserved.
	Reject func(ratelimit.Decision) error
}

// ServedBy reports whether the current attempt goes to a service. It is true for "".
func (s *State) ServedBy(service string) bool {
	return service == "" || service == cmp.Or(s.Extra().Service, s.Chain.Match.Route.Resource.Service)
}

// Budgets returns those that apply to the current attempt. Several may have the same counter.
func (s *State) Budgets() []Budget {
	return slices.DeleteFunc(slices.Clone(s.Extra().Budgets), func(b Budget) bool { return !s.ServedBy(b.Service) })
}

// reservationWait is how long a request waits for others to settle. They mostly use far less than they have reserved.
const reservationWait = 10 * time.Second

// Reserve sets tokens aside in the budgets of the current attempt, until the caller calls release.
func (s *State) Reserve(ctx context.Context, tokens int) (release func(), _ error) {
	budgets := s.Budgets()
	if len(budgets) == 0 || rehearsal.Of(ctx) != nil {
		return func() {}, nil
	}
	claims := make([]ratelimit.Claim, len(budgets))
	for i, b := range budgets {
		claims[i] = b.Claim
	}
	for deadline := time.Now().Add(reservationWait); ; {
		release, refusal := budgets[0].Limiter.Reserve(claims, int64(tokens))
		if refusal == nil {
			return release, nil
		}
		if !refusal.Pass || !time.Now().Before(deadline) {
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
