package check

import (
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// routeWarnings reports hooks of a route that are missing or will not run. prog is compiled from its modules.
func (c *checker) routeWarnings(route *resource.Route, modules []*resource.Module, prog *js.Program) {
	changed := c.changed[route.Key()]
	entered := changed || slices.Contains(c.put, modules[0])
	switch {
	case entered && !script.HasHooks(prog):
		c.warn(
			"route %s: module %s has none of the hooks %s", route.Name, prog.Entry(), strings.Join(hook.Names(), ", "),
		)
	case entered && route.Service == "" && len(route.Use) == 0 && !prog.Has(hook.RequestHandler):
		c.warn(
			"route %s has no service, and module %s has no requestHandler, so its requests get 501",
			route.Name,
			prog.Entry(),
		)
	case changed && route.Service != "" && prog.Has(hook.RequestHandler):
		c.warn("route %s has a service, so requestHandler of module %s will not be called", route.Name, prog.Entry())
	}
	if changed && prog.Has(hook.RequestModifier) && c.caches(route) {
		c.warn(
			"route %s: cache stores nothing, because requestModifier of module %s runs after it and may reject other clients: list the module in use, before the cache",
			route.Name,
			prog.Entry(),
		)
	}
	for i, m := range modules[1:] {
		if prog.Imports(m.Name) || slices.Contains(route.Entries(), m.Name) || !changed && !slices.Contains(c.put, m) {
			continue
		}
		alone := append([]*resource.Module{m}, slices.Delete(slices.Clone(modules), i+1, i+2)...)
		if own, err := c.compile(alone); err == nil && script.HasHooks(own) {
			c.warn(
				`route %s: the hooks of module %s do not run: only the first entry of modules runs, and %s does not import it; add {"module": "%s"} to use to run it first`,
				route.Name,
				m.Name,
				prog.Entry(),
				m.Name,
			)
		}
	}
}

// ownWarnings adds the warnings that each resource has about itself.
func (c *checker) ownWarnings() {
	for _, ch := range c.changes {
		if object, ok := ch.Object.(interface{ Warnings() []string }); ok {
			key := ch.Object.Key()
			for _, warning := range object.Warnings() {
				c.warn("%s %s: %s", key.Kind, key.Name, warning)
			}
		}
	}
}

// missingServices warns of policies that name a service that does not exist. For routes, that is an error.
func (c *checker) missingServices() {
	var after map[resource.Key]bool
	for _, user := range c.users {
		if user.Key().Kind == "route" {
			continue
		}
		for _, ref := range resource.ServiceUses(user) {
			if after == nil {
				after = make(map[resource.Key]bool, len(c.changes))
				for _, ch := range c.changes {
					after[ch.Target()] = ch.Object != nil
				}
			}
			exists, changed := after[ref.Target]
			if _, err := c.table.Service(ref.Target.Namespace, ref.Target.Name); changed && !exists ||
				!changed && err != nil {
				c.warn(
					"%s %s: %s: service %s does not exist", user.Key().Kind, user.Key().Name, ref.Field,
					ref.Target.Name,
				)
			}
		}
	}
}
