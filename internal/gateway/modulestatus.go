package gateway

import (
	"context"
	"maps"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/hook"
)

// ModuleStatus describes a stored module that a route or a schedule uses.
type ModuleStatus struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// Hooks is empty if the module is only imported, or does not load.
	Hooks []string `json:"hooks"`
	// Routes run or import the module, also through the steps of their service or namespace.
	Routes []string `json:"routes"`
	// Failures counts the failed calls of its hooks on this node.
	Failures   uint64 `json:"failures"`
	LoadFailed bool   `json:"loadFailed,omitempty"`
}

// ModuleStatuses describes the modules in use in the selected namespaces, sorted by namespace and name.
func (g *Gateway) ModuleStatuses(ctx context.Context, selected func(namespace string) bool) []*ModuleStatus {
	byNamespace := map[string]moduleStatuses{}
	for name, n := range g.namespaces() {
		if selected(name) {
			byNamespace[name] = n.moduleStatuses(ctx)
		}
	}

	for name, stats := range g.Scripts.Hooks() {
		if status := byNamespace[name.Namespace][name.Module]; status != nil {
			status.Failures += stats.Failures.Load()
		}
	}

	all := []*ModuleStatus{}
	for _, namespace := range slices.Sorted(maps.Keys(byNamespace)) {
		for _, name := range slices.Sorted(maps.Keys(byNamespace[namespace])) {
			all = append(all, byNamespace[namespace][name])
		}
	}
	return all
}

// moduleStatuses holds the modules of one namespace by name.
type moduleStatuses map[string]*ModuleStatus

func (n *Namespace) moduleStatuses(ctx context.Context) moduleStatuses {
	statuses := moduleStatuses{}
	for _, job := range n.scheduled {
		statuses.add(ctx, job.code)
	}
	for name, route := range n.Routes {
		for _, step := range route.Scripts() {
			statuses.add(ctx, step.Bundle, name)
		}
	}

	for _, status := range statuses {
		slices.Sort(status.Routes)
		status.Routes = slices.Compact(status.Routes)
	}
	return statuses
}

// add records the entry module of a bundle and its imports, with the routes that run the bundle.
func (s moduleStatuses) add(ctx context.Context, bundle *script.Bundle, routes ...string) {
	entry := bundle.Modules[0]
	use := func(name string) *ModuleStatus {
		if s[name] == nil {
			s[name] = &ModuleStatus{Namespace: entry.Namespace, Name: name, Hooks: []string{}, Routes: []string{}}
		}
		s[name].Routes = append(s[name].Routes, routes...)
		return s[name]
	}
	status := use(entry.Name)

	// Hooks would compile a broken bundle again at each call.
	var hooks []string
	_, err := bundle.LoadStatus()
	if err == nil {
		hooks, err = bundle.Hooks(ctx)
	}
	if err != nil {
		status.LoadFailed = true
		return
	}

	status.Hooks = append([]string{}, hooks...) // not nil, so that it is encoded as []
	for i, h := range hook.Hooks {
		if h.RunsOnlyByPolicy && bundle.HasHook(ctx, i) { // bundle.Hooks leaves these out
			status.Hooks = append(status.Hooks, h.Name)
		}
	}

	for _, m := range bundle.Modules[1:] {
		if bundle.Imports(ctx, m.Name) {
			use(m.Name)
		}
	}
}
