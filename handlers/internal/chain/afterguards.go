package chain

import (
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/web/effects"
)

// The policy idempotency replays private responses, so it must know the user, and must not let a request skip a guard.
// Its step stays in place, where its condition is evaluated. Its handler waits until no guard can follow.

// findLateSteps marks the steps with a [request.LateHandler], and those for which they wait.
func (c *compiled) findLateSteps() {
	guardFollows := false
	for i := range slices.Backward(c.steps) {
		st := &c.steps[i]
		guardFollows = guardFollows || st.traits.ChecksClients() || st.traits.MayRefuse
		st.precedesGuard = guardFollows

		st.late, _ = st.handler.(request.LateHandler)
		if st.late != nil {
			c.lateHandler = st.late
		}
	}
}

// saveHeaderForLateStep keeps the client's header, because a guard may remove the credentials from it.
func (c *compiled) saveHeaderForLateStep(state *request.State, r *http.Request) {
	if c.lateHandler == nil || !c.lateHandler.Concerns(r) {
		return
	}
	if extra := state.EnsureExtra(); extra.ClientHeader == nil {
		extra.ClientHeader = r.Header.Clone()
	}
}

// postpone runs next, and leaves the step's handler to [serveAfterLateStep].
func (st *step) postpone(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	if !st.late.Concerns(r) {
		return next.ServeHTTP(w, r)
	}

	state := request.StateOf(r)
	extra := state.EnsureExtra()
	extra.LateStep = &request.LateStep{Chain: state.Chain, Index: st.index, Handler: st.late}
	defer func() { extra.LateStep = nil }()
	return next.ServeHTTP(w, r)
}

// isLateStepDue reports whether a step waits for the guards, and must run before the step at a position.
func (l *link) isLateStepDue(position int, r *http.Request, state *request.State) bool {
	extra := state.PeekExtra()
	switch {
	case extra == nil || extra.LateStep == nil:
		return false
	case state.Script.Admission.LacksRequiredGuard(l.route):
		return false
	case !state.Script.Decisions().FinalModuleHasRun && l.chain.Match.FinalModuleMayChooseLogin(r.Context()):
		return false
	case position == len(l.steps):
		return !l.hookChoseOtherService(state) // whose guards are still to come
	}

	st := &l.steps[position]
	return !st.precedesGuard && !st.loginMayFollow(r)
}

// runLateStep runs the step that waits, and then the steps from a position on.
func (l *link) runLateStep(position int, w http.ResponseWriter, r *http.Request) error {
	request.StateOf(r).Chain = &l.chain
	return serveAfterLateStep(w, r, &link{run: l.run, resumeAt: int16(position), stepIndex: l.stepIndex})
}

// serveAfterLateStep runs the step that waits, if there is one, and then next.
func serveAfterLateStep(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	state := request.StateOf(r)
	extra := state.PeekExtra()
	if extra == nil || extra.LateStep == nil {
		return next.ServeHTTP(w, r)
	}

	// An llm step before it may send the request this way again, so the step must wait again afterwards.
	late := extra.LateStep
	extra.LateStep = nil
	defer func() { extra.LateStep = late }()

	current := state.Chain
	resume := caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
		state.Chain = current
		state.CurrentPolicy = ""
		return next.ServeHTTP(w, r)
	})

	state.EnterStep(late.Chain, late.Index)
	return late.Handler.ServeHTTP(w, r, resume)
}

// recordEffect tells the request's [effects.Log] of a step that may reach an upstream by itself, unless the step passes
// the request on. It returns the handler that the step must use as its next.
func recordEffect(r *http.Request, next caddyhttp.Handler) caddyhttp.Handler {
	log := effects.Of(r.Context())
	if log == nil {
		return next
	}

	operation := log.Begin()
	hasPassed := false
	return caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
		if !hasPassed {
			hasPassed = true
			operation.HadNoEffect()
		}
		return next.ServeHTTP(w, r)
	})
}
