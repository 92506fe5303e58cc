package gateway

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// routeWarnings tells what is valid in a route, but probably not meant. prog is what its modules are
// compiled to.
func (c *checker) routeWarnings(ctx context.Context, route *resource.Route, modules []*resource.Module, prog *js.Program) []string {
	var warnings []string
	changed := c.changed[route.Key()]
	entered := changed || slices.Contains(c.put, modules[0])
	switch {
	case entered && !hasHooks(prog):
		warnings = append(warnings, fmt.Sprintf("route %s: module %s has none of the hooks %s", route.Name, prog.Entry(), strings.Join(hook.Names(), ", ")))
	case entered && route.Service == "" && len(route.Use) == 0 && !prog.Has(hook.RequestHandler):
		warnings = append(warnings, fmt.Sprintf("route %s has no service, and module %s has no requestHandler, so its requests get 501", route.Name, prog.Entry()))
	case changed && route.Service != "" && prog.Has(hook.RequestHandler):
		warnings = append(warnings, fmt.Sprintf("route %s has a service, so requestHandler of module %s will not be called", route.Name, prog.Entry()))
	}
	if changed && prog.Has(hook.RequestModifier) && c.caches(route) {
		warnings = append(warnings, fmt.Sprintf("route %s: cache stores nothing, because requestModifier of module %s runs after it and may reject other clients: list the module in use, before the cache", route.Name, prog.Entry()))
	}
	for i, m := range modules[1:] {
		if prog.Imports(m.Name) || slices.Contains(route.Entries(), m.Name) || !changed && !slices.Contains(c.put, m) {
			continue
		}
		alone := append([]*resource.Module{m}, slices.Delete(slices.Clone(modules), i+1, i+2)...)
		if own, err := c.gateway.engine.Compile(ctx, sources(alone), c.gateway.options.Load().Limits); err == nil && hasHooks(own) {
			warnings = append(warnings, fmt.Sprintf(`route %s: the hooks of module %s do not run: only the first entry of modules runs, and %s does not import it; add {"module": "%s"} to use to run it first`,
				route.Name, m.Name, prog.Entry(), m.Name))
		}
	}
	return warnings
}

// ownWarnings tells what is probably not meant in resources, whatever others there are.
func ownWarnings(changes []change.Change) []string {
	var warnings []string
	for _, c := range changes {
		if object, ok := c.Object.(interface{ Warnings() []string }); ok {
			key := c.Object.Key()
			for _, warning := range object.Warnings() {
				warnings = append(warnings, key.Kind+" "+key.Name+": "+warning)
			}
		}
	}
	return warnings
}

// closingWarnings tells that the first domain of a namespace takes away from it what no domain has.
func (t *Table) closingWarnings(changes []change.Change, withDefault bool) []string {
	open := t.namespaceOf("", withDefault)
	if open == nil || t.domains.find("") != nil {
		return nil
	}
	routes := len(open.plans) > 0
	for _, c := range changes {
		switch obj := c.Object.(type) {
		case *resource.Domain:
			if slices.Contains(obj.Patterns, "*") {
				return nil
			}
		case *resource.Route:
			routes = routes || obj.Namespace == open.res.Name
		}
	}
	if !routes {
		return nil
	}
	for _, c := range changes {
		d, ok := c.Object.(*resource.Domain)
		if ok && (d.Namespace == open.res.Name || open.res.Name != resource.DefaultNamespace) {
			return []string{fmt.Sprintf("domain %s is the first in the namespace %s, which no longer serves other hosts: they get 404 unless a lower-priority domain with the pattern * matches them",
				d.Name, open.res.Name)}
		}
	}
	return nil
}

// domainWarnings tells what is valid in domains, but probably not meant. Stored has the domains as they
// are before the changes; it may be nil.
func domainWarnings(changes []change.Change, stored *domains) []string {
	var warnings []string
	for _, c := range changes {
		d, ok := c.Object.(*resource.Domain)
		if !ok {
			continue
		}
		warn := func(format string, args ...any) {
			warnings = append(warnings, "domain "+d.Name+": "+fmt.Sprintf(format, args...))
		}
		leaf := d.Leaf()
		for _, text := range d.Patterns {
			p, err := resource.ParseHostPattern(text)
			if err != nil {
				continue
			}
			named := p.Form == resource.HostExact && leaf != nil && leaf.VerifyHostname(p.Text) == nil
			switch {
			case p.Warning() != "":
				warn("pattern %s %s", text, p.Warning())
			case named:
				if by := stored.before(d, p.Text); by != "" && !c.Confined {
					warn("its certificate is not served for %s, because requests for it are routed in the namespace %s", text, by)
				}
			case p.Form == resource.HostExact && d.TLS != resource.TLSOff && strings.Contains(p.Text, "_"):
				warn("no certificate is obtained for %s, because of the underscore", text)
			case p.Form == resource.HostSuffix && d.TLS == resource.TLSEach && p.Text[0] != '.':
				warn("no certificates are obtained under %s, which also matches unrelated hosts; did you mean *.%s?", text, p.Text)
			}
		}
	}
	return warnings
}

// missingServices warns of policies that name a service that does not exist. For routes, that is an error.
func (c *checker) missingServices(stored *Table, changes []change.Change) (warnings []string) {
	var after map[resource.Key]bool
	for _, user := range c.users {
		if user.Key().Kind == "route" {
			continue
		}
		for _, ref := range resource.ServiceUses(user) {
			if after == nil {
				after = make(map[resource.Key]bool, len(changes))
				for _, ch := range changes {
					after[ch.Target()] = ch.Object != nil
				}
			}
			exists, changed := after[ref.Target]
			if _, err := stored.service(ref.Target.Namespace, ref.Target.Name); changed && !exists || !changed && err != nil {
				warnings = append(warnings, fmt.Sprintf("%s %s: %s: service %s does not exist", user.Key().Kind, user.Key().Name, ref.Field, ref.Target.Name))
			}
		}
	}
	return warnings
}
