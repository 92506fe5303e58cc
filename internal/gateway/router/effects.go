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

// avoidingGainsNothing reports whether the request is known to gain nothing by avoiding a step of owner, which would
// serve another of its readings.
func (s *search) avoidingGainsNothing(m *Match, servingEntry *Entry, g Guard) bool {
	if g.Module == "" || servingEntry.Route.Modules == nil || s.request == nil {
		return false
	}

	effects := servingEntry.Route.Modules()[g.Module]
	if effects.OnlyResponds {
		// If the module only serves a site around the request's route, avoiding it gains nothing. A narrower route,
		// however, may be there to block a path.
		return m.Route.Resource.Proxies() && s.matchesAsSent(servingEntry, m)
	}

	// Different addresses can lead to one process, so they count only together with what the operator has declared.
	declaredOpen := m.Route.Guarded && servingEntry.Route.Resource.Public && !servingEntry.Route.declaresGuard(g.Module)
	isSeparate := declaredOpen && effects.ProxiesElsewhere != nil && effects.ProxiesElsewhere(m.Route)
	if isSeparate && s.matchesAsSent(servingEntry, m) {
		return true
	}

	// A module may overwrite a header so that clients cannot forge it.
	isSent := func(name string) bool { return s.request.Header.Values(name) != nil }
	return effects.OnlyEditsHeaders && !slices.ContainsFunc(effects.RequestHeaders, isSent)
}

// declaresGuard reports whether a step of the route runs a module with guard: true.
func (route *Route) declaresGuard(module string) bool {
	return slices.ContainsFunc(route.Steps, func(step resource.Step) bool {
		return step.Module == module && step.Guard
	})
}

// matchesAsSent reports whether an entry matches the request as it was sent, so that the matched route only takes
// precedence.
func (s *search) matchesAsSent(entry *Entry, m *Match) bool {
	matches := entry.serves(s.request.Method) && s.matches(entry.matcher, urlpath.Normalize(m.Path))
	return matches && entry.Route.condition == nil
}
