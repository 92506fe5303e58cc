package router

import (
	"sync/atomic"

	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Route is what a [Router] needs to know about a route. It does not change once a router has it.
type Route struct {
	Resource *resource.Route
	Steps    []resource.Step // of its namespace, its own, and of its service
	Patterns []resource.Pattern
	hosts    []HostKey // nil: all

	// Shares is nil unless the route splits its traffic, in which case the route is the result of [NewSplit]. Shares
	// then has one route for each part, and Steps and Guards are those of all parts.
	Shares []*Route
	// Owner is for the caller, to find the rest of the route.
	Owner any
	// NeedsParams makes a match capture the path parameters.
	NeedsParams bool
	// LiteralPaths is the setting literalPaths of the route's service.
	LiteralPaths bool
	// Destinations are those of the route's service, and nil without one.
	Destinations []resource.Destination
	// ModuleEffects returns the effects of its modules by name, and may be nil. Only ambiguous requests need them.
	ModuleEffects func() map[string]Effects
	// AlwaysRunsGuard reports that a step without a condition admits requests, as denyByDefault requires.
	AlwaysRunsGuard bool

	Guards      []Guard // the steps that check the client, in the order in which they run
	Protections []Guard // Guards, then identity headers
	RewriteKey  string  // equal for routes that rewrite the path in the same way; empty if this one does not

	guardsToCheck       []Guard // what an ambiguous path must not avoid: Protections, then all else that can reject
	accessChecks        []Guard // guardsToCheck begins with these: Protections, and the 403 of denyByDefault
	stepGuards          []Guard // by index in Steps
	denyByDefault       bool
	rejectsByPathParams bool                   // a rejecting step has a path parameter in its options
	keepsDotSegments    bool                   // LiteralPaths, and no step needs a path without dot segments
	condition           *condition             // nil: none
	rewriteTemplate     *resource.Rewrite      // nil without rewrite
	answersPreflights   bool                   // whether a step responds to all CORS preflight requests
	pathConditions      map[int]*pathCondition // by index in Steps

	matchers func() []*pathtree.Pattern // see lazyMatchers

	barriers      []Guard // those of Guards that no other route to the same application may lead around
	admitters     []Guard // those of Guards that are known to admit only some clients, and leave no request unchecked
	listsAdmitter bool    // whether the route lists one of those itself, so that it is not open

	undeclaredGuards []Guard // those of Guards that are modules without guard: true, and might reject clients

	selected []selectedPath // what the conditions of barriers single out

	forwarded atomic.Pointer[map[string][]forwardedPattern] // by base path; see forwardedPatterns
}

// NewRoute prepares a route for matching. With an error, the result can still be analyzed, but not served.
// owners are the resources that list the steps. A route that is served needs them.
func NewRoute(
	route *resource.Route, steps []resource.Step, denyByDefault bool, owners ...resource.Key,
) (*Route, error) {
	prepared := &Route{
		Resource:      route,
		Steps:         steps,
		denyByDefault: denyByDefault,
		Patterns:      make([]resource.Pattern, len(route.Paths)),
		condition:     newCondition(route.When),
		matchers:      lazyMatchers(route),
	}
	for i, path := range route.Paths {
		prepared.Patterns[i] = resource.ParsePattern(path)
	}
	for _, host := range route.HostPatterns() {
		prepared.hosts = append(prepared.hosts, HostKey(host.Text))
	}

	prepared.classifyGuards(owners)
	if route.Rewrite == "" {
		return prepared, nil
	}
	template, err := resource.ParseRewrite(route.Rewrite)
	prepared.rewriteTemplate = &template
	return prepared, err
}

// routable is a *Route, or a type that embeds one.
type routable interface {
	comparable
	routerRoute() *Route
}

func (route *Route) routerRoute() *Route { return route }
