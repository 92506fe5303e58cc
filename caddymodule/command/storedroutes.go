package command

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// storedRoute is a route together with its service and all steps that run for its requests.
type storedRoute struct {
	*resource.Route
	service *resource.Service // nil if the route has no service
	steps   []storedStep      // the namespace's steps, then the route's, then the service's

	// hasBypassableGuard is true if this route has a guard (a step that can reject requests) that another route in the
	// namespace lacks, and that other route has a path parameter or wildcard. A request could then bypass the guard by
	// matching the other route.
	hasBypassableGuard bool
	strictPaths        bool       // the setting of the route's namespace
	routeModules       moduleList // the modules that the route lists in its "modules" field

	// sharesNamespaceWithOtherApp is true if the namespace has a route that does not use this route's service, and
	// whose path begins with literal text.
	sharesNamespaceWithOtherApp bool
	// limitSpansLogins is true if one rate limit counts both this route's users and users who authenticate in a
	// different way on another route.
	limitSpansLogins bool
	// allCode has every module that may run for the route, including through an import, a split or a chosen service.
	allCode moduleList
	// mayPreserveHost is true if some service of the namespace would get the client's host from this route.
	mayPreserveHost bool
	// hasInstances is true if a service of the route has a list of instances, or discovers its addresses.
	hasInstances bool
}

// storedStep is a step of a [storedRoute].
type storedStep struct {
	resource.Step
	owner     resource.Key // the resource that lists the step
	canReject bool         // whether the step can reject requests
	code      moduleList   // the modules that the step runs
}

func (s storedStep) option(name string) string { return gjson.GetBytes(s.Options, name).String() }

// loginID returns a string that is the same for authentication steps that identify the same set of users.
func (s storedStep) loginID() string {
	if issuer := s.option("issuer"); issuer != "" {
		return issuer
	}
	return s.Policy + s.option("[secret,jwks,module,any]") // a gjson path that selects these four options
}

// storedModule is the source of a module. It caches which patterns match, because a large bundle can run on thousands
// of routes.
type storedModule struct {
	source  []byte
	matches map[*regexp.Regexp]bool
}

func (m storedModule) matchesPattern(pattern *regexp.Regexp) bool {
	if _, known := m.matches[pattern]; !known && m.source != nil {
		m.matches[pattern] = pattern.Match(m.source)
	}
	return m.matches[pattern]
}

// moduleList is a list of modules that run together.
type moduleList []storedModule

// matchEveryPattern reports whether each pattern matches one of the modules.
func (c moduleList) matchEveryPattern(patterns ...*regexp.Regexp) bool {
	for _, pattern := range patterns {
		if !slices.ContainsFunc(c, func(m storedModule) bool { return m.matchesPattern(pattern) }) {
			return false
		}
	}
	return true
}

// hasModuleStep reports whether the source of a module step matches all patterns.
func (r storedRoute) hasModuleStep(patterns ...*regexp.Regexp) bool {
	return r.countSteps(func(s storedStep) bool { return s.Module != "" && s.code.matchEveryPattern(patterns...) }) > 0
}

// hasCode is like hasModuleStep, but also searches the modules that policies run, and those in the route's "modules"
// field.
func (r storedRoute) hasCode(patterns ...*regexp.Regexp) bool {
	return r.routeModules.matchEveryPattern(patterns...) ||
		r.countSteps(func(s storedStep) bool { return s.code.matchEveryPattern(patterns...) }) > 0
}

func (r storedRoute) countSteps(matches func(storedStep) bool) (n int) {
	for _, s := range r.steps {
		if matches(s) {
			n++
		}
	}
	return n
}

// hasOption reports whether a step of a policy sets an option. Dots in the name select nested members.
func (r storedRoute) hasOption(policy, name string) bool {
	return slices.ContainsFunc(r.steps, func(s storedStep) bool {
		return s.Policy == policy && gjson.GetBytes(s.Options, name).Exists()
	})
}

// storedRoutes returns the routes in objs, each with its service and inherited steps. A step is a policy or module in a
// "use" list. Namespaces and services must precede their routes in objs.
func storedRoutes(objs []resource.Object) []storedRoute {
	modules := indexModules(objs)
	stepsByOwner := map[resource.Key][]storedStep{}
	services := map[resource.Key]*resource.Service{}
	strictPaths := map[string]bool{}

	var routes []storedRoute
	for _, obj := range objs {
		if holder, ok := obj.(resource.PolicyHolder); ok {
			owner := obj.Key()
			stepsByOwner[owner] = append(stepsByOwner[owner], storedSteps(owner, holder.Steps(), modules)...)
		}

		switch o := obj.(type) {
		case *resource.Namespace:
			strictPaths[o.Name] = o.StrictPaths
		case *resource.Service:
			services[o.Key()] = o
		case *resource.Route:
			namespaceKey := resource.MustKind("namespace").KeyOf(o.Namespace)
			serviceKey := resource.MustKind("service").KeyOf(o.Namespace, o.Service)
			steps := slices.Concat(stepsByOwner[namespaceKey], stepsByOwner[o.Key()], stepsByOwner[serviceKey])
			routes = append(routes, storedRoute{
				Route:        o,
				service:      services[serviceKey],
				steps:        steps,
				strictPaths:  strictPaths[o.Namespace],
				routeModules: modules.listedBy(o),
			})
		}
	}

	markBypassableGuards(routes)
	markOtherApplications(routes)
	markSharedLimits(routes)
	markPreservedHosts(routes, objs)
	markInstances(routes, services)
	markAllCode(routes, objs, modules)
	return routes
}

// moduleIndex holds modules by key.
type moduleIndex map[resource.Key]storedModule

// indexModules returns the modules among objs.
func indexModules(objs []resource.Object) moduleIndex {
	modules := moduleIndex{}
	for _, obj := range objs {
		if m, ok := obj.(*resource.Module); ok {
			modules[m.Key()] = storedModule{source: m.Payload, matches: map[*regexp.Regexp]bool{}}
		}
	}
	return modules
}

// lookup finds a module in the namespace of the resource that refers to it. A missing module matches no pattern.
func (x moduleIndex) lookup(referrer resource.Key, name string) storedModule {
	namespace := cmp.Or(referrer.Namespace, referrer.Name) // the key of a namespace has only a Name
	return x[resource.MustKind("module").KeyOf(namespace, name)]
}

// listedBy returns the modules in a route's "modules" field.
func (x moduleIndex) listedBy(route *resource.Route) moduleList {
	var list moduleList
	for _, name := range route.Modules {
		list = append(list, x.lookup(route.Key(), name))
	}
	return list
}

// storedSteps pairs each of the steps that owner lists with the modules that the step runs.
func storedSteps(owner resource.Key, steps []resource.Step, modules moduleIndex) []storedStep {
	var stored []storedStep
	for _, s := range steps {
		step := storedStep{Step: s, owner: owner, canReject: !s.Traits().NeverRejects}
		for _, m := range s.Modules() {
			step.code = append(step.code, modules.lookup(owner, m.Name))
		}
		stored = append(stored, step)
	}
	return stored
}

// markPreservedHosts sets mayPreserveHost on each route that has preserveHost, or could inherit it from any service of
// its namespace.
func markPreservedHosts(routes []storedRoute, objs []resource.Object) {
	namespaceSetting := map[string]resource.Toggle{}
	anyServicePreserves := map[string]bool{}
	for _, obj := range objs {
		switch o := obj.(type) {
		case *resource.Namespace:
			namespaceSetting[o.Name] = o.PreserveHost
		case *resource.Service:
			if cmp.Or(o.PreserveHost, namespaceSetting[o.Namespace]) == resource.ToggleOn {
				anyServicePreserves[o.Namespace] = true
			}
		}
	}

	for i, r := range routes {
		inherits := r.PreserveHost == resource.ToggleUnset
		routes[i].mayPreserveHost = r.PreserveHost == resource.ToggleOn ||
			(inherits && anyServicePreserves[r.Namespace])
	}
}

// markInstances sets hasInstances.
func markInstances(routes []storedRoute, services map[resource.Key]*resource.Service) {
	for i, r := range routes {
		routes[i].hasInstances = r.HasService(func(name string) bool {
			s := services[resource.MustKind("service").KeyOf(r.Namespace, name)]
			return s != nil && (s.Instances != "" || s.Discovery != "")
		})
	}
}

// markBypassableGuards sets hasBypassableGuard on each route that has a rejecting step that some other route in its
// namespace lacks. Only other routes with a path parameter or wildcard count, because only they can match an ambiguous
// path, such as one with %2F or //.
func markBypassableGuards(routes []storedRoute) {
	type stepInNamespace struct{ namespace, step string }
	stepID := func(r storedRoute, s storedStep) stepInNamespace {
		return stepInNamespace{
			namespace: r.Namespace,
			step:      strings.Join([]string{s.Policy, s.Module, s.When, string(s.Options)}, "\x00"),
		}
	}

	// patternRoutes counts the routes with a parameter or wildcard, by namespace.
	patternRoutes := map[string]int{}
	patternRoutesWithStep := map[stepInNamespace]int{} // the number of such routes that have each step
	for _, r := range routes {
		if !strings.ContainsAny(strings.Join(r.Paths, ""), "{*") {
			continue
		}
		patternRoutes[r.Namespace]++
		seen := map[stepInNamespace]bool{}
		for _, s := range r.steps {
			if id := stepID(r, s); !seen[id] {
				seen[id] = true
				patternRoutesWithStep[id]++
			}
		}
	}

	for i, r := range routes {
		routes[i].hasBypassableGuard = slices.ContainsFunc(r.steps, func(s storedStep) bool {
			return s.canReject && patternRoutesWithStep[stepID(r, s)] < patternRoutes[r.Namespace]
		})
	}
}

// markOtherApplications sets sharesNamespaceWithOtherApp. An application is the routes of one service.
func markOtherApplications(routes []storedRoute) {
	startsWithLiteral := func(path string) bool { return len(path) > 1 && path[1] != '*' && path[1] != '{' }
	type application struct{ namespace, service string }
	literalRoutesInNamespace := map[string]int{}
	literalRoutesInApp := map[application]int{}
	for _, r := range routes {
		if slices.ContainsFunc(r.Paths, startsWithLiteral) {
			literalRoutesInNamespace[r.Namespace]++
			literalRoutesInApp[application{r.Namespace, r.Service}]++
		}
	}

	for i, r := range routes {
		ownRoutes := literalRoutesInApp[application{r.Namespace, r.Service}]
		routes[i].sharesNamespaceWithOtherApp = ownRoutes < literalRoutesInNamespace[r.Namespace]
	}
}

// markSharedLimits sets limitSpansLogins on the routes of each rate limit that counts the users of more than one login.
// A login is a way to authenticate; see [storedStep.loginID].
func markSharedLimits(routes []storedRoute) {
	logins := map[resource.Key]map[string]bool{} // the logins whose users each limit counts
	routeIndexes := map[resource.Key][]int{}     // the routes that each limit applies to
	for i, r := range routes {
		var login string // the most recent way to authenticate among the steps so far
		for _, s := range r.steps {
			if s.Traits().IdentifiesClients {
				login = s.loginID()
			}
			if login == "" || !s.isPerUserLimit() {
				continue
			}

			limit := s.limitKey(r.Namespace)
			if logins[limit] == nil {
				logins[limit] = map[string]bool{}
			}
			logins[limit][login] = true
			routeIndexes[limit] = append(routeIndexes[limit], i)
		}
	}

	for limit, indexes := range routeIndexes {
		if len(logins[limit]) > 1 {
			for _, i := range indexes {
				routes[i].limitSpansLogins = true
			}
		}
	}
}

// isPerUserLimit reports whether the step is a rate limit that counts by authenticated user.
func (s storedStep) isPerUserLimit() bool {
	countBy := s.option("by")
	return s.Policy == "rate-limit" && (countBy == "" || countBy == "{http.auth.user.id}")
}

// limitKey identifies the limit of a rate-limit step. A limit with a name is shared within the namespace. An unnamed
// limit belongs to the resource that lists it.
func (s storedStep) limitKey(namespace string) resource.Key {
	if name := s.option("name"); name != "" {
		return resource.Key{Namespace: namespace, Name: name}
	}
	return s.owner
}
