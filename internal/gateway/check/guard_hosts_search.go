package check

import (
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/overlap"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// hostBypass is a request for a path of a guarded route that, because of its host, goes to another route, and reaches
// the same application without one of the guards.
type hostBypass struct {
	guarded, open  endpoint
	host           router.HostKey // that of open, or one of the namespace if open has none
	method, path   string
	missing        router.Guard
	declaredPublic bool // the open route is public, and names the very same paths, which /* does not
}

// key identifies a bypass before and after a change.
func (b hostBypass) key() [4]string {
	return [4]string{
		b.guarded.route.Resource.Name, b.guarded.pattern().Text, b.open.route.Resource.Name, string(b.open.host),
	}
}

// hostSearch finds the bypasses by host in one namespace. Its work is limited by a budget, which grows with the number
// of patterns.
type hostSearch struct {
	traits  traitCache
	router  func() *router.Router // most searches end before they need it
	service func(name string) *resource.Service
	budget  overlap.Budget
	paths   map[string]*overlap.Set // by pattern, so that each is compiled once

	namespaceHosts []router.HostKey // the hosts on which open routes without hosts are tried
}

func newHostSearch(traits traitCache, rt func() *router.Router, service func(string) *resource.Service) *hostSearch {
	return &hostSearch{
		traits: traits, router: rt, service: service, budget: baseBudget, paths: map[string]*overlap.Set{},
	}
}

// guardedGroup holds guarded endpoints that differ only in their guards and exact hosts. One example request serves
// for all of them, which keeps the search linear if each of many hosts has its own guarded route for /admin/*.
type guardedGroup struct{ members []endpoint }

// findInvolving is like find for the pairs of routes of which at least one is selected.
func (s *hostSearch) findInvolving(routes []*router.Route, selected func(*router.Route) bool) []hostBypass {
	var chosen, others []*router.Route
	for _, route := range routes {
		if selected(route) {
			chosen = append(chosen, route)
		} else {
			others = append(others, route)
		}
	}
	return append(s.find(chosen, routes), s.find(others, chosen)...)
}

// find returns the bypasses of the routes in guarded through the routes in open. It ignores those of guarded that have
// no guard, and those of open that have no hosts.
func (s *hostSearch) find(guarded, open []*router.Route) []hostBypass {
	return s.findThrough(guarded, slices.DeleteFunc(slices.Clone(open), lacksHosts))
}

func lacksHosts(route *router.Route) bool { return len(route.Resource.Hosts) == 0 }

// findThrough is like find, but tries all routes in open.
func (s *hostSearch) findThrough(guarded, open []*router.Route) (found []hostBypass) {
	guarded, open = s.candidates(guarded, open)
	groups := s.indexByApplication(guarded)
	for _, route := range open {
		s.budget.Grant(len(route.Patterns) * len(route.HostKeys()) * patternBudget)
	}

	for _, route := range open {
		for _, application := range s.applicationsOf(route.ServingRoutes()...) {
			index := groups[application]
			if index == nil {
				continue
			}
			for ep := range endpoints(route) {
				for _, group := range index.Overlapping(nil, pathKey(ep), &s.budget) {
					found = append(found, s.bypassesOf(group, ep)...)
				}
			}
		}
	}
	return found
}

// candidates narrows the arguments of find to the routes that differ in their guards, sorted by name. That is much
// faster than comparing their paths.
func (s *hostSearch) candidates(allGuarded, allOpen []*router.Route) (guarded, open []*router.Route) {
	for _, route := range allOpen {
		if !alwaysRedirects(route) {
			open = append(open, route)
		}
	}

	guards := map[router.Guard]bool{}
	for _, route := range routesWithGuardsMissingFrom(open, allGuarded) {
		own := s.traits.denyByDefaultGuards(route)
		for _, g := range own {
			guards[g] = true
		}
		if len(own) > 0 {
			guarded = append(guarded, route)
		}
	}

	open = slices.DeleteFunc(open, func(route *router.Route) bool {
		for g := range guards {
			if !route.Enforces(g) {
				return false
			}
		}
		return true
	})
	slices.SortFunc(open, byName)
	return guarded, open
}

func pathKey(ep endpoint) overlap.Key {
	return overlap.RouteKey(nil, "", false /* isHostSuffix */, ep.pattern())
}

func alwaysRedirects(route *router.Route) bool {
	isRedirect := func(step resource.Step) bool { return step.Policy == "redirect" && step.When == "" }
	return route.Shares == nil && slices.ContainsFunc(route.Steps, isRedirect)
}

// indexByApplication groups the endpoints of routes, and returns an index of their paths for each application.
func (s *hostSearch) indexByApplication(routes []*router.Route) map[string]*overlap.Index[*guardedGroup] {
	type groupKey struct {
		application, pattern, methods, when string
		host                                router.HostKey
	}

	indexes := map[string]*overlap.Index[*guardedGroup]{}
	groups := map[groupKey]*guardedGroup{}
	for _, route := range routes {
		s.budget.Grant(len(route.Patterns) * len(route.HostKeys()) * patternBudget)
		methods := strings.Join(route.Resource.Methods, ",")

		for _, application := range s.applicationsBehind(route.ServingRoutes()...) {
			if indexes[application] == nil {
				indexes[application] = &overlap.Index[*guardedGroup]{}
			}
			for ep := range endpoints(route) {
				key := groupKey{application, ep.pattern().Text, methods, route.Resource.When, ep.host}
				if ep.host.IsExact() {
					key.host = noHost
				}
				if groups[key] == nil {
					groups[key] = &guardedGroup{}
					indexes[application].Add(pathKey(ep), groups[key])
				}
				groups[key].members = append(groups[key].members, ep)
			}
		}
	}
	return indexes
}

// bypassesOf returns the bypasses of a group's endpoints through another endpoint.
func (s *hostSearch) bypassesOf(group *guardedGroup, open endpoint) (found []hostBypass) {
	first := group.members[0]
	samePaths := open.pattern().Text == first.pattern().Text
	if !samePaths && open.pattern().IsLiteral {
		return nil // it is narrower, or has no path in common
	}
	if !samePaths && s.pathsOf(open).Within(s.pathsOf(first), &s.budget) {
		if !s.pathsOf(first).Within(s.pathsOf(open), &s.budget) {
			return nil // a narrower pattern is an exception that was written for its requests
		}
		samePaths = true // only the names of parameters differ
	}

	// A host has rules of its own if its route lists the same paths, or has its own guard. If the guarded
	// route matches that host too, its author expects the guard to apply there, so only both together count.
	hasOwnGuard := slices.ContainsFunc(open.route.Resource.Steps(), func(step resource.Step) bool {
		return s.traits.traitsOf(asRouterGuard(step)).WithDeclaredGuard(step.Guard).AdmitsAsGuard
	})
	matchesHost := !first.host.IsExact() && first.host.Covers(open.host)
	if (samePaths && hasOwnGuard) || (!matchesHost && (samePaths || hasOwnGuard)) {
		return nil
	}

	host, method, path, ok := s.exampleRequest(first, open)
	if !ok {
		return nil
	}

	for _, guarded := range group.members {
		if !s.budget.Spend(pairCost) {
			break
		}
		if slices.Contains(guarded.route.HostKeys(), open.host) {
			continue // between these two routes, the path decides
		}
		if missing, ok := s.missingGuard(guarded.route, open.route); ok {
			found = append(found, hostBypass{
				guarded: guarded, open: open, host: host, method: method, path: path, missing: missing,
				declaredPublic: samePaths && open.route.Resource.Public && open.pattern().Text != "/*",
			})
		}
	}
	return found
}

func (s *hostSearch) pathsOf(ep endpoint) *overlap.Set {
	pattern := ep.pattern()
	if s.paths[pattern.Text] == nil {
		s.paths[pattern.Text] = overlap.PathsOf(pattern)
	}
	return s.paths[pattern.Text]
}

// exampleRequest returns a request for a method and path of guarded that the router sends to open.
func (s *hostSearch) exampleRequest(guarded, open endpoint) (host router.HostKey, method, path string, ok bool) {
	hosts := []router.HostKey{open.host}
	if open.host == router.AnyHost {
		hosts = s.namespaceHosts
	}

	for _, host := range hosts {
		if method, path, ok := s.exampleOnHost(host, guarded, open); ok {
			return host, method, path, true
		}
		if s.budget.Exhausted() {
			break
		}
	}
	return "", "", "", false
}

// exampleOnHost is exampleRequest for one host.
func (s *hostSearch) exampleOnHost(host router.HostKey, guarded, open endpoint) (method, path string, ok bool) {
	methods := commonMethods(guarded.route.Resource, open.route.Resource)
	if slices.Contains(methods, "*") {
		methods = slices.Concat([]string{http.MethodGet}, resource.Methods, s.router().Methods)
	}

	probe := router.Probe{
		Host: host, TrueConditions: [2]string{guarded.route.Resource.When, open.route.Resource.When},
	}
	for _, method := range methods {
		path, ok := overlap.FindExample(s.pathsOf(guarded), s.pathsOf(open), &s.budget, func(path string) *overlap.Set {
			return open.pathsGoingElsewhere(s.router(), probe, method, path)
		})
		if ok {
			return method, path, true
		}
	}
	return "", "", false
}

// missingGuard returns a guard of the route guarded that a request avoids if open sends it to the same application.
func (s *hostSearch) missingGuard(guarded, open *router.Route) (missing router.Guard, ok bool) {
	// If only open rewrites paths, the application gets other ones. checkRewrites finds out where they lead.
	if open.Resource.Rewrite != "" && guarded.Resource.Rewrite == "" && !guarded.Resource.StripPath {
		return missing, false
	}

	for _, share := range guarded.ServingRoutes() {
		applications := s.applicationsBehind(share)
		isShared := func(name string) bool { return slices.Contains(applications, name) }

		for _, other := range open.ServingRoutes() {
			if s.traits.deniesAllRequests(other) || !slices.ContainsFunc(s.applicationsOf(other), isShared) {
				continue
			}
			for _, g := range s.traits.denyByDefaultGuards(share) {
				if !other.Enforces(g) {
					return g, true
				}
			}
		}
	}
	return missing, false
}
