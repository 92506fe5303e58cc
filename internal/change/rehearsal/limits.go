package rehearsal

import (
	"context"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

// Decide is l.Decide for a request that a client waits for. In a run, it uses the limiter of the run.
func Decide(ctx context.Context, l *ratelimit.Limiter, claim *ratelimit.Claim) ratelimit.Decision {
	r := Of(ctx)
	if r == nil {
		return l.Decide(claim)
	}
	if claim.Mode == ratelimit.Count || claim.Mode == ratelimit.Below {
		r.counted(claim.Key)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.replay > 0 {
		d := r.taken[len(r.taken)-r.replay]
		r.replay--
		d.Receipt = ratelimit.Receipt{} // the first run has refunded it, if that was due
		return d
	}
	d := r.limiter.Decide(claim)
	r.taken = append(slices.Clip(r.taken), d)
	return d
}

// Refund takes back what [Decide] has counted.
func Refund(ctx context.Context, l *ratelimit.Limiter, receipt ratelimit.Receipt) {
	if r := Of(ctx); r != nil {
		l = r.limiter
	}
	l.Refund(receipt)
}

// counted records the counter of a request. Those of replays start at zero, so the decisions alone would not show that
// a change resets a quota, or shares one that is used up.
func (r *Run) counted(key ratelimit.Key) {
	r.Did(Effect{Kind: "the counter of a rate limit", Value: key})
}
