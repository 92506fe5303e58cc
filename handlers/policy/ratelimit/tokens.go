package ratelimit

import (
	"net/http"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/change/rehearsal"
	"github.com/dgate-io/caddy-dgate/internal/clock"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
)

const tokens = "tokens"

func (l *RateLimit) countsTokens() bool { return l.Count == tokens }

// peekMode is the mode of a claim that decides without counting.
func (l *RateLimit) peekMode() ratelimit.Mode {
	if l.countsTokens() {
		return ratelimit.Below
	}
	return ratelimit.Peek
}

func (l *RateLimit) checkCount() error {
	switch {
	case l.Count == "" || l.Count == "requests":
		return nil
	case !l.countsTokens():
		return policy.OptionError("count", "must be requests or tokens, not %.100q", l.Count)
	case l.env.Site:
		return policy.OptionError("count", "can be tokens only in resources, together with the policy llm")
	case l.Burst != 0:
		return policy.OptionError("burst", "cannot limit tokens, which are known only afterwards: add a second rate-limit with a shorter window")
	}
	return nil
}

// serveTokens admits a request while the count is below the limit. [policy.Env.ReportUsage] charges it later.
func (l *RateLimit) serveTokens(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	at, who, rule := l.read(r)
	claim, _ := l.claim(at, who, rule)
	claim.Mode = ratelimit.Below
	state, d := request.StateOf(r), rehearsal.Decide(r.Context(), l.env.Limiter, &claim)
	l.announce(w.Header(), rule, d)
	if state.Limited = !d.Pass; state.Limited {
		until := clock.Now().Add(d.More).Round(time.Second).UTC().Format(time.RFC3339)
		return policy.Reject(http.StatusTooManyRequests, "the budget of %d tokens in %s is used up; try again at %s", rule.Limit(), l.span(), until)
	}
	state.Extra().AddBudget(claim)
	return next.ServeHTTP(w, r)
}
