package command

import (
	"cmp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// markAllCode sets allCode of each route to all modules that may run for it: those of the route, its namespace and its
// services, and all that they import.
func markAllCode(routes []storedRoute, objs []resource.Object, modules map[resource.Key]storedModule) {
	modulesOf := map[resource.Key][]resource.Key{} // the modules that a resource runs or imports
	services := map[string][]resource.Key{}        // the services that have modules, by namespace
	for _, obj := range objs {
		key := obj.Key()
		for _, name := range moduleNames(obj) {
			// A namespace has no namespace of its own, so its modules are found by its name.
			namespace := cmp.Or(key.Namespace, key.Name)
			modulesOf[key] = append(modulesOf[key], resource.MustKind("module").KeyOf(namespace, name))
		}
		if key.Kind == "service" && modulesOf[key] != nil {
			services[key.Namespace] = append(services[key.Namespace], key)
		}
	}

	for i, r := range routes {
		seen := map[resource.Key]bool{}
		var addModulesOf func(owner resource.Key)
		addModulesOf = func(user resource.Key) {
			for _, module := range modulesOf[user] {
				if !seen[module] {
					seen[module] = true
					routes[i].allCode = append(routes[i].allCode, modules[module])
					addModulesOf(module)
				}
			}
		}

		addModulesOf(resource.MustKind("namespace").KeyOf(r.Namespace))
		addModulesOf(r.Key())

		// A hook that selects the upstream may choose any service of the namespace.
		mayChooseAnyService := routes[i].allCode.matchEveryPattern(upstreamHookPattern)
		for _, service := range services[r.Namespace] {
			if mayChooseAnyService || r.HasService(func(name string) bool { return name == service.Name }) {
				addModulesOf(service)
			}
		}
	}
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
