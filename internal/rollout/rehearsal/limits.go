package rehearsal

import (
	"context"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

// claimID has the fields by which two claims are considered the same. A claim is a request's demand on one counter of a
// rate limit.
type claimID struct {
	key  ratelimit.Key
	rule ratelimit.Rule
	cost int
	mode ratelimit.Mode
}

func claimIDOf(c *ratelimit.Claim) claimID {
	return claimID{key: c.Key, rule: c.Rule, cost: c.Cost, mode: c.Mode}
}

// decisions records the decisions of rate limits about one request. A decision depends on the moment, so each is made
// once, by the live request if possible, and all replays with the same claim get it.
type decisions struct {
	mu       sync.Mutex
	made     map[claimID][]ratelimit.Decision     // in order, because a request may repeat a claim
	rejected map[ratelimit.Key]ratelimit.Decision // the rejections by the live counters
}

// add records a decision. The caller must hold mu.
func (ds *decisions) add(id claimID, d ratelimit.Decision) {
	if ds.made == nil {
		ds.made = map[claimID][]ratelimit.Decision{}
		ds.rejected = map[ratelimit.Key]ratelimit.Decision{}
	}
	d.Receipt = ratelimit.Receipt{} // only the caller that has counted may refund
	ds.made[id] = append(ds.made[id], d)
}

// Take is [DecideOrReplay] for the cost 1.
func Take(ctx context.Context, l *ratelimit.Limiter, key ratelimit.Key, rule ratelimit.Rule) ratelimit.Decision {
	return DecideOrReplay(ctx, l, &ratelimit.Claim{Key: key, Rule: rule, Cost: 1})
}

// DecideOrReplay calls l.Decide for a live request, and records the decision if the request may be replayed. A replay
// does not use l.
func DecideOrReplay(ctx context.Context, l *ratelimit.Limiter, claim *ratelimit.Claim) ratelimit.Decision {
	switch owner := ctx.Value(runKey{}).(type) {
	case *Run: // a replay
		return owner.decide(claim)
	case *Start: // a live request that may be replayed
		d := l.Decide(claim)
		owner.limits.mu.Lock()
		defer owner.limits.mu.Unlock()
		owner.limits.add(claimIDOf(claim), d)
		if !d.Pass {
			owner.limits.rejected[claim.Key] = d
		}
		return d
	}
	return l.Decide(claim)
}

// decide decides a claim of a replay. It repeats the decision that the live request or another replay has recorded for
// the same claim, if there is one. Otherwise it makes and records one.
func (r *Run) decide(claim *ratelimit.Claim) ratelimit.Decision {
	if claim.Mode == ratelimit.ModeCount || claim.Mode == ratelimit.ModePeekBelow {
		// Record which counter the replay uses. The decisions alone would not show that a change resets a quota, or
		// shares one that is used up.
		r.RecordEffect(Effect{Kind: "the counter of a rate limit", Value: claim.Key})
	}

	id := claimIDOf(claim)
	shared := &r.StartState.limits
	shared.mu.Lock()
	defer shared.mu.Unlock()

	r.claimCounts[id]++ // how often this run has made the claim
	if r.claimCounts[id] <= len(shared.made[id]) {
		return shared.made[id][r.claimCounts[id]-1]
	}

	// If the live request was rejected, and its count exhausts the claim's limit too, that rejection stands. Otherwise
	// the replay's own limiter decides.
	d, wasRejected := shared.rejected[claim.Key]
	if !wasRejected || claim.Rule.IsUnlimited() || d.Used < int64(claim.Rule.Limit()) {
		d = r.replayLimiter.Decide(claim)
	}
	shared.add(id, d)
	return d
}

// Refund takes back what [DecideOrReplay] has counted.
func Refund(ctx context.Context, l *ratelimit.Limiter, receipt ratelimit.Receipt) {
	if r := RunOf(ctx); r != nil {
		l = r.replayLimiter
	}
	l.Refund(receipt)
}
