package gateway

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// namespaceObjects are the stored resources of one namespace.
type namespaceObjects struct {
	namespace *resource.Namespace
	services  map[string]*resource.Service
	modules   map[string]*resource.Module
	routes    map[string]*resource.Route
}

// compile compiles a namespace. It reuses the unchanged parts of prev, its previous version, which may be nil.
func compile(objs *namespaceObjects, prev *Namespace, bundles script.Bundles) (_ *Namespace, err error) {
	defer func() { // pathtree panics on a pattern that was stored without validation
		if r := recover(); r != nil {
			err = fmt.Errorf("namespace %s: %v", objs.namespace.Name, r)
		}
	}()

	if prev == nil {
		prev = &Namespace{
			Services: map[string]*upstream.Service{}, Routes: map[string]*Route{}, unmatchedStats: new(RouteStats),
		}
	}

	// Most changes concern one resource, and cloning a map is several times faster than filling one.
	n := &Namespace{
		Resource:       objs.namespace,
		Services:       maps.Clone(prev.Services),
		Routes:         maps.Clone(prev.Routes),
		unmatchedStats: prev.unmatchedStats,
		chains:         make([]*Chain, 0, len(prev.chains)+1),
	}

	if err := n.compileServices(objs, prev); err != nil {
		return nil, err
	}
	if err := n.compileRoutes(objs, prev, bundles); err != nil {
		return nil, err
	}

	n.scheduled = scheduledOf(objs, prev, bundles)
	n.cors = corsChain(n.Resource)
	n.collectIdentity(prev)
	n.Router = router.New(n.Routes, prev.Routes, prev.Router)
	return n, nil
}

// compileServices brings n.Services, a clone of prev.Services, up to date, and sets n.passesIdentity.
func (n *Namespace) compileServices(objs *namespaceObjects, prev *Namespace) (err error) {
	for name, res := range objs.services {
		n.passesIdentity = n.passesIdentity || res.IdentityHeaders != nil
		if previous := prev.Services[name]; previous == nil || previous.Resource != res {
			if n.Services[name], err = upstream.Compile(res, previous); err != nil {
				return err
			}
		}
	}
	dropDeleted(n.Services, objs.services)
	return nil
}

// compileRoutes brings n.Routes, a clone of prev.Routes, up to date, and collects the routes' conditions and chains in
// n. n.Services must be up to date.
func (n *Namespace) compileRoutes(objs *namespaceObjects, prev *Namespace, bundles script.Bundles) (err error) {
	// Resources are compared by pointer. If only routes have changed, the full check of each route can be skipped.
	// prev.variants has the resources that prev was compiled from.
	sameModules := prev.variants != nil && maps.Equal(prev.variants.objs.modules, objs.modules)
	onlyRoutesChange := sameModules && prev.Resource == n.Resource && maps.Equal(prev.Services, n.Services)

	for name, route := range objs.routes {
		compiled := prev.Routes[name]
		unchanged := onlyRoutesChange && compiled != nil && compiled.Resource == route
		if !unchanged && !compiled.isUpToDate(route, n, objs) {
			if compiled, err = n.recompile(route, compiled, objs, bundles); err != nil {
				return err
			}
			n.Routes[name] = compiled
		}

		if compiled.When != nil {
			n.routeConditions = append(n.routeConditions, compiled.When)
		}
		n.chains = compiled.appendChains(n.chains)
	}
	dropDeleted(n.Routes, objs.routes)
	return nil
}

// dropDeleted removes the entries of compiled that are no longer stored. compiled must have every name in stored.
func dropDeleted[C, S any](compiled map[string]C, stored map[string]*S) {
	if len(compiled) > len(stored) {
		maps.DeleteFunc(compiled, func(name string, _ C) bool { return stored[name] == nil })
	}
}

// recompile compiles a route of the table. It keeps the counters of before, which may be nil.
func (n *Namespace) recompile(
	route *resource.Route, before *Route, objs *namespaceObjects, bundles script.Bundles,
) (compiled *Route, err error) {
	stats := new(RouteStats)
	if before != nil {
		stats = before.stats
	}

	if route.Split != nil {
		compiled, err = n.compileSplit(route, before, stats, objs, bundles)
	} else {
		compiled, err = n.compileRoute(route, nil, objs, bundles) // nil: not a share of a split
	}
	if err == nil {
		compiled.stats = stats
	}
	return compiled, err
}

// isUpToDate reports whether rt, which may be nil, is what compiling the route again would produce. A route that splits
// its traffic has one compiled route for each share of it.
func (rt *Route) isUpToDate(route *resource.Route, n *Namespace, objs *namespaceObjects) bool {
	if rt == nil {
		return false
	}

	if rt.shares != nil {
		outdated := func(share *Route) bool { return !share.isUpToDate(share.Resource, n, objs) }
		return rt.Resource == route && !slices.ContainsFunc(rt.shares, outdated)
	}

	sameResources := rt.Resource == route && rt.namespace == n.Resource && rt.Service == n.Services[route.Service]
	if !sameResources || rt.Chain.modelServicesChanged(objs) {
		return false
	}

	// NeedsParams is set exactly for the routes that run modules, so no other route can have a changed module.
	changed := func(m *resource.Module) bool { return m != objs.modules[m.Name] }
	return !rt.NeedsParams || !slices.ContainsFunc(slices.Concat(rt.moduleLists()...), changed)
}

// compileRoute compiles one route with its steps and modules. If the route splits its traffic, share is the part to
// compile, and otherwise nil.
func (n *Namespace) compileRoute(
	route *resource.Route, share *resource.Share, objs *namespaceObjects, bundles script.Bundles,
) (_ *Route, err error) {
	compiled := &Route{Share: share, namespace: n.Resource, routeHeaderValue: []string{route.Name}}
	compiled.revision = rand.Uint64() //nolint:gosec // it only has to differ from earlier ones
	compiled.Names = telemetry.Names{Namespace: route.Namespace, Route: route.Name, Service: route.Service}

	if route.Service != "" {
		compiled.Service = n.Services[route.Service]
		if compiled.Service == nil {
			return nil, fmt.Errorf("route %s: service not found: %s", route.Name, route.Service)
		}
	}

	if route.When != "" {
		// The condition is compiled like a chain without steps, which is identified by a hash of its text.
		compiled.When = &Chain{Key: sha256.Sum256([]byte("when " + route.When)), When: route.When}
	}
	if compiled.Chain, err = newChain(objs, route, compiled, bundles); err != nil {
		return nil, err
	}

	if finalStep := route.FinalModuleStep(); finalStep.Module != "" { // the module that runs after all steps
		modules, err := objs.modulesWithImports(route, route.BundledModules(finalStep.Module))
		if err != nil {
			return nil, err
		}
		compiled.Names.Module = finalStep.Module
		compiled.FinalModule = bundles.NewStep(modules, compiled.Names, finalStep.Options)
	}

	var steps []resource.Step
	var owners []resource.Key
	if compiled.Chain != nil {
		steps = compiled.Chain.Steps
		owners = compiled.Chain.StepOwners
		compiled.identity = identityUseOf(steps)
	}
	if compiled.Route, err = router.NewRoute(route, steps, n.Resource.DenyByDefault, owners...); err != nil {
		return nil, fmt.Errorf("route %s: rewrite %w", route.Name, err)
	}

	compiled.Owner = compiled                        // lets a match of the router lead back to this Route
	compiled.NeedsParams = compiled.Scripts() != nil // modules get the path parameters
	if compiled.NeedsParams {
		compiled.ModuleEffects = sync.OnceValue(compiled.moduleEffects)
		compiled.AddModuleBarriers(owners, compiled.moduleMayRefuse)
		compiled.uncalledLogins = compiled.possibleSkippedLogins()
	}
	if compiled.Service != nil {
		compiled.Destinations = compiled.Service.Destinations()
		if compiled.Service.Resource.LiteralPaths {
			compiled.SetLiteralPaths()
		}
	}
	return compiled, nil
}

// modulesWithImports returns the named modules for a route, with their imports.
func (objs *namespaceObjects) modulesWithImports(route *resource.Route, names []string) ([]*resource.Module, error) {
	modules, missing := resource.ModulesWithImports(names, objs.module)
	if missing != "" {
		return nil, fmt.Errorf("route %s: module not found: %s", route.Name, missing)
	}
	return modules, nil
}

func (objs *namespaceObjects) module(name string) *resource.Module { return objs.modules[name] }
