package check

import (
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/overlap"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// upstreamPath is one path pattern of a route, as its service gets it.
type upstreamPath struct {
	router.ForwardedPath
	prefix string       // what its paths begin with, in lower case
	set    *overlap.Set // its paths
}

// upstreamPaths are the paths that a service gets through a route.
type upstreamPaths struct {
	route *router.Route
	paths []upstreamPath // nil if a step rewrites the path, so that it can be any
}

func (c traitCache) upstreamPathsOf(route *router.Route) *upstreamPaths {
	found := &upstreamPaths{route: route}
	rewritesPath := func(step resource.Step) bool { return c.traitsOf(asRouterGuard(step)).RewritesPath }
	if slices.ContainsFunc(route.Steps, rewritesPath) {
		return found
	}

	for _, forwarded := range route.ForwardedPaths() {
		pattern := resource.ParsePattern(forwarded.Text())
		found.paths = append(found.paths, upstreamPath{
			ForwardedPath: forwarded,
			prefix:        foldedPrefix(sharedPlainPrefix(pattern.Text, pattern.Text)),
			set:           overlap.PathsOf(pattern).WithLaxSpellings(),
		})
	}
	return found
}

// mayAvoid reports whether a request may reach one of the guarded paths through u without passing g. Usually, the
// router makes it pass g.
func (u *upstreamPaths) mayAvoid(g router.Guard, guarded *upstreamPaths, budget *overlap.Budget) bool {
	if u.paths == nil || guarded.paths == nil {
		return true
	}

	for _, own := range u.paths {
		for _, target := range guarded.paths {
			isOpenOn := func(host router.HostKey) bool { return !target.Imposes(g, own.ForwardedPath, host) }
			if !budget.Spend(1) {
				return false
			}
			if !prefixesOverlap(own.prefix, target.prefix) || !slices.ContainsFunc(u.route.HostKeys(), isOpenOn) {
				continue
			}
			if _, ok := overlap.FindExample(own.set, target.set, budget, func(string) *overlap.Set { return nil }); ok {
				return true
			}
		}
	}
	return false
}

// foldedPrefix returns what all spellings of the paths with a prefix begin with, in lower case.
func foldedPrefix(prefix string) string { return strings.ToLower(strings.TrimSuffix(prefix, "/")) }

func prefixesOverlap(a, b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) }

// guardedPaths are what one known guard, a step that admits only some clients, protects on a service.
type guardedPaths struct {
	guard             router.Guard
	all, newlyGuarded []*upstreamPaths // newlyGuarded are those that the guard did not protect before the change
}

// checkRewrites records an opening (requests that lose a guard) for each route whose rewritten paths can now lead to
// what another route to its service guards, unless the router applies that guard. It does not if a step rewrites the
// path, if the route has another guard, or if the guarded pattern is no more specific than the route's own. d is the
// namespace as the change would leave it.
func (e *exposure) checkRewrites(d *namespaceDraft) {
	mayOpenBypass := func(route *router.Route) bool {
		opensNewWay := e.rewritesToService(route) && (d.changesDestination(route) || d.makesPublic(route))
		return opensNewWay || d.gainsGuard(route)
	}
	if !slices.ContainsFunc(d.expandSplits(d.affectedRouteNames()), mayOpenBypass) {
		return
	}

	var routes []*router.Route
	for p := range d.eachRoute {
		routes = append(routes, p.ServingRoutes()...) // the shares of a split, or else the route
	}
	rewriters := slices.DeleteFunc(slices.Clone(routes), func(p *router.Route) bool { return !e.rewritesToService(p) })
	if len(rewriters) == 0 {
		return
	}

	slices.SortFunc(rewriters, byName)
	guardedByService := d.guardedPathsByService(routesWithGuardsMissingFrom(rewriters, routes))

	for _, route := range rewriters {
		// RewriteKey equals the field rewrite if nothing else rewrites the path.
		hasFixedRewrite := route.RewriteKey == route.Resource.Rewrite && !strings.Contains(route.RewriteKey, "{")
		if d.makesPublic(route) && hasFixedRewrite {
			continue // it declares one path of the upstream public
		}

		e.grantSearchBudgetFor(route)
		e.checkRewrite(d, route, guardedByService[route.Resource.Service])
	}
}

// rewritesToService reports whether a route can send requests to a service with a rewritten path.
func (e *exposure) rewritesToService(route *router.Route) bool {
	return route.RewriteKey != "" && route.Resource.Service != "" && !e.deniesAllRequests(route)
}

// changesDestination reports whether a route of the draft is new, or has another service or rewrite than before.
func (d *namespaceDraft) changesDestination(route *router.Route) bool {
	stored := d.storedCounterpart(route)
	return stored == nil || stored.RewriteKey != route.RewriteKey || stored.Resource.Service != route.Resource.Service
}

// isNewBypass reports whether the change creates the way around a guard that a route of the draft may offer.
func (d *namespaceDraft) isNewBypass(route *router.Route, g router.Guard) bool {
	if d.changesDestination(route) {
		return true
	}
	stored := d.storedCounterpart(route)
	wasProtected := stored.Enforces(g) || deniesUnguarded(stored)
	return d.makesPublic(route) && wasProtected
}

// checkRewrite is checkRewrites for one route. Unless the route's way around a guard is new, only paths that have just
// gained the guard are reported. The search stops at the first bypass, or when the budget of work runs out.
func (e *exposure) checkRewrite(d *namespaceDraft, route *router.Route, guarded []*guardedPaths) {
	paths := e.upstreamPathsOf(route)
	for _, group := range guarded {
		if !e.searchBudget.Spend(1) {
			return
		}
		if route.Enforces(group.guard) {
			continue
		}

		targets := group.newlyGuarded
		if d.isNewBypass(route, group.guard) {
			targets = group.all
		}
		for _, target := range targets {
			if !e.searchBudget.Spend(1) {
				return
			}
			if paths.mayAvoid(group.guard, target, &e.searchBudget) {
				const certainGuard = false
				var lost loss
				lost.add(lint.GuardBypass, "", "may admit more clients: its rewritten path can lead to what route "+
					target.route.Resource.Name+" guards with "+group.guard.String(), certainGuard)
				e.recordRouteOpening(lost, route)
				return
			}
		}
	}
}

// guardedPathsByService returns, for each service, the paths that each certain guard of the routes protects. A guard
// is certain if it is built in or declared as a guard.
func (d *namespaceDraft) guardedPathsByService(routes []*router.Route) map[string][]*guardedPaths {
	type key struct {
		service string
		guard   router.Guard
	}

	groups := map[key]*guardedPaths{}
	byService := map[string][]*guardedPaths{}
	for _, route := range routes {
		var paths *upstreamPaths
		for _, g := range route.Guards {
			k := key{service: route.Resource.Service, guard: g}
			if k.service == "" || !d.traits.isCertainGuard(route, g) {
				continue
			}

			if paths == nil {
				paths = d.traits.upstreamPathsOf(route)
			}
			group := groups[k]
			if group == nil {
				group = &guardedPaths{guard: g}
				groups[k] = group
				byService[k.service] = append(byService[k.service], group)
			}
			group.all = append(group.all, paths)
			if d.isNewGuard(route, g) {
				group.newlyGuarded = append(group.newlyGuarded, paths)
			}
		}
	}
	return byService
}

// isNewGuard reports whether a guard of a route, as the change would leave it, protects requests that it did not
// protect before. A change of the guard's options alone does not count.
func (d *namespaceDraft) isNewGuard(route *router.Route, g router.Guard) bool {
	stored := d.storedCounterpart(route)
	if stored == nil || !router.SameRequests(stored.Resource, route.Resource) {
		return true
	}

	isSameGuard := func(old router.Guard) bool { return old.Policy == g.Policy && old.Module == g.Module }
	return d.changesDestination(route) || !slices.ContainsFunc(stored.Guards, isSameGuard)
}

// gainsGuard reports whether a route of the draft, or one of its shares, has a new guard that is certain.
func (d *namespaceDraft) gainsGuard(p *router.Route) bool {
	if p.Shares != nil {
		return slices.ContainsFunc(p.Shares, d.gainsGuard)
	}
	return slices.ContainsFunc(p.Guards, func(g router.Guard) bool {
		return d.traits.isCertainGuard(p, g) && d.isNewGuard(p, g)
	})
}
