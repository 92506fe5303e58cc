package router

import (
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// Effects describes the known limits of what a module's code can do. With the zero value, the module may do anything,
// including authentication.
type Effects struct {
	// OnlyEditsHeaders is true if the module rejects no request. It edits the RequestHeaders, and those of responses.
	OnlyEditsHeaders bool
	RequestHeaders   []string
	// OnlyResponds is true if the module serves a route without a service, and sends no request itself.
	OnlyResponds bool
	// ProxiesElsewhere reports whether the module's route and another proxy to different addresses. It may be nil.
	ProxiesElsewhere func(*Route) bool
}

// isHarmlessToSkip reports whether a request, whose match is m, is known to gain nothing by avoiding guard, a step
// of servingEntry. That entry would serve another reading of the request: another way in which an upstream may
// interpret it. Only modules can be known to be harmless.
func (s *search) isHarmlessToSkip(m *Match, servingEntry *Entry, guard Guard) bool {
	if guard.Module == "" || servingEntry.Route.ModuleEffects == nil || s.request == nil {
		return false
	}

	effects := servingEntry.Route.ModuleEffects()[guard.Module]
	if effects.OnlyResponds {
		// The module sends nothing upstream. If its pattern also matches the request as sent, it is a catch-all around
		// the request's route, and protects nothing. A narrower route, however, may be there to block a path.
		return m.Route.Resource.HasUpstream() && s.matchesAsSent(servingEntry, m)
	}

	// The module's route proxies to other addresses. Those can still lead to the same process, so that counts only if
	// the operator has also declared that route public, while the request's own route is guarded.
	declaredOpen := m.Route.AlwaysRunsGuard && servingEntry.Route.Resource.Public &&
		!servingEntry.Route.declaresGuard(guard.Module)
	isSeparate := declaredOpen && effects.ProxiesElsewhere != nil && effects.ProxiesElsewhere(m.Route)
	if isSeparate && s.matchesAsSent(servingEntry, m) {
		return true
	}

	// A module that only edits headers matters only if the client has sent one of them, which the module may overwrite
	// to prevent forgery.
	isSent := func(name string) bool { return s.request.Header.Values(name) != nil }
	return effects.OnlyEditsHeaders && !slices.ContainsFunc(effects.RequestHeaders, isSent)
}

// declaresGuard reports whether a step of the route runs a module with guard: true.
func (route *Route) declaresGuard(module string) bool {
	return slices.ContainsFunc(route.Steps, func(step resource.Step) bool {
		return step.Module == module && step.Guard
	})
}

// matchesAsSent reports whether an entry without a condition matches the request as it was sent, so that the matched
// route has won only by precedence.
func (s *search) matchesAsSent(entry *Entry, m *Match) bool {
	matches := entry.serves(s.request.Method) && s.matchAndCapture(entry.matcher, urlpath.Normalize(m.Path))
	return matches && entry.Route.condition == nil
}
