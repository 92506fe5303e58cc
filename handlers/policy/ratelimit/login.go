package ratelimit

import (
	"fmt"
	"net/http"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// DependsOnUser implements [policyinfo.Limiter]. It is false for a plain sliding limit, which may be listed before a
// login to protect it.
func (l *RateLimit) DependsOnUser() bool {
	isQuota := l.Period != "" || l.isBudget()
	return readsUser(l.By, l.Plans) || (isQuota && l.By == "")
}

// DependsOnUser implements [policyinfo.Limiter].
func (c *Concurrency) DependsOnUser() bool { return readsUser(c.By, c.Plans) }

// KnowsUser implements [request.UserLimit].
func (l *RateLimit) KnowsUser(r *http.Request) bool { return knowsUser(r, l.By) }

// KnowsUser implements [request.UserLimit].
func (c *Concurrency) KnowsUser(r *http.Request) bool { return knowsUser(r, c.By) }

// knowsUser reports whether a request has a user, and a value for the option by. That may be a claim of a later login.
func knowsUser(r *http.Request, by string) bool {
	if request.IdentityOf(r).Subject == "" {
		return false
	}
	repl := r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer)
	return by == "" || expandBy(repl, by) != ""
}

// limitsFailedLogins is false for a calendar quota, whose figure says nothing about logins, and for a budget, because a
// failed login uses no tokens.
func (l *RateLimit) limitsFailedLogins() bool { return l.Period == "" && !l.isBudget() }

// maxLockout bounds the window in which failed logins count. Customers may share an address, and one client with a
// revoked key must not lock the others out for days.
const maxLockout = 10 * time.Minute

// failedLoginWindow returns the sliding window in which failed logins count.
func (l *RateLimit) failedLoginWindow() time.Duration {
	return min(time.Duration(l.Window), maxLockout)
}

// newFailedLoginRule returns the rule for the failed logins of an address. The options must be valid.
func (l *RateLimit) newFailedLoginRule() limitRule {
	window := l.failedLoginWindow()
	name := fmt.Sprintf(`"%d/%ss"`, l.Limit, formatSeconds(window))
	return limitRule{
		Rule:         ratelimit.NewRule(l.Limit, l.Burst, window),
		name:         name,
		policyHeader: fmt.Sprintf("%s;q=%d;w=%s", name, l.Limit, formatSeconds(window)),
	}
}

// LimitFailedLogins runs in place of ServeHTTP while the limit waits for a login. It applies the default limit to the
// requests of an address that do not get past that login.
func (l *RateLimit) LimitFailedLogins(
	w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, waiting *request.WaitingLimit,
) error {
	if !l.limitsFailedLogins() {
		return next.ServeHTTP(w, r)
	}

	// The failures have their own counter, so that a client who has used up the quota anonymously can still log in.
	state := request.StateOf(r)
	claim := ratelimit.Claim{
		Key:  l.keyOf(currentPlace(state), failedLogins, addressClient(r).id),
		Rule: l.failedLoginRule.Rule,
		Cost: 1,
		// Counting in advance would reject a user who sends more requests at once than the default limit.
		Mode: ratelimit.ModePeek,
	}

	// Valid credentials are rejected too, or the response would still tell a right guess from a wrong one.
	if decision := rehearsal.DecideOrReplay(r.Context(), l.env.Limiter, &claim); !decision.Pass {
		l.addHeaders(w.Header(), l.failedLoginRule, decision)
		state.WasRateLimited = true
		return policy.Reject(
			http.StatusTooManyRequests, "this address has reached the limit of %d requests without a login in %s",
			l.Limit, l.failedLoginWindow(),
		)
	}

	earlierCounted := state.CountedLimits
	if earlierCounted.Has(claim.Key) { // an earlier step has the same counter
		return next.ServeHTTP(w, r)
	}
	state.CountedLimits = &request.Counted{Key: claim.Key, Earlier: earlierCounted}
	err := next.ServeHTTP(w, r)
	state.CountedLimits = earlierCounted

	if !waiting.HasPassedLogin && countsAsFailedLogin(r, request.ResultStatus(w, err)) {
		claim.Mode = ratelimit.ModeCount
		rehearsal.DecideOrReplay(r.Context(), l.env.Limiter, &claim)
	}
	return err
}

// countsAsFailedLogin reports whether a request counts that has ended with a status before it got past the login. Those
// that clients with valid credentials cause do not: preflights, the redirects of a login, and outages.
func countsAsFailedLogin(r *http.Request, status int) bool {
	switch {
	case status == http.StatusTooManyRequests, status >= httpmsg.StatusClientClosed:
		return false
	case status >= http.StatusBadRequest:
		return true
	}
	// An earlier step or a login form has served the request.
	return status < http.StatusMultipleChoices && !router.IsPreflight(r)
}

var (
	_ request.ConsumerLimit = (*RateLimit)(nil)
	_ request.UserLimit     = (*Concurrency)(nil)
)
