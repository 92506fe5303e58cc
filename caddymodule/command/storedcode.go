package command

import (
	"cmp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// markAllCode sets allCode of each route to all modules that may run for it: those of the route, its namespace and its
// services, and all that they import.
func markAllCode(routes []storedRoute, objs []resource.Object, modules map[resource.Key]storedModule) {
	graph := newModuleGraph(objs, modules)
	for i := range routes {
		routes[i].allCode = graph.codeOf(&routes[i])
	}
}

// moduleGraph records which modules each resource runs or imports.
type moduleGraph struct {
	modules  map[resource.Key]storedModule
	uses     map[resource.Key][]resource.Key // the modules that a resource runs or imports directly
	services map[string][]resource.Key       // the services that have modules, by namespace
}

func newModuleGraph(objs []resource.Object, modules map[resource.Key]storedModule) moduleGraph {
	g := moduleGraph{modules: modules, uses: map[resource.Key][]resource.Key{}, services: map[string][]resource.Key{}}
	for _, obj := range objs {
		key := obj.Key()
		// A namespace has no namespace of its own, so its modules are found by its name.
		namespace := cmp.Or(key.Namespace, key.Name)
		for _, name := range moduleNames(obj) {
			g.uses[key] = append(g.uses[key], resource.MustKind("module").KeyOf(namespace, name))
		}
		if key.Kind == "service" && g.uses[key] != nil {
			g.services[key.Namespace] = append(g.services[key.Namespace], key)
		}
	}
	return g
}

// codeOf returns the modules that may run for r, each once.
func (g moduleGraph) codeOf(r *storedRoute) moduleList {
	seen := map[resource.Key]bool{}
	code := g.reachable(resource.MustKind("namespace").KeyOf(r.Namespace), seen)
	code = append(code, g.reachable(r.Key(), seen)...)

	// A hook that selects the upstream may choose any service of the namespace.
	mayChooseAnyService := code.matchEveryPattern(upstreamHookPattern)
	for _, service := range g.services[r.Namespace] {
		if mayChooseAnyService || r.HasService(func(name string) bool { return name == service.Name }) {
			code = append(code, g.reachable(service, seen)...)
		}
	}
	return code
}

// reachable returns the modules that a resource uses directly or through imports, in depth-first order. It skips those
// in seen, and adds the others to it.
func (g moduleGraph) reachable(from resource.Key, seen map[resource.Key]bool) moduleList {
	var code moduleList
	for _, module := range g.uses[from] {
		if !seen[module] {
			seen[module] = true
			code = append(code, g.modules[module])
			code = append(code, g.reachable(module, seen)...)
		}
	}
	return code
}

// moduleNames returns the modules that a resource runs or imports directly.
func moduleNames(obj resource.Object) []string {
	var names []string
	switch o := obj.(type) {
	case *resource.Module:
		names = append(names, o.Imports...)
	case *resource.Route:
		names = append(names, o.Modules...)
	}

	if holder, ok := obj.(resource.PolicyHolder); ok {
		for _, step := range resource.ListedSteps(holder) {
			for _, module := range step.Modules() {
				names = append(names, module.Name)
			}
		}
	}
	return names
}
