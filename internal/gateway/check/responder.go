package check

import (
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// responder returns the index of the first step that no request gets past, or -1. That is a module with a
// requestHandler and without a condition.
func responder(p *router.Route, steps []resource.Step, program programOf) int {
	return slices.IndexFunc(steps, func(step resource.Step) bool {
		return step.Module != "" && step.When == "" && has(program(p, step.Module), hook.RequestHandler)
	})
}

// responderBeforeGuard returns the indexes of a route's responder and of its last guard, if they come in that order.
func (c classes) responderBeforeGuard(p *router.Route, program programOf) (module, guard int, found bool) {
	for i, step := range slices.Backward(p.Steps) {
		if c.traitsOf(asGuard(step)).Declared(step.Guard).Admits {
			module = responder(p, p.Steps[:i], program)
			return module, i, module >= 0
		}
	}
	return 0, 0, false
}

// unreachableGuards warns of guards that never run, because a module before them responds to every request.
func (c *checker) unreachableGuards() {
	e := c.exposure
	c.warnOfPrivateRoutes(func(_ *draft, p *router.Route) (f lint.Finding, found bool) {
		module, guard, found := e.responderBeforeGuard(p, e.programs.after)
		if !found || p.NeedsGuard() && e.denialOf(p, e.programs.after).all { // checkDenials reports the latter
			return f, false
		}
		return lint.UnreachableGuard.At(p.Resource.Key(), "use",
			"route %s: %s never runs, because the requestHandler of module %s responds first: "+
				"put the guard before the module",
			p.Resource.Name, asGuard(p.Steps[guard]).String(), p.Steps[module].Module), true
	})
}

// warnOfPrivateRoutes examines the affected routes that are not public, unless the changes have errors.
func (c *checker) warnOfPrivateRoutes(examine func(*draft, *router.Route) (_ lint.Finding, found bool)) {
	if len(c.errs) > 0 {
		return
	}
	count := 0
	for _, d := range c.exposure.drafts() {
		for _, name := range d.affected() {
			p := d.route(name)
			if p == nil || p.Resource.Public {
				continue
			}
			if f, found := examine(d, p); found {
				c.warn(f)
				if count++; count == maxOpenings {
					return
				}
			}
		}
	}
}
