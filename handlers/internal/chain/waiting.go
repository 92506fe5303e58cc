package chain

import (
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// A quota of a namespace is listed before the logins of the routes, where it would see no user. So a limit that depends
// on the user waits, and counts the request after the login. Its step stays in place: it limits the failed logins from
// there, and its condition sees the request before a rewrite or the login has changed it. A quota that counts consumers
// also waits for an API key that is verified after a token.

// loginLimiter is a limit that protects the login for which it waits.
type loginLimiter interface {
	// LimitFailedLogins runs next, which has the login, and counts the request if it does not pass that.
	LimitFailedLogins(
		w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, waiting *request.WaitingLimit,
	) error
}

// findWaitingLimits marks the logins, and the limits that may wait for them.
func (c *compiled) findWaitingLimits(chain *gateway.Chain) {
	// These are the positions after the last step that may identify the user, that may verify a key, and that does so
	// as a guard.
	var loginsEnd, keysEnd, keyGuardsEnd int
	for i := range c.steps {
		st := &c.steps[i]
		// A caddy step or a plugin that is declared as a guard may name the user. A module cannot.
		source := &chain.Steps[st.index]
		isDeclared := source.Guard && source.Module == "" && st.traits.Guard == policyinfo.UnknownGuard
		st.isLogin = st.traits.IdentifiesClients || isDeclared

		// A recheck follows the route's modules, which may serve requests that the limit would then never count.
		if !st.isLogin || st.isRecheck {
			continue
		}

		loginsEnd = st.nextPosition
		if source.MayVerifyKey() {
			keysEnd = st.nextPosition
			if source.When == "" && st.traits.AdmitsAsGuard {
				keyGuardsEnd = st.nextPosition
			}
		}
	}

	for i := range c.steps {
		st := &c.steps[i]
		st.precedesLogin = i < loginsEnd
		st.precedesKey = i < keysEnd
		st.precedesKeyGuard = i < keyGuardsEnd
		if st.traits.WaitsForLogin {
			st.userLimit, _ = st.handler.(request.UserLimit) // a rehearsal may have replaced it
		}
	}
}

// mustWait reports whether the step is a limit that has to wait for the login of a request.
func (st *step) mustWait(r *http.Request) bool {
	if st.userLimit == nil || !st.loginMayFollow(r) {
		return false
	}
	return !st.userLimit.KnowsUser(r) || (st.precedesKey && request.LacksConsumer(st.userLimit, r))
}

// loginMayFollow reports whether a login is still to come when a request gets to the step, or may be, because a module
// chooses the service.
func (st *step) loginMayFollow(r *http.Request) bool {
	return st.precedesLogin || request.StateOf(r).Chain.Match.MayChooseLogin(r.Context(), st.index)
}

// serveOrWait runs the handler of the current step, unless that is a limit which must wait.
func (st *step) serveOrWait(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	if !st.mustWait(r) {
		return st.handler.ServeHTTP(w, r, next)
	}

	state := request.StateOf(r)
	waiting := &request.WaitingLimit{Chain: state.Chain, Index: st.index, Limit: st.userLimit}
	earlier := state.WaitingLimits()
	state.SetWaitingLimits(append(slices.Clip(earlier), waiting))
	defer state.SetWaitingLimits(earlier)

	if limiter, ok := st.handler.(loginLimiter); ok {
		return limiter.LimitFailedLogins(w, r, next, waiting)
	}
	return next.ServeHTTP(w, r)
}

// isWaitOver reports whether a limit waits, and must run before the step at a position. That is after the last login,
// or earlier if the user is known and the step might serve the request.
func (c *compiled) isWaitOver(position int, r *http.Request, state *request.State) bool {
	waiting := state.WaitingLimits()
	switch {
	case len(waiting) == 0:
		return false
	case position == len(c.steps) || !c.steps[position].loginMayFollow(r):
		return true
	}

	st := &c.steps[position]
	if st.isLogin || st.traits.CanRunOnCopy {
		return false
	}
	first := indexOfDue(waiting, r, st.precedesKeyGuard)
	return first >= 0 && waiting[first].Limit.KnowsUser(r)
}

// indexOfDue returns the index of the first limit that need not wait for an API key, or -1. keyFollows says whether a
// guard is still to verify one.
func indexOfDue(waiting []*request.WaitingLimit, r *http.Request, keyFollows bool) int {
	return slices.IndexFunc(waiting, func(w *request.WaitingLimit) bool {
		return !keyFollows || !request.LacksConsumer(w.Limit, r)
	})
}

// runWaitingLimits runs the waiting limits that are due, and then the steps from a position on.
func (l *link) runWaitingLimits(position int, w http.ResponseWriter, r *http.Request) error {
	rest := &link{run: l.run, resumeAt: int16(position), stepIndex: l.stepIndex}
	hasPassed := false
	resume := caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
		hasPassed = true
		request.StateOf(r).Chain = &l.chain
		return rest.ServeHTTP(w, r)
	})

	keyFollows := position < len(l.steps) && l.steps[position].precedesKeyGuard
	err := afterDueLimits(resume, keyFollows).ServeHTTP(w, r)
	if state := request.StateOf(r); !hasPassed && state.WasRateLimited {
		rest.addLaterRefusals(w.Header(), r)
	}
	return err
}

// afterWaitingLimits returns a handler that runs the limits that wait, if there are any, and then next.
func afterWaitingLimits(next caddyhttp.Handler) caddyhttp.Handler { return afterDueLimits(next, false) }

// afterDueLimits is like [afterWaitingLimits], but the quotas of consumers go on waiting if keyFollows is set.
func afterDueLimits(next caddyhttp.Handler, keyFollows bool) caddyhttp.Handler {
	return caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
		state := request.StateOf(r)
		waiting := state.WaitingLimits()
		first := indexOfDue(waiting, r, keyFollows)
		if first < 0 {
			return next.ServeHTTP(w, r)
		}

		for _, limit := range waiting {
			limit.HasPassedLogin = true // also if an earlier one rejects the request, because its login has not failed
		}

		// An llm step before the login may send the request through it again, so the limit must wait again afterwards.
		state.SetWaitingLimits(slices.Concat(waiting[:first], waiting[first+1:]))
		defer state.SetWaitingLimits(waiting)

		due := waiting[first]
		state.EnterStep(due.Chain, due.Index)
		return due.Limit.ServeHTTP(w, r, afterDueLimits(next, keyFollows))
	})
}
