package check

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/audit"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Audit lists the endpoints of the selected namespaces with their guards, the least protected first. A guard is a step
// that admits only some clients. The gateway must have a routing table.
func Audit(g *gateway.Gateway, selected func(namespace string) bool) *audit.Report {
	table := g.Table()
	hosts := hostsByNamespace(table, !g.Options().NoDefaultNamespace)
	report := &audit.Report{Namespaces: []audit.Namespace{}, Endpoints: []audit.Endpoint{}}
	// Flag a running canary or rehearsal, because the report does not include its changes.
	report.Candidate = slices.ContainsFunc(table.Candidates(), func(c *gateway.Candidate) bool {
		return c.GetsRequests() && (c.Record.Namespace == "" || selected(c.Record.Namespace))
	})

	traits := traitCache{}
	defects := guardDefects{policies: g.Options().Policies, traits: traits, byStep: map[[sha256.Size]byte]string{}}
	program := newProgramCache(func(modules []*resource.Module) (*js.Program, error) {
		return g.Scripts.Engine.Compile(context.Background(), script.Sources(modules), g.Options().LimitsOf(modules[0]))
	})

	for _, name := range slices.Sorted(maps.Keys(table.Namespaces)) {
		if !selected(name) {
			continue
		}

		n := table.Namespaces[name]
		namespaceHosts := append([]string{}, hosts[name]...) // not nil, so that it is encoded as []
		slices.Sort(namespaceHosts)
		namespaceHosts = slices.Compact(namespaceHosts)
		report.Namespaces = append(report.Namespaces, audit.Namespace{
			Name:          name,
			Hosts:         namespaceHosts,
			DenyByDefault: n.Resource.DenyByDefault,
		})
		report.Endpoints = append(report.Endpoints, traits.auditNamespace(n, program, defects)...)
	}

	leastProtectedFirst := []string{audit.Public, audit.Unknown, audit.Conditional, audit.Guarded, audit.Denied}
	slices.SortStableFunc(report.Endpoints, func(a, b audit.Endpoint) int {
		return slices.Index(leastProtectedFirst, a.Access) - slices.Index(leastProtectedFirst, b.Access)
	})
	return report
}

// hostsByNamespace returns the hosts that each namespace serves. The namespace that gets the hosts without a domain has
// the host "*". defaultServesOtherHosts is false if the default namespace must not get those.
func hostsByNamespace(table *gateway.Table, defaultServesOtherHosts bool) map[string][]string {
	hosts := map[string][]string{}
	for d := range table.Domains.All() {
		hosts[d.Namespace] = append(hosts[d.Namespace], hostsOf(d)...)
	}

	const otherHost = "" // stands for any host without a domain
	fallback := table.NamespaceOf(otherHost, defaultServesOtherHosts)
	if fallback != nil && table.Domains.Find(otherHost) == nil {
		hosts[fallback.Resource.Name] = append(hosts[fallback.Resource.Name], "*")
	}
	return hosts
}

// hostsOf returns the patterns of a domain, with its ports if it has any.
func hostsOf(d *resource.Domain) (hosts []string) {
	if len(d.Ports) == 0 {
		return d.Patterns
	}

	for _, port := range d.Ports {
		for _, pattern := range d.Patterns {
			hosts = append(hosts, fmt.Sprintf("%s:%d", pattern, port))
		}
	}
	return hosts
}

// auditNamespace returns one endpoint for each path of each route, sorted by path. It says how well the endpoint is
// guarded, and what weakens its guards.
func (c traitCache) auditNamespace(
	n *gateway.Namespace, program programOf, defects guardDefects,
) (endpoints []audit.Endpoint) {
	var routes []*router.Route // a route with a split has one entry for each share
	for _, name := range slices.Sorted(maps.Keys(n.Routes)) {
		routes = append(routes, n.Routes[name].ServingRoutes()...)
	}

	guardedByService := map[string]string{} // the name of the first guarded route of each service
	for _, route := range slices.Backward(routes) {
		if route.Resource.Service != "" && len(c.denyByDefaultGuards(route)) > 0 {
			guardedByService[route.Resource.Service] = route.Resource.Name
		}
	}

	for _, route := range routes {
		endpoint := c.auditRoute(n, route, program)
		endpoint.Caveat = joinCaveats(endpoint.Caveat, defects.caveatOf(route.Steps))
		isUnguarded := endpoint.Access == audit.Public || endpoint.Access == audit.Unknown
		if isUnguarded && !endpoint.Public {
			noteSharedService(&endpoint, route.Resource, guardedByService)
		}

		for _, path := range route.Resource.Paths {
			endpoint.Path = path
			endpoints = append(endpoints, endpoint)
		}
	}

	slices.SortStableFunc(endpoints, func(a, b audit.Endpoint) int { return strings.Compare(a.Path, b.Path) })
	return endpoints
}

// joinCaveats joins the caveats that are not empty.
func joinCaveats(caveats ...string) string {
	return strings.Join(slices.DeleteFunc(caveats, func(caveat string) bool { return caveat == "" }), "; ")
}

// noteSharedService records in the endpoint of an unguarded route whether the route exposes a service that another
// route guards. That is the route's own service, or else one that a step such as mirror calls. guardedByService has the
// name of a guarded route for each service that has one.
func noteSharedService(endpoint *audit.Endpoint, route *resource.Route, guardedByService map[string]string) {
	endpoint.SharesServiceWith = guardedByService[endpoint.Service]
	for _, ref := range resource.ServiceReferences(route) {
		if other := guardedByService[ref.Target.Name]; endpoint.SharesServiceWith == "" && other != "" {
			endpoint.SharesServiceWith = other
			endpoint.SharedService = ref.Target.Name
		}
	}
}

// auditRoute returns what all endpoints of a route have in common: its guards, the resulting level of access, and a
// caveat that says what weakens the guards.
func (c traitCache) auditRoute(n *gateway.Namespace, route *router.Route, program programOf) audit.Endpoint {
	endpoint := audit.Endpoint{
		Namespace: n.Resource.Name,
		Hosts:     route.Resource.Hosts,
		Methods:   route.Resource.Methods,
		When:      route.Resource.When,
		Route:     route.Resource.Name,
		Service:   route.Resource.Service,
		Public:    route.Resource.Public,
		Guards:    []audit.Guard{},
	}
	if share := gateway.RouteOf(route).Share; share != nil { // one branch of a traffic split
		endpoint.Percent = &share.Percent
	}
	if chain := gateway.RouteOf(route).Chain; chain != nil {
		endpoint.StepOrder = chain.Order
	}

	endpoint.Access, endpoint.Caveat = c.accessWithFindings(route, n.Resource, program)
	// If it is unknown whether the steps are guards, "public: true" on the route decides.
	if endpoint.Access == audit.Unknown && endpoint.Public {
		endpoint.Access = audit.Public
	}

	for _, g := range route.Guards {
		endpoint.Guards = append(endpoint.Guards, audit.Guard{
			Name:    g.String(),
			When:    g.When,
			Unknown: !c.isCertainGuard(route, g),
			Partial: g.IsDefinite && !c.countsForDenyByDefault(route, g), // such as a list of denied addresses
		})
	}
	// Report what denyByDefault would reject, even if that setting is off. The access is Denied only if it applies.
	if denial := c.denialOf(route, program); denial.reason != "" {
		endpoint.Denial = &audit.Denial{All: denial.rejectsAll, Reason: denial.reason}
		if denial.rejectsAll && route.NeedsGuard() {
			endpoint.Access = audit.Denied
			endpoint.Caveat = ""
		}
	}

	endpoint.Caveat = withServesRefused(endpoint.Caveat, route.Steps)
	endpoint.Caveat = joinCaveats(endpoint.Caveat, c.unsetLimitKeyCaveat(route.Steps))
	return endpoint
}

// accessWithFindings is like accessInOrder, but adds the route's warnings about late guards to the caveat. A warning
// that weakens a guard makes the access conditional.
func (c traitCache) accessWithFindings(
	route *router.Route, n *resource.Namespace, program programOf,
) (access, caveat string) {
	access, caveat = c.accessInOrder(route, program)

	var findings lint.Findings
	for _, f := range c.lateGuardFindings(route, n, program) {
		findings = append(findings, f.Finding)
	}

	for _, f := range findings.Unique() {
		if caveat != "" {
			caveat += "; "
		}
		caveat += f.Message

		if access == audit.Guarded && f.Rule == lint.AvoidableGuard {
			access = audit.Conditional
		}
	}
	return access, caveat
}

// withServesRefused returns caveat, which may be empty, preceded by a note for each step with the option servesRefused,
// which lets a module serve a client that a guard has refused.
func withServesRefused(caveat string, steps []resource.Step) string {
	var parts []string
	for _, step := range steps {
		if step.ServesRefused {
			parts = append(parts, asRouterGuard(step).String()+" has servesRefused")
		}
	}
	if caveat != "" {
		parts = append(parts, caveat)
	}
	return strings.Join(parts, "; ")
}

// accessInOrder is like accessOf, but takes into account that a step may respond before a guard has run. caveat says
// why a guard may not take effect, or is "".
func (c traitCache) accessInOrder(route *router.Route, program programOf) (access, caveat string) {
	steps := route.Steps
	// The fields of order are indexes of steps, or -1 for none. A responder is a step before the last guard that can
	// respond, and a required guard is one that every request must pass.
	order := c.stepOrderOf(route, program)

	describeEarly := func(i int, verb string) string {
		return fmt.Sprintf(
			"%s %s before %s", asRouterGuard(route.Steps[i]), verb, asRouterGuard(route.Steps[order.lastGuard]),
		)
	}

	switch {
	case order.responderBlocked && order.firstPublic < 0:
		caveat = describeEarly(order.unconditionalResponder, "responds")
		return audit.Denied, caveat + ", so clients get 403"
	case order.unconditionalResponder >= 0:
		steps = steps[:order.unconditionalResponder+1] // the later steps never run
		caveat = describeEarly(order.unconditionalResponder, "responds")
	case order.firstPossibleResponder >= 0:
		caveat = describeEarly(order.firstPossibleResponder, "can respond")
	case order.firstPublic >= 0:
		caveat = describeEarly(order.firstPublic, "is public, and can respond")
	case slices.ContainsFunc(steps[:order.lastGuard+1], func(step resource.Step) bool { return step.ServesRefused }):
		caveat = "clients whom " + asRouterGuard(steps[order.lastGuard]).String() + " refuses can still get content"
	}

	// A module with guard: true is no guard if nothing runs its authenticate hook.
	if module := guardModuleWithSkippedAuth(route, program); module != "" {
		steps = withoutGuardFlag(steps, module)
		caveat = "no step runs the hook authenticate of module " + module
	}

	if caveat == "" {
		return c.accessOf(route), ""
	}

	// The access is that of the steps which do run, and is at best conditional.
	access = c.accessOf(draftRoute(route.Resource, steps, false /* denyByDefault */))
	if access == audit.Guarded {
		access = audit.Conditional
	}
	return access, caveat
}

// withoutGuardFlag returns a copy of steps in which those that run module are not declared as guards.
func withoutGuardFlag(steps []resource.Step, module string) []resource.Step {
	steps = slices.Clone(steps)
	for i := range steps {
		if steps[i].Module == module {
			steps[i].Guard = false
		}
	}
	return steps
}

// accessOf returns the value of [audit.Endpoint.Access] for a route, assuming that all its guards run.
func (c traitCache) accessOf(route *router.Route) string {
	switch {
	// A guard that only some addresses skip counts as one that always runs.
	case route.AlwaysRunsGuard, c.addressExemption(route) != nil:
		return audit.Guarded
	case len(c.denyByDefaultGuards(route)) > 0:
		return audit.Conditional
	case slices.ContainsFunc(route.Guards, func(g router.Guard) bool { return !g.IsDefinite }):
		return audit.Unknown
	}
	return audit.Public
}
