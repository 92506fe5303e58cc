package check

import (
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
)

// routeHookWarnings warns about hooks of a route that are missing or will not run. modules holds the modules that the
// route lists, followed by their imports. The first one is the entry, whose hooks run. prog is compiled from them.
func (c *checker) routeHookWarnings(route *resource.Route, modules []*resource.Module, prog *js.Program) {
	changed := c.changed[route.Key()]
	hooks := lint.Hooks{
		Entry:           prog.Entry(),
		KnownNames:      hook.Names(),
		Any:             script.HasHooks(prog),
		RequestHandler:  prog.HasHook(hook.RequestHandler),
		RequestModifier: prog.HasHook(hook.RequestModifier),
		IsWorkerInFront: route.HasUpstream() && script.CanRunBeforeService(prog),
		RouteChanged:    changed,
		EntryChanged:    slices.Contains(c.changedModules, modules[0]),
	}

	mayReject := hooks.RequestModifier || hooks.IsWorkerInFront
	hooks.RouteHasCache = changed && mayReject && c.hasCache(route) // hasCache is slow, so it comes last

	// The other listed modules run only if the entry imports them or a step names them.
	for i := 1; i < len(route.Modules); i++ {
		m := modules[i]
		used := prog.Imports(m.Name) || slices.Contains(route.EntryModules(), m.Name)
		affected := changed || slices.Contains(c.changedModules, m)
		if used || !affected {
			continue
		}

		// Compile the module as the entry, to see whether it has hooks of its own.
		withThisEntry := slices.Concat([]*resource.Module{m}, modules[:i], modules[i+1:])
		ownProg, err := c.compile(withThisEntry)
		if err == nil && script.HasHooks(ownProg) {
			unused := lint.UnusedModule{Name: m.Name, MayReject: ownProg.HasHook(hook.RequestModifier)}
			hooks.UnusedModules = append(hooks.UnusedModules, unused)
		}
	}

	c.warn(lint.RouteHooks(route, hooks)...)
}

// workerWarnings reports a Worker (a module in the style of Cloudflare Workers) in a step of a changed route, if it
// does not work with the route's service or cache.
func (c *checker) workerWarnings(route *resource.Route, use moduleUse, prog *js.Program) {
	isWorker := !use.RunsByPolicy() && script.CanRunBeforeService(prog)
	if isWorker && c.changed[route.Key()] && route.HasUpstream() {
		isCached := use.step.Origin && c.hasCache(route) // only a Worker in front of the service affects the cache
		c.warn(lint.WorkerStep(route, use.stepField, use.step, isCached)...)
	}
}

// perResourceWarnings adds the warnings that each resource has about itself.
func (c *checker) perResourceWarnings() {
	for _, ch := range c.changes {
		switch obj := ch.Object.(type) {
		case *resource.Route:
			c.warn(lint.RouteFindings(obj, when.Reads)...)
		case *resource.Service:
			c.warn(lint.ServiceFindings(obj)...)
		}
	}
}

// missingServiceWarnings warns about policies of namespaces and services that name a service that does not exist. In a
// route, that is an error instead.
func (c *checker) missingServiceWarnings() {
	var existsAfter map[resource.Key]bool // built on first use
	for _, holder := range c.changedHolders {
		if holder.Key().Kind == "route" {
			continue
		}
		for _, ref := range resource.ServiceReferences(holder) {
			if existsAfter == nil {
				existsAfter = c.existenceAfterChanges()
			}

			exists, changed := existsAfter[ref.Target]
			if !changed {
				_, err := c.table.Service(ref.Target.Namespace, ref.Target.Name)
				exists = err == nil
			}

			if !exists {
				var f lint.Findings
				f.Add(lint.MissingService, ref.Field, "%s: service %s does not exist", ref.Field, ref.Target.Name)
				c.warn(f.AttributedTo(holder.Key())...)
			}
		}
	}
}

// existenceAfterChanges maps the key of each changed resource to whether that resource exists after the changes.
func (c *checker) existenceAfterChanges() map[resource.Key]bool {
	exists := make(map[resource.Key]bool, len(c.changes))
	for _, ch := range c.changes {
		exists[ch.TargetKey()] = ch.Object != nil
	}
	return exists
}
