package check

import (
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
)

// loss describes the guards that a change removes or weakens. A guard is a step that admits only some clients.
type loss struct {
	reasons         []reason // nil if nothing is lost
	hasCertainGuard bool     // one of them certainly is a guard, unlike a module that only may be one
}

// reason is what is lost under one rule. Each gets its own warning, so that ignoring one rule does not hide another.
type reason struct {
	rule    lint.Rule
	field   string   // the field of the route that loses the guard
	phrases []string // each completes a sentence about the requests
}

// add records a phrase under a rule, unless it is there already. certainGuard is false for a step that only may be a
// guard.
func (l *loss) add(rule lint.Rule, field, phrase string, certainGuard bool) {
	i := slices.IndexFunc(l.reasons, func(r reason) bool { return r.rule == rule })
	if i < 0 {
		i = len(l.reasons)
		l.reasons = append(l.reasons, reason{rule: rule, field: field})
	}
	if r := &l.reasons[i]; !slices.Contains(r.phrases, phrase) {
		r.phrases = append(r.phrases, phrase)
		l.hasCertainGuard = l.hasCertainGuard || certainGuard
	}
}

// readsParts is either Reads.IsKnownToRead, or Reads.MayRead to assume that a condition reads everything that is not
// ruled out.
type readsParts func(policyinfo.Reads, policyinfo.Parts) bool

// handover says how requests get from a stored route to a route as it would be after the change (a draft's route).
// Throughout this file, from is the stored route and to is the draft's.
type handover struct {
	acknowledged bool // the change declares the requests public, so guards may be absent, but not weaker
	ownRouteGone bool // another route gets the requests because their own is deleted or changed
}

// compareGuards compares the guards of a stored route with those of a draft's route. If none is lost, it also compares
// the credentials that their optional authentication accepts.
// A route with a split has several shares, each with its own steps and service. The first loss of a share is returned.
func (e *exposure) compareGuards(from, to *router.Route, how handover) loss {
	for _, next := range to.ServingRoutes() {
		// If from has a split, its shares with the same service are preferred.
		for _, before := range predecessors(from, next) {
			if l := e.compareShareGuards(before, next, how); l.reasons != nil {
				return l
			}
		}
	}
	return loss{}
}

// compareShareGuards is compareGuards for two shares, or for routes without a split.
func (e *exposure) compareShareGuards(from, to *router.Route, how handover) (l loss) {
	if e.deniesAllRequests(to) {
		return l
	}

	for i := range from.Guards {
		e.addLossOfGuard(&l, from, i, to, how)
	}

	// With denyByDefault, a route that is not public responds with 403 unless a guard has admitted the request.
	openToAll := !to.NeedsGuard() && !to.AlwaysRunsGuard
	if deniesUnguarded(from) && openToAll && !how.acknowledged {
		l.add(lint.GuardRemoved, "use", "no longer gets 403 from denyByDefault", true /* certainGuard */)
	}

	sameService := to.Resource.Service != "" && from.Resource.Service == to.Resource.Service &&
		from.Resource.Namespace == to.Resource.Namespace
	if l.reasons == nil && (sameService || from.Resource.Key() == to.Resource.Key()) {
		if phrase := e.describeNewCredentials(from, to); phrase != "" {
			l.add(lint.GuardWeakened, "use", phrase, true /* certainGuard */)
		}
	}
	return l
}

// addLossOfGuard adds to l how the guard from.Guards[i] is removed or weakened in to, if that exposes anything.
func (e *exposure) addLossOfGuard(l *loss, from *router.Route, i int, to *router.Route, how handover) {
	g := from.Guards[i]
	certainGuard := e.isCertainGuard(from, g)
	if !certainGuard && e.isOutageOrMove(g) {
		return
	}

	rule := lint.GuardWeakened
	// The first comparison uses what conditions certainly read. If that finds nothing, and the condition is opaque
	// (it reads something that is not recognized), the second assumes that it reads everything.
	phrase, stillPresent := e.findWeakening(from, i, to, policyinfo.Reads.IsKnownToRead)
	if stillPresent && phrase == "" && isOpaque(g.When) {
		rule = lint.OpaqueCondition
		phrase, _ = e.findWeakening(from, i, to, policyinfo.Reads.MayRead)
	}

	switch {
	case stillPresent && phrase == "": // the guard is as strong as before
	case !stillPresent && how.acknowledged: // the route is declared public
	case !certainGuard && !e.traitsOf(g).ChecksClients() && isDeclaredNoGuard(to, g): // it gains guard: never
	case g.Module != "" && !e.moduleMayHaveGuarded(from, to, g, stillPresent, how): // it has held nothing back
	case i == len(from.Guards)-1 && e.editsFixedResponse(from, to): // there is nothing behind it to protect
	case stillPresent:
		l.add(rule, "use", "may admit more clients: "+phrase, certainGuard)
	case certainGuard:
		l.add(lint.GuardRemoved, "use", "no longer requires "+g.String(), certainGuard)
	default:
		l.add(lint.GuardRemoved, "use", "is no longer checked by "+g.String()+", which may be a guard", certainGuard)
	}
}

// isOpaque reports whether the condition of a guard reads something that may depend on the route or on authentication,
// without being known to.
func isOpaque(condition string) bool {
	// Caddy sets this variable before routing. It stays unknown to the other checks, because it tells clients apart.
	const trustedProxy = "http.vars.trusted_proxy"

	reads := when.Reads(condition)
	return reads.UnknownExpression || slices.ContainsFunc(reads.Placeholders, func(name string) bool {
		return name != trustedProxy && policyinfo.PartsOf(name) == policyinfo.Unknown
	})
}

// isOutageOrMove reports whether a step only says that the service is unavailable, as a maintenance page does, or sends
// all clients of some URLs elsewhere. Neither decides who may use a route.
func (c traitCache) isOutageOrMove(g router.Guard) bool {
	// The query is not among them, because it can hold a credential.
	const sameForAllClients = policyinfo.Method | policyinfo.Host | policyinfo.Path | policyinfo.Route |
		policyinfo.Connection

	mayRefuseClient := func(status int) bool {
		switch status / 100 {
		case 3:
			return !when.Reads(g.When).ReadsOnly(sameForAllClients) // as a redirect to a login does
		case 5:
			return status == http.StatusNotImplemented // an import puts it in place of a guard that it cannot convert
		}
		return true
	}
	statuses := c.traitsOf(g).FixedStatuses
	return statuses != nil && !slices.ContainsFunc(statuses, mayRefuseClient)
}

// isDeclaredNoGuard reports whether a route has steps with the module or the directives of g, and all of them say
// guard: never.
func isDeclaredNoGuard(route *router.Route, g router.Guard) bool {
	declared := false
	for _, step := range append(slices.Clip(route.Steps), route.Resource.FinalModuleStep()) {
		sameModule := g.Module != "" && step.Module == g.Module
		sameDirectives := g.Module == "" && step.Policy == g.Policy && step.OptionsText() == g.Options
		if !sameModule && !sameDirectives {
			continue
		}
		if !step.NeverGuards {
			return false
		}
		declared = true
	}
	return declared
}

// moduleMayHaveGuarded reports whether the module g of from may have held back requests, so that losing it matters.
// stillPresent says whether the new route still has the module.
func (e *exposure) moduleMayHaveGuarded(from, to *router.Route, g router.Guard, stillPresent bool, how handover) bool {
	if !how.ownRouteGone && e.isDestination(from, g) && firstResponderIndex(to, to.Steps, e.programs.after) >= 0 {
		return false // the change edits the handler's step, or puts another handler in its place
	}
	if canInterceptOn(from, e.programs.before(from, g.Module), g) {
		return true
	}
	entryRemoved := !stillPresent && g.Options == "" // only the route's own module has no options
	return entryRemoved && e.stopsResponding(from, to, how)
}

// isDestination reports whether the module g only produces the responses of a stored route. That is assumed of a
// requestHandler with nothing behind it, if the route is declared public or has another guard.
func (e *exposure) isDestination(route *router.Route, g router.Guard) bool {
	i := firstResponderIndex(route, route.Steps, e.programs.before)
	if i < 0 || route.Steps[i].Module != g.Module {
		return false
	}

	nothingBehind := i == len(route.Steps)-1 && route.Resource.Service == "" && len(route.Resource.Modules) == 0
	checksRequests := route.Steps[i].Guard || hasHook(e.programs.before(route, g.Module), hook.RequestModifier)
	accessDeclared := route.Resource.Public || route.AlwaysRunsGuard
	return nothingBehind && accessDeclared && !checksRequests
}

// editsFixedResponse is isDestination for redirect, and for directives such as respond and redir: both versions of a
// route end with such a step, which has nothing behind it to protect.
func (e *exposure) editsFixedResponse(from, to *router.Route) bool {
	endsWithFixedResponse := func(route *router.Route) bool {
		if len(route.Steps) == 0 || route.Resource.HasUpstream() || len(route.Resource.Modules) > 0 {
			return false
		}

		last := route.Steps[len(route.Steps)-1]
		traits := e.traitsOf(asRouterGuard(last))
		// NeverRewritesRequest implies the default directives, of which only basic_auth checks the client.
		directiveResponds := last.Policy == "caddy" && traits.Guard != policyinfo.NoGuard &&
			traits.NeverRewritesRequest && !strings.Contains(last.OptionsText(), "basic_auth")
		responds := directiveResponds || last.Policy == "redirect"
		checksRequests := last.Guard || last.When != ""
		accessDeclared := route.Resource.Public || route.AlwaysRunsGuard
		return responds && accessDeclared && !checksRequests
	}
	return from.Resource.Key() == to.Resource.Key() && endsWithFixedResponse(from) && endsWithFixedResponse(to)
}

// stopsResponding reports whether requests get past the requestHandler of a route, which may have blocked them. That
// is not so if the change itself puts another handler, or a new guarded route, in its place.
func (e *exposure) stopsResponding(from, to *router.Route, how handover) bool {
	old := from.Resource
	next := to.Resource
	servedByModule := old.Service == "" && len(old.Modules) > 0
	takenByGuardedRoute := to.AlwaysRunsGuard && !how.ownRouteGone && old.Key() != next.Key()
	if !servedByModule || takenByGuardedRoute {
		return false
	}

	sameHandler := old.Namespace == next.Namespace && len(next.Modules) > 0 && next.Modules[0] == old.Modules[0]
	if next.Service == "" && (!how.ownRouteGone || sameHandler) {
		return false
	}

	prog := e.programs.before(from, old.Modules[0])
	return prog == nil || prog.HasHook(hook.RequestHandler)
}

// describeNewCredentials describes how the new route accepts credentials that the optional authentication of the old
// one rejects. It returns "" if there are none.
func (e *exposure) describeNewCredentials(from, to *router.Route) string {
	before := e.authenticatingSteps(from.Steps)
	for _, oldStep := range before {
		if e.traitsOf(oldStep).AdmitsAsGuard { // a guard, which has been compared already
			continue
		}
		for _, newStep := range e.authenticatingSteps(to.Steps) {
			// An old step with the same policy may accept at least the same credentials.
			coversNewStep := func(old router.Guard) bool {
				return old.Policy == newStep.Policy && e.loosenedOptions(old, newStep) == nil
			}
			if slices.ContainsFunc(before, coversNewStep) {
				continue
			}

			if oldStep.Policy == newStep.Policy {
				return "may admit more clients: " + oldStep.String() + " differs in " +
					joinAbbreviated(e.loosenedOptions(oldStep, newStep))
			}
			if e.shareIdentityHeader(oldStep, newStep) {
				return "may admit more clients: " + newStep.String() + " now sets an identity header of " +
					oldStep.String()
			}
		}
	}
	return ""
}

// shareIdentityHeader reports whether two steps set an identity header with the same name.
func (e *exposure) shareIdentityHeader(a, b router.Guard) bool {
	for _, name := range e.traitsOf(b).IdentityHeaders {
		isSame := func(other string) bool { return strings.EqualFold(other, name) }
		if slices.ContainsFunc(e.traitsOf(a).IdentityHeaders, isSame) {
			return true
		}
	}
	return false
}

// authenticatingSteps returns the steps that authenticate clients.
func (e *exposure) authenticatingSteps(steps []resource.Step) (found []router.Guard) {
	for _, step := range steps {
		if g := asRouterGuard(step); e.traitsOf(g).IdentifiesClients {
			found = append(found, g)
		}
	}
	return found
}

// loosenedOptions returns the names of the options in which after may admit more clients than before.
func (e *exposure) loosenedOptions(before, after router.Guard) []string {
	if before.Options == after.Options {
		return nil
	}

	names, ok := e.loosenedCache[[2]router.Guard{before, after}]
	if !ok { // many routes can inherit one long list
		names = e.traitsOf(after).Access.Loosened(before.Options, after.Options)
		e.loosenedCache[[2]router.Guard{before, after}] = names
	}
	return names
}

// findWeakening looks for the guard from.Guards[oldIndex] in the new route. stillPresent reports whether that route has
// a version of the guard. why says how that version is weaker, or is "" if it is not; it never quotes options, which
// can be long or confidential.
func (e *exposure) findWeakening(
	from *router.Route, oldIndex int, to *router.Route, readsPart readsParts,
) (why string, stillPresent bool) {
	oldGuard := from.Guards[oldIndex]
	for newIndex, newGuard := range to.Guards {
		// A step that certainly is a guard (IsDefinite) cannot be replaced by one that may admit everyone.
		sameKind := newGuard.Policy == oldGuard.Policy && newGuard.Module == oldGuard.Module
		if !sameKind || (oldGuard.IsDefinite && !newGuard.IsDefinite) {
			continue
		}
		// A module counts only within the same namespace, and only if it can still stop requests.
		if oldGuard.Module != "" && (from.Resource.Namespace != to.Resource.Namespace ||
			!canInterceptOn(to, e.programs.after(to, newGuard.Module), newGuard)) {
			continue
		}

		difference := e.guardDifference(from, oldIndex, to, newIndex, readsPart)
		if difference == "" {
			return "", true
		}
		// If from has newGuard as well, it is another step with the same policy, and no weaker version of this one.
		if newGuard == oldGuard || !slices.Contains(from.Guards, newGuard) {
			why = difference
		}
	}
	return why, why != ""
}

// guardDifference says why to.Guards[newIndex] may admit a request that from.Guards[oldIndex] rejects, or returns "".
func (e *exposure) guardDifference(
	from *router.Route, oldIndex int, to *router.Route, newIndex int, readsPart readsParts,
) string {
	oldGuard := from.Guards[oldIndex]
	newGuard := to.Guards[newIndex]

	// A condition weakens nothing if a request that skips the guard gets 403 from denyByDefault.
	canBeSkipped := newGuard.When != "" &&
		(!to.NeedsGuard() || !slices.Equal(e.denyByDefaultGuards(to), []router.Guard{newGuard}))
	if canBeSkipped {
		if why := conditionDifference(from, oldGuard, to, newGuard, readsPart); why != "" {
			return why
		}
	}
	if names := e.loosenedOptions(oldGuard, newGuard); names != nil {
		return oldGuard.String() + " differs in " + joinAbbreviated(names)
	}

	// Modules and directives can respond before a guard runs, so it matters if one has moved in front of this guard.
	for _, early := range to.Guards[:newIndex] {
		hasMoved := !slices.Contains(from.Guards[:oldIndex], early) && slices.Contains(from.Guards[oldIndex:], early)
		if hasMoved && !early.IsDefinite && !e.isOutageOrMove(early) {
			return early.String() + " now runs before " + oldGuard.String()
		}
	}

	if newGuard.When == "" && newGuard.IsDefinite {
		return ""
	}
	return e.inputDifference(from, oldIndex, to, newIndex, readsPart)
}

// conditionDifference says why the condition of newGuard, a guard of to, may skip a request for which oldGuard of from
// runs, or returns "".
func conditionDifference(
	from *router.Route, oldGuard router.Guard, to *router.Route, newGuard router.Guard, readsPart readsParts,
) string {
	if oldGuard.When == "" {
		return oldGuard.String() + " now has a condition"
	}
	if oldGuard.When != newGuard.When {
		return oldGuard.String() + " has a different condition"
	}

	reads := when.Reads(newGuard.When)
	routeDiffers := from.Resource.Key() != to.Resource.Key() || from.Resource.Service != to.Resource.Service
	pathsDiffer := !slices.Equal(from.Resource.Paths, to.Resource.Paths)
	readsPathParams := reads.Params != nil
	if (readsPart(reads, policyinfo.Route) && routeDiffers) || (readsPathParams && pathsDiffer) {
		return "the condition of " + oldGuard.String() + " depends on the route"
	}
	return ""
}

// canInterceptOn is like canIntercept, but also counts a Worker (a module with export default { fetch }) that runs in
// front of the route's service.
func canInterceptOn(route *router.Route, prog *js.Program, g router.Guard) bool {
	return canIntercept(prog, g) || (route.Resource.Service != "" && script.CanRunBeforeService(prog))
}

// canIntercept reports whether a program, nil if unknown, has a hook that can keep a request from its destination.
// The requestHandler of a route's entry module is the destination.
func canIntercept(prog *js.Program, g router.Guard) bool {
	if prog == nil {
		return true
	}

	respondsAsStep := g.Options != "" && prog.HasHook(hook.RequestHandler) // only an entry module has no options
	return prog.HasHook(hook.RequestModifier) || prog.HasHook(hook.FetchUpstream) || respondsAsStep
}
