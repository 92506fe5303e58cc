package check

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// traitCache caches the traits of steps, which many routes can share.
type traitCache map[router.Guard]policyinfo.Traits

func asRouterGuard(step resource.Step) router.Guard {
	return router.Guard{Policy: step.Policy, Module: step.Module, Options: step.OptionsText(), When: step.When}
}

// traitsOf returns the traits of a step. It ignores the step's field "guard", by which a user declares it a guard.
func (c traitCache) traitsOf(g router.Guard) policyinfo.Traits {
	traits, ok := c[g]
	if !ok {
		traits = policyinfo.TraitsOf(g.Policy, json.RawMessage(g.Options))
		c[g] = traits
	}
	return traits
}

// countsForDenyByDefault reports whether a guard of a route counts for denyByDefault: its policy is known to admit only
// some clients, or its step is declared with guard: true.
func (c traitCache) countsForDenyByDefault(route *router.Route, g router.Guard) bool {
	isDeclaration := func(s resource.Step) bool {
		return s.Guard && s.Policy == g.Policy && s.Module == g.Module && s.When == g.When &&
			s.OptionsText() == g.Options
	}
	return c.traitsOf(g).WithDeclaredGuard(slices.ContainsFunc(route.Steps, isDeclaration)).AdmitsAsGuard
}

// isCertainGuard reports whether a guard of a route is built in or declared.
func (c traitCache) isCertainGuard(route *router.Route, g router.Guard) bool {
	return g.IsDefinite || c.countsForDenyByDefault(route, g)
}

// denyByDefaultGuards returns the guards of a route that count for denyByDefault.
func (c traitCache) denyByDefaultGuards(route *router.Route) []router.Guard {
	return slices.DeleteFunc(
		slices.Clone(route.Guards),
		func(g router.Guard) bool { return !c.countsForDenyByDefault(route, g) },
	)
}

// deniesUnguarded reports whether denyByDefault rejects requests of a route for which no guard runs.
func deniesUnguarded(route *router.Route) bool { return route.NeedsGuard() && !route.AlwaysRunsGuard }

// deniesAllRequests reports whether denyByDefault rejects all requests of a route, because it has no guard.
func (c traitCache) deniesAllRequests(p *router.Route) bool {
	return deniesUnguarded(p) && len(c.denyByDefaultGuards(p)) == 0
}

// programOf returns the program of a module on a route, or nil if it cannot be analyzed.
type programOf func(p *router.Route, module string) *js.Program

// programs finds the programs of routes, as they are stored and as the changes would leave them.
type programs struct{ before, after programOf }

// newProgramCache returns a function that finds the programs of a table's routes. It compiles each program once, and
// returns nil for one that does not compile.
func newProgramCache(compile func([]*resource.Module) (*js.Program, error)) programOf {
	compiled := map[*script.Bundle]*js.Program{}
	return func(route *router.Route, module string) *js.Program {
		var bundle *script.Bundle
		for _, s := range gateway.RouteOf(route).Scripts() {
			if s.Names.Module == module {
				bundle = s.Bundle
			}
		}

		if _, ok := compiled[bundle]; !ok && bundle != nil {
			compiled[bundle], _ = compile(bundle.Modules)
		}
		return compiled[bundle]
	}
}

// routePrograms returns the programs of routes before and after the changes.
func (c *checker) routePrograms() programs {
	before := newProgramCache(c.compile)
	after := func(route *router.Route, module string) *js.Program {
		routeKey := route.Resource.Key()
		moduleKey := resource.Key{Kind: "module", Namespace: route.Resource.Namespace, Name: module}
		prog := cmp.Or(c.programs[routeEntry{route: routeKey, module: module}], c.sharedPrograms[moduleKey])
		if prog != nil || c.changed[routeKey] {
			return prog
		}

		if stored := c.exposure.draftOf(route.Resource.Namespace).routeBefore(route.Resource.Name); stored != nil {
			return before(stored, module) // neither the route nor the module changes
		}
		return nil
	}
	return programs{before: before, after: after}
}
