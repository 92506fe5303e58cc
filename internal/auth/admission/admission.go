// Package admission decides whether a request may be served, and whether a response refuses it.
//
// A guard is a step whose acceptance admits a request, such as key-auth. The loop in handlers/internal/chain/serve.go
// reports a request's progress through the steps to a [State], and asks it what may happen next.
// Beside that loop, admission.go classifies the steps. After it, Gateway.Serve in internal/gateway/pipeline.go returns
// the 403 for a request that is still denied. There are three rules.
//
// # denyByDefault
//
// On a route that is not public, a request is denied until one guard has accepted it. A denied request reaches no
// service and no requestHandler, and gets 403 instead. It skips the steps that serve or copy admitted requests,
// such as cache. At a step that may reach an upstream by itself, it gets 403 unless that step is marked public.
// Likewise, the requestHandler of a step does run if that step is public or is itself the guard.
//
// # Early responses
//
// No client gets a successful response while its request is denied, or has yet to pass a guard that every request
// meets. Nothing predicts which steps respond. Instead, a step that runs in that state writes through a gate, which
// asks [State.MaySend] when the response begins. So it makes no difference whether the step responds by itself, or
// turns the failure of a later one into a success. Public steps, login policies and the last guard are exempt. A step
// that sends only constant text before a guard counts as public. The gate (gate.go in the chain) also lets the response
// to a CORS preflight pass, without its body.
//
// # Refusals
//
// A response passes the hooks of earlier modules on its way out. If it is a refusal, they may reword it, but not
// replace it with content; package hook enforces that. Which statuses are refusals depends on the [Kind] of the step at
// which the request has ended. An error, unlike a response, never comes from an upstream, so one with status 401, 403
// or 429 is a refusal wherever it arises. Before a guard, every error is: a client could otherwise avoid the guard by
// making a hook fail, as with malformed JSON.
package admission

// Route has the settings that apply to a request's route.
type Route struct {
	NeedsGuard bool // the namespace has denyByDefault, and the route is not public
}

// Step describes a step and its place in a chain.
type Step struct {
	Kind             Kind
	NeedsAdmission   bool // it serves or copies admitted requests
	MayReachUpstream bool // it may reach an upstream by itself
	Public           bool // it may respond before the guards
	LaterStepIsGuard bool // a later step is a guard
	GuardPending     bool // this step or a later one is a guard that every request meets
	Gated            bool // its responses need a gate, or open that of an earlier step
	MayAlwaysRespond bool // its own responses pass the gates
}

// Decision says what to do with a step that applies to a request.
type Decision uint8

// The results of [State.BeginStep].
const (
	Deny     Decision = iota // respond with 403
	Skip                     // continue with the next step
	RunGated                 // run it, and ask [State.MaySend] before it responds
	Run
)

// State is the progress of one request. The zero value is a request that no guard has accepted.
type State struct {
	current    Kind // of the step that the request has entered and not yet passed
	accepted   bool // by a guard of the current route
	guardAhead bool // a guard follows the current step, or denyByDefault has yet to see one
	withheld   bool // no successful response is allowed yet
}

// BeginRoute reports that the request has matched a route. The guards of an earlier handler's route do not count.
func (s *State) BeginRoute() { s.accepted = false }

// BeginStep reports that the request has reached a step, and returns what to do if the step's condition holds.
func (s *State) BeginStep(route Route, step Step) Decision {
	denied := s.LacksRequiredGuard(route)
	s.current = step.Kind
	s.guardAhead = step.LaterStepIsGuard || denied
	s.withheld = step.GuardPending || denied

	switch {
	case denied && step.NeedsAdmission:
		return Skip
	case denied && step.MayReachUpstream && !step.Public:
		return Deny
	case s.withheld && step.Gated:
		return RunGated
	}
	return Run
}

// Accept reports that a guard has passed the request on.
func (s *State) Accept() { s.accepted = true }

// MarkGuardsUnknown reports that the guards ahead have yet to be determined: the chain is being loaded, a hook has
// chosen another service, or a condition has failed. Every failure until the next step is a refusal.
func (s *State) MarkGuardsUnknown() { s.current = Guard }

// EndSteps reports that no step remains in the chain. The chain of a service that a hook has chosen may still follow.
func (s *State) EndSteps(route Route) { s.withheld = s.LacksRequiredGuard(route) }

// LeaveChain reports that no other chain follows. Only the checks that policies have deferred remain, such as budgets.
func (s *State) LeaveChain() {
	s.current = Policy
	s.guardAhead = false
}

// BeginHooks reports that a module begins to examine the request. guard is true if the module is declared as one.
func (s *State) BeginHooks(guard bool) {
	s.current = Undeclared
	if guard {
		s.current = Guard
	}
}

// MarkChecksPassed reports that a module's hooks, or all steps, have let the request continue.
func (s *State) MarkChecksPassed() { s.current = Responder }

// BeginHandler reports that a requestHandler responds, so that no request reaches the guards after it.
func (s *State) BeginHandler() { s.guardAhead = false }

// LacksRequiredGuard reports whether denyByDefault keeps the request from being served.
func (s *State) LacksRequiredGuard(route Route) bool { return route.NeedsGuard && !s.accepted }

// MaySend reports whether a response may pass the gate of a step. Once an exempt step has responded, the gates of
// earlier steps are open too.
func (s *State) MaySend(step Step, status int) bool {
	if !isSuccess(status) {
		return true
	}
	if step.MayAlwaysRespond {
		s.withheld = false
	}
	return !s.withheld
}

// NoteIfRefusal reports whether a response with this status refuses the request. isError is true for an error in place
// of a response. A refusal remains one for the hooks of earlier modules, however a hook rewords it.
func (s *State) NoteIfRefusal(status int, isError bool) bool {
	// Any error before a guard refuses. Elsewhere only 401, 403 and 429 do, as for an undeclared step.
	errorRefuses := s.guardAhead || Undeclared.refuses(status)
	refused := s.current.refuses(status) || (isError && errorRefuses)
	if refused {
		s.current = Guard // from now on, every status but a success is a refusal
	}
	return refused
}

// MayReword reports whether a hook may replace a refusal with a response that has this status. It must remain an error
// or be a redirect. A fallback may serve outdated content with 503, so 5xx can only replace 5xx.
func MayReword(refusal, status int) bool {
	const notModified = 304
	if isSuccess(status) || status == notModified {
		return false
	}
	return status < 500 || refusal >= 500
}

// Kind says which statuses are refusals, if the request ends at a step.
type Kind uint8

// The kinds of steps.
const (
	Responder  Kind = iota // the upstream, a requestHandler or a cache: none
	Undeclared             // a module or a directive that is not declared as a guard: 401, 403 and 429
	Policy                 // a policy that checks or limits requests: 4xx
	Guard                  // all but a success, including its own failure and a redirect to a login
)

// refuses reports whether a status is a refusal when a request ends at a step of this kind.
func (k Kind) refuses(status int) bool {
	switch k {
	case Undeclared:
		return status == 401 || status == 403 || status == 429
	case Policy:
		return status >= 400 && status < 500
	case Guard:
		return !isSuccess(status)
	default:
		return false
	}
}

// isSuccess reports whether a final status serves the request. That includes 101, which opens a tunnel.
func isSuccess(status int) bool { return status < 300 }
