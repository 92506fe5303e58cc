package ratelimit

import (
	"net/http"
	"strconv"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
)

// ServeHTTP implements [caddyhttp.MiddlewareHandler].
func (l *RateLimit) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	if l.isBudget() {
		return l.serveBudget(w, r, next)
	}
	ctx := r.Context()
	state := request.StateOf(r)
	at, who, rule := l.read(r)
	claim, key := l.claim(at, who, rule)
	var d ratelimit.Decision
	if state.Counted.Has(key) {
		d = l.decideAgain(r, &claim, at, who)
	} else {
		if claim.Key != key { // it counts by position, perhaps in a table that RecordPositions has not seen
			l.env.Limiter.AddPosition(l.key(at, client{}), at.step, time.Duration(l.Window))
		}
		d = rehearsal.Decide(ctx, l.env.Limiter, &claim)
	}
	header := w.Header()
	item := len(header["Ratelimit"])
	remaining := l.announce(header, rule, d)
	state.Limited = !d.Pass
	if state.Limited {
		return policy.Reject(
			http.StatusTooManyRequests, "%s has reached the limit of %d requests in %s", who.kind, rule.Limit(),
			l.span(),
		)
	}

	earlier := state.Counted
	refunded := false
	if entry := l.entry(r, at, rule); entry != nil && !earlier.Has(key) {
		defer l.env.Limiter.ExpectBill(r)()
		defer func() { // also if the response breaks off
			if !refunded {
				l.bill(state, key, entry)
			}
		}()
	}
	state.Counted = &request.Counted{Key: key, Earlier: earlier}
	err := next.ServeHTTP(w, r)
	state.Counted = earlier

	refunded = state.Throttled(w, err) || (l.SkipGatewayErrors && state.FailedByGateway(w, err))
	if refunded {
		rehearsal.Refund(ctx, l.env.Limiter, d.Receipt)
		if items := header["Ratelimit"]; item < len(items) && items[item] == remaining {
			d.Left++
			items[item] = rule.remaining(d)
		}
	}
	return err
}

// announce adds the headers for a decision, and returns its item of RateLimit.
func (l *RateLimit) announce(header http.Header, rule limitRule, d ratelimit.Decision) string {
	quota, remaining := rule.policy, rule.remaining(d)
	if l.calendar != nil {
		quota += seconds(l.calendar.Length())
	}
	header["Ratelimit-Policy"] = append(header["Ratelimit-Policy"], quota)
	header["Ratelimit"] = append(header["Ratelimit"], remaining)
	if !d.Pass {
		header["Retry-After"] = []string{seconds(d.More)}
	}
	return remaining
}

// decideAgain decides about a request that an earlier step has counted on the same counter.
func (l *RateLimit) decideAgain(r *http.Request, claim *ratelimit.Claim, at place, who client) ratelimit.Decision {
	if l.byPosition() {
		claim.Also = nil // each step has its own counter
		return rehearsal.Decide(r.Context(), l.env.Limiter, claim)
	}
	claim.Mode = ratelimit.Counted
	d := rehearsal.Decide(r.Context(), l.env.Limiter, claim)
	if !d.Pass {
		d.More = max(d.More, l.burstWait(r, claim, at, who))
	}
	if !d.Pass || l.Burst == 0 {
		return d
	}
	burst := rehearsal.Decide(r.Context(), l.env.Limiter, l.burstClaim(claim, at, who))
	if !burst.Pass || burst.Left < d.Left {
		return burst
	}
	d.Receipt = burst.Receipt
	return d
}

// RetryAfter implements [policy.Throttler].
func (l *RateLimit) RetryAfter(r *http.Request) time.Duration {
	at, who, rule := l.read(r)
	if state := request.StateOf(r); l.isBudget() &&
		(!state.ServedBy(at.service()) || (at.service() != "" && skippedLLM(state))) {
		return 0
	}
	claim, key := l.claim(at, who, rule)
	claim.Mode = l.peekMode()
	if request.StateOf(r).Counted.Has(key) && !l.byPosition() {
		claim.Mode = ratelimit.Counted
	}
	wait := l.burstWait(r, &claim, at, who)
	if d := rehearsal.Decide(r.Context(), l.env.Limiter, &claim); !d.Pass {
		return max(wait, d.More)
	}
	return wait
}

// burstWait returns the wait for the step's own bucket, which is in use only if an earlier step has the same counter.
func (l *RateLimit) burstWait(r *http.Request, shared *ratelimit.Claim, at place, who client) time.Duration {
	if l.Burst == 0 {
		return 0
	}
	claim := l.burstClaim(shared, at, who)
	claim.Mode = ratelimit.Peek
	if d := rehearsal.Decide(r.Context(), l.env.Limiter, claim); !d.Pass {
		return d.More
	}
	return 0
}

// read finds where the limit is running, and the client and the limit of a request.
func (l *RateLimit) read(r *http.Request) (at place, who client, rule limitRule) {
	repl := r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer)
	if !l.env.Site {
		at = currentPlace(request.StateOf(r))
	}
	plan, _ := repl.GetString("http.auth.user.plan")
	return at, clientOf(r, repl, l.By, l.countsUsers()), l.ruleOf(plan)
}

func (l *RateLimit) ruleOf(plan string) limitRule {
	if rule, ok := l.plans[plan]; ok && plan != "" {
		return rule
	}
	return l.defaultRule
}

// remaining returns the item of the header RateLimit.
func (r *limitRule) remaining(d ratelimit.Decision) string {
	return r.name + ";r=" + strconv.Itoa(d.Left) + ";t=" + seconds(d.More)
}

// seconds rounds a duration up.
func seconds(d time.Duration) string {
	return strconv.FormatInt(int64((d+time.Second-1)/time.Second), 10)
}

// span names the window in a message.
func (l *RateLimit) span() string {
	if l.Period != "" {
		return "this " + l.Period
	}
	return l.window
}
