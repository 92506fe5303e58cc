package ratelimit

import (
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
)

// ServeHTTP implements [caddyhttp.MiddlewareHandler]. It counts the request, adds the RateLimit headers, and rejects it
// if the client is over the limit. Afterwards it bills the request, which adds it to the usage totals, or takes the
// count back.
func (l *RateLimit) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	if l.isBudget() {
		return l.serveBudget(w, r, next)
	}

	ctx := r.Context()
	state := request.StateOf(r)
	where, requester, rule := l.placeClientAndRule(r)
	claim := l.newClaim(where, requester, rule) // it asks the limiter to admit and count one request
	counterKey := claim.Key
	decision := l.decide(r, &claim, where, requester)

	header := w.Header()
	itemIndex := len(header["Ratelimit"]) // where this limit's item will be in the header
	remainingItem := l.addHeaders(header, rule, decision)
	state.WasRateLimited = !decision.Pass
	if state.WasRateLimited {
		return policy.Reject(
			http.StatusTooManyRequests, "%s has reached the limit of %d requests in %s", requester.kind, rule.Limit(),
			l.describeWindow(),
		)
	}

	// Bill the request when it has ended, unless it is refunded or has been counted before.
	earlierCounted := state.CountedLimits
	refunded := false
	if !earlierCounted.Has(counterKey) && !state.WasCountedEarlier(counterKey) {
		entry := l.billingEntry(r, where, rule)
		if entry != nil {
			defer l.env.Limiter.ExpectBill(r)() // a shutdown waits until the request is billed
		}
		defer func() { // also if the response breaks off
			if !refunded {
				l.bill(state, counterKey, entry)
			}
		}()
	}

	state.CountedLimits = &request.Counted{Key: counterKey, Earlier: earlierCounted}
	err := next.ServeHTTP(w, r)
	state.CountedLimits = earlierCounted

	refunded = state.Throttled(w, err) || l.skipsFailure(w, r, err)
	if refunded {
		rehearsal.Refund(ctx, l.env.Limiter, decision.Receipt)
		// Correct the header, which still shows the request as counted.
		if items := header["Ratelimit"]; itemIndex < len(items) && items[itemIndex] == remainingItem {
			decision.Left++
			items[itemIndex] = rule.remainingItem(decision)
		}
	}
	return err
}

// skipsFailure reports whether a request has failed in a way that the limit does not count, or is a repetition. err is
// its result.
func (l *RateLimit) skipsFailure(w http.ResponseWriter, r *http.Request, err error) bool {
	state := request.StateOf(r)
	extra := state.PeekExtra()
	switch {
	case l.calendar == nil: // a sliding window slows down the retries during an outage
		return false
	case extra != nil && extra.IsUnbilled:
		return true
	case l.SkipGatewayErrors == nil:
		return state.LostToOutage(w, r, err)
	case *l.SkipGatewayErrors:
		return state.LostToOutage(w, r, err) || state.FailedByGateway(w, err)
	}
	return false
}

// decide reports whether a request is within the limit. It counts the request, unless the claim's counter has done so
// before.
func (l *RateLimit) decide(r *http.Request, claim *ratelimit.Claim, where place, requester client) ratelimit.Decision {
	switch state := request.StateOf(r); {
	case state.WasCountedEarlier(claim.Key):
		claim.Mode = ratelimit.ModePeekCounted
	case state.CountedLimits.Has(claim.Key):
		return l.decideAlreadyCounted(r, claim, where, requester)
	}

	// If the request is a replay for a rehearsal, the live request's decision is reused.
	return rehearsal.DecideOrReplay(r.Context(), l.env.Limiter, claim)
}

// addHeaders adds the headers RateLimit-Policy, RateLimit and Retry-After for a decision. It returns the item that it
// has added to RateLimit. An unlimited plan gets none, because the headers have only finite quotas.
func (l *RateLimit) addHeaders(header http.Header, rule limitRule, d ratelimit.Decision) string {
	if rule.IsUnlimited() {
		return ""
	}

	policyItem := rule.policyHeader
	remaining := rule.remainingItem(d)
	if rule.isCalendar {
		policyItem += formatSeconds(l.calendar.Length())
	}
	header["Ratelimit-Policy"] = append(header["Ratelimit-Policy"], policyItem)
	header["Ratelimit"] = append(header["Ratelimit"], remaining)
	if !d.Pass {
		header["Retry-After"] = []string{formatSeconds(d.More)} // More is the time until more requests may pass
	}
	return remaining
}

// decideAlreadyCounted decides about a request that an earlier step has counted on the same counter. It applies this
// step's limit without counting again, and then its burst, which has its own token bucket.
func (l *RateLimit) decideAlreadyCounted(
	r *http.Request,
	claim *ratelimit.Claim,
	where place,
	requester client,
) ratelimit.Decision {
	claim.Mode = ratelimit.ModePeekCounted
	decision := rehearsal.DecideOrReplay(r.Context(), l.env.Limiter, claim)
	if !decision.Pass {
		decision.More = max(decision.More, l.burstWait(r, claim, where, requester))
	}
	if !decision.Pass || l.Burst == 0 {
		return decision
	}

	burst := rehearsal.DecideOrReplay(r.Context(), l.env.Limiter, l.burstClaim(claim, where, requester))
	// Report whichever of the two is stricter. Only the burst has counted, so a refund needs its receipt.
	if !burst.Pass || burst.Left < decision.Left {
		return burst
	}
	decision.Receipt = burst.Receipt
	return decision
}

// DescribeRefusal returns how long the client must wait for this limit, or 0. If it must wait, it adds the limit to the
// RateLimit headers of an earlier limit's rejection. It counts nothing.
func (l *RateLimit) DescribeRefusal(header http.Header, r *http.Request) time.Duration {
	where, requester, rule := l.placeClientAndRule(r)
	state := request.StateOf(r)
	if l.isBudget() {
		// The budget of a service does not apply if another service has served the request, or might have.
		if !state.ServedBy(where.service()) || (where.service() != "" && wasRejectedBeforeLLM(state)) {
			return 0
		}
	}

	claim := l.newClaim(where, requester, rule)
	claim.Mode = l.decideOnlyMode()
	if state.CountedLimits.Has(claim.Key) {
		claim.Mode = ratelimit.ModePeekCounted
	}

	wait := l.burstWait(r, &claim, where, requester)
	if d := rehearsal.DecideOrReplay(r.Context(), l.env.Limiter, &claim); !d.Pass {
		wait = max(wait, d.More)
	}

	// An earlier step with the same counter and limit has the same item.
	refusal := ratelimit.Decision{More: wait}
	if wait > 0 && !slices.Contains(header["Ratelimit"], rule.remainingItem(refusal)) {
		l.addHeaders(header, rule, refusal)
	}
	return wait
}

// burstWait returns how long the client must wait for the step's own token bucket, which is in use only if an earlier
// step has the same counter.
func (l *RateLimit) burstWait(r *http.Request, shared *ratelimit.Claim, where place, requester client) time.Duration {
	if l.Burst == 0 {
		return 0
	}
	claim := l.burstClaim(shared, where, requester)
	claim.Mode = ratelimit.ModePeek
	if d := rehearsal.DecideOrReplay(r.Context(), l.env.Limiter, claim); !d.Pass {
		return d.More
	}
	return 0
}

// placeClientAndRule returns where the limit is running, the client of a request, and the rule for its plan.
func (l *RateLimit) placeClientAndRule(r *http.Request) (where place, requester client, rule limitRule) {
	repl := r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer)
	if !l.env.Site { // a directive of a Caddyfile site has the zero place
		where = currentPlace(request.StateOf(r))
	}
	if consumer := l.countedConsumer(r); consumer != nil {
		return where, consumerClient(consumer.Name), l.ruleOf(consumer.Plan)
	}

	plan, _ := repl.GetString("http.auth.user.plan")
	return where, clientOf(r, repl, l.By, l.countsUsers()), l.ruleOf(plan)
}

func (l *RateLimit) ruleOf(plan string) limitRule {
	if rule, ok := l.planRules[plan]; ok && plan != "" {
		return rule
	}
	return l.defaultRule
}

// remainingItem returns the item of the header RateLimit.
func (r *limitRule) remainingItem(d ratelimit.Decision) string {
	return r.name + ";r=" + strconv.Itoa(d.Left) + ";t=" + formatSeconds(d.More)
}

// formatSeconds formats a duration as a number of seconds, rounded up.
func formatSeconds(d time.Duration) string {
	return strconv.FormatInt(int64((d+time.Second-1)/time.Second), 10)
}

// describeWindow names the window in a message.
func (l *RateLimit) describeWindow() string {
	if l.Period != "" {
		return "this " + l.Period
	}
	return l.windowText
}
