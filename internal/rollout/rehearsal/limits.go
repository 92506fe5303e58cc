package rehearsal

import (
	"context"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

// question identifies a claim.
type question struct {
	key  ratelimit.Key
	rule ratelimit.Rule
	cost int
	mode ratelimit.Mode
}

func questionOf(c *ratelimit.Claim) question { return question{c.Key, c.Rule, c.Cost, c.Mode} }

// decisions are those of the rate limits about one request. A decision depends on the moment, so each is made once, by
// the live request if possible, and all replays with the same claim get it.
type decisions struct {
	mu       sync.Mutex
	made     map[question][]ratelimit.Decision
	rejected map[ratelimit.Key]ratelimit.Decision // by the live counters
}

// add requires mu.
func (all *decisions) add(q question, d ratelimit.Decision) {
	if all.made == nil {
		all.made = map[question][]ratelimit.Decision{}
		all.rejected = map[ratelimit.Key]ratelimit.Decision{}
	}
	d.Receipt = ratelimit.Receipt{} // only the caller that has counted may refund
	all.made[q] = append(all.made[q], d)
}

// Take is [Decide] for the cost 1.
func Take(ctx context.Context, l *ratelimit.Limiter, key ratelimit.Key, rule ratelimit.Rule) ratelimit.Decision {
	return Decide(ctx, l, &ratelimit.Claim{Key: key, Rule: rule, Cost: 1})
}

// Decide is l.Decide for a request that a client waits for. A replay does not use l.
func Decide(ctx context.Context, l *ratelimit.Limiter, claim *ratelimit.Claim) ratelimit.Decision {
	switch in := ctx.Value(runKey{}).(type) {
	case *Run:
		return in.decide(claim)
	case *Start:
		d := l.Decide(claim)
		in.limits.mu.Lock()
		defer in.limits.mu.Unlock()
		in.limits.add(questionOf(claim), d)
		if !d.Pass {
			in.limits.rejected[claim.Key] = d
		}
		return d
	}
	return l.Decide(claim)
}

func (r *Run) decide(claim *ratelimit.Claim) ratelimit.Decision {
	if claim.Mode == ratelimit.Count || claim.Mode == ratelimit.Below {
		// The decisions alone would not show that a change resets a quota, or shares one that is used up.
		r.Did(Effect{Kind: "the counter of a rate limit", Value: claim.Key})
	}
	q := questionOf(claim)
	all := &r.Start.limits
	all.mu.Lock()
	defer all.mu.Unlock()
	r.asked[q]++
	if r.asked[q] <= len(all.made[q]) {
		return all.made[q][r.asked[q]-1]
	}
	d, rejected := all.rejected[claim.Key]
	if !rejected || d.Used < int64(claim.Rule.Limit()) { // or else the live count exhausts the changed limit too
		d = r.limiter.Decide(claim)
	}
	all.add(q, d)
	return d
}

// Refund takes back what [Decide] has counted.
func Refund(ctx context.Context, l *ratelimit.Limiter, receipt ratelimit.Receipt) {
	if r := Of(ctx); r != nil {
		l = r.limiter
	}
	l.Refund(receipt)
}
